package clientcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

// lull tells when a reader that does not follow has got all that it can get. What
// other members hold comes to it once their sessions end, if they are gone.
type lull struct {
	cmd  *subCmd
	cl   *client.Client
	me   string            // the reader
	ends map[uint32]uint64 // what is to be read of each partition
	std  *cli.Stdio
	came chan struct{} // a message did
	busy atomic.Bool   // one is being worked on, however long that takes

	health *readHealth
}

// heard begins the wait anew.
func (l *lull) heard() {
	select {
	case l.came <- struct{}{}:
	default:
	}
}

// await returns when nothing came for so long that nothing more will. An error says
// what is left, and with whom.
func (l *lull) await(ctx context.Context) error {
	timer := time.NewTimer(l.cmd.Wait)
	defer timer.Stop()
	var until time.Time // others may be gone, and are waited for; zero: they are not
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-l.came:
			until = time.Time{}
			timer.Reset(l.cmd.Wait)
			continue
		case <-timer.C:
		}
		if l.busy.Load() {
			timer.Reset(l.cmd.Wait)
			continue
		}
		h, err := l.held(ctx)
		waited := !until.IsZero()
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			return fmt.Errorf("check for remaining messages: %w", err)
		case h.messages == 0 && !waited && (h.stuck != nil || h.backlog == 0):
			return h.stuck
		case h.messages == 0 && !waited:
			if err := l.health.checkStalled(h.backlog); err != nil {
				return err
			}
			timer.Reset(watchEvery)
			continue
		case h.messages == 0: // what was held is this reader's now, and on its way
			until = time.Time{}
			timer.Reset(l.cmd.Wait)
			continue
		case !waited:
			until = time.Now().Add(h.timeout)
			fmt.Fprintf(l.std.Err, "%s held by %s; waiting for the session timeout (%v) in case a member has failed\n",
				cli.Count(h.messages, "unread message"), h.by, h.timeout)
		case !time.Now().Before(until):
			return fmt.Errorf("%s left, held by %s beyond the session timeout (%v): another consumer is active\n"+
				"  stop that consumer, or let it process them", cli.Count(h.messages, "message"), h.by, h.timeout)
		}
		timer.Reset(min(l.cmd.Wait, time.Until(until)))
	}
}

// nothingHeld says that no other member holds what was to be read. Who cannot tell
// goes on until nothing comes.
func (l *lull) nothingHeld(ctx context.Context) bool {
	h, err := l.held(ctx)
	return err == nil && h.messages == 0
}

func (l *lull) held(ctx context.Context) (holding, error) {
	s, err := l.cl.GetSubscription(ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: l.cmd.Ref})
	if err != nil {
		return holding{}, err
	}
	h := heldByOthers(s, l.me, l.ends)
	h.stuck, h.backlog = stuck(s, l.ends), backlog(s, l.ends)
	if s.GetPause() != nil && h.backlog > 0 {
		h.stuck = fmt.Errorf("cannot read %s: it is paused %s\n  resume it with: tapedeck subscription resume %[1]s",
			l.cmd.Ref, pauseText(s.GetPause()))
	}
	return h, nil
}

// stuck says why nobody gets messages that are to be read: of a partition without a
// leader, or behind one that waits for its dead-letter topic.
func stuck(s *tapedeckv1.GetSubscriptionResponse, ends map[uint32]uint64) error {
	var all []error
	for _, x := range s.GetPartitions() {
		end, wanted := ends[x.GetPartition()]
		if wanted && x.GetError() != nil && (end == 0 || x.GetCursor() < end) { // 0: it could not be told
			all = append(all, fmt.Errorf("cannot read partition %d to its end: %s", x.GetPartition(),
				x.GetError().GetMessage()))
		}
	}
	return errors.Join(all...)
}

// holding is what other members hold of what is to be read.
type holding struct {
	messages uint64
	backlog  uint64        // messages left to read, held or not
	by       string        // the members
	timeout  time.Duration // after which one that is gone holds nothing
	stuck    error         // why what nobody holds does not come; nil: there is none
}

// heldByOthers says what members other than me hold below ends. In mode ordered a
// partition's owner holds all that is unread there; in mode shared, what was delivered.
func heldByOthers(s *tapedeckv1.GetSubscriptionResponse, me string, ends map[uint32]uint64) holding {
	h := holding{timeout: s.GetSessionTimeout().AsDuration()}
	by := map[string]bool{}
	if s.GetMode() == tapedeckv1.Mode_MODE_SHARED {
		for _, m := range s.GetMembers() {
			if m.GetId() != me && m.GetLeased() > 0 {
				h.messages += m.GetLeased()
				by[m.GetId()] = true
			}
		}
	} else {
		alone := len(s.GetMembers()) == 0 || len(s.GetMembers()) == 1 && s.GetMembers()[0].GetId() == me
		for _, x := range s.GetPartitions() {
			end := ends[x.GetPartition()]
			if x.GetOwner() == me || x.GetOwner() == "" && alone || x.GetCursor() >= end || x.GetLag() == 0 {
				continue
			}
			h.messages += min(x.GetLag(), end-x.GetCursor())
			by[cmp.Or(x.GetOwner(), "no assigned member")] = true
		}
	}
	h.by = strings.Join(slices.Sorted(maps.Keys(by)), ", ")
	return h
}
