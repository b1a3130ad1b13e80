package pull

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/watch"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	// partialWait bounds a wait that leaves out partitions, which may be able to deliver again at any time.
	partialWait = 100 * time.Millisecond
	// minTrustedWait is the shortest wait of a pull that relies on the watcher. With a shorter one, the pull could end
	// before the report of a message that was published earlier.
	minTrustedWait = 100 * time.Millisecond
	// watchAfter is how long a wait must last before its grant is watched. Busy consumers
	// therefore send no extra request.
	watchAfter = 50 * time.Millisecond
)

// wait reads the partitions that get new messages first. Without any, the next round starts.
func (r *round) wait() {
	r.waited = true
	if r.idle != nil && r.idle.hasUnopened() {
		r.readIdle()
		return
	}
	scans := make([]*scan, 0, len(r.open))
	positions := make([]watch.Position, 0, len(r.open))
	hasFailure := false
	for _, s := range r.open {
		hasFailure = hasFailure || s.failed
		if isExhausted := s.rest.To != 0 && s.rest.From >= s.rest.To; !s.failed && !isExhausted {
			scans = append(scans, s)
			positions = append(positions, watch.Position{Group: s.group, Offset: s.rest.From})
		}
	}
	if len(scans) == 0 && r.idle == nil {
		r.retry(emptyRoundPause)
		return
	}

	// Time in the coordinator's queue counts, so that the session is renewed in time, and so that idle workers wait
	// there and do not all read each new message.
	wait := max(0, r.ends.Sub(r.h.Now()))
	if isPartial := r.competes() && len(r.granted.Ranges) < r.partitionCount(); isPartial || hasFailure {
		wait = min(wait, partialWait)
	}
	grantWatch := r.watchGrant(wait)
	endWait := func() {
		r.ignoreIdle()
		if grantWatch != nil {
			r.h.Withdraw(grantWatch)
		}
	}
	if r.idle != nil {
		r.idle.onReady = func() {
			r.h.EndWatch()
			endWait()
			r.readIdle()
		}
	}
	r.h.Watch(positions, wait, func(ready []int) {
		endWait()
		if r.req.Peek && len(ready) > 0 {
			r.reply(&call.PullResult{Member: r.granted.Member, Generation: r.granted.Generation}, nil)
			return
		}
		for _, i := range ready {
			r.queue = append(r.queue, scans[i])
		}
		r.advance()
	})
}

// readIdle reads the idle ranges that have got messages since the round began.
func (r *round) readIdle() {
	scans := r.idle.open()
	r.open = append(r.open, scans...)
	r.queue = append(r.queue, scans...)
	r.advance()
}

// ignoreIdle ends the round's wait for idle ranges. Their watches stay.
func (r *round) ignoreIdle() {
	if r.idle != nil {
		r.idle.onReady = nil
	}
}

// watchGrant ends a wait early if the coordinator gets other messages for the member. Partitions report only new
// messages, not redeliveries. The result may be nil.
func (r *round) watchGrant(wait time.Duration) Pending {
	if wait <= partialWait {
		return nil
	}
	delay := watchAfter
	if r.granted.Withheld {
		delay = 0 // a busy partition among idle ones would otherwise pause after every few hundred messages
	}
	req := &call.WatchGrant{Target: r.target(), Member: r.granted.Member, Generation: r.granted.Generation,
		Ranges: r.granted.Ranges, MaxInFlight: r.req.MaxInFlight, Wait: wait - delay, Scope: r.req.Scope}
	if r.granted.Idle != nil {
		req.Idle = r.granted.Idle.ID
	}
	return r.h.Send(Call{Group: r.sub.Coordinator, Request: req, Wait: req.Wait, Delay: delay,
		Done: func(_ model.NodeID, resp call.Response, err *model.Error) {
			if err == nil && resp.(*call.GrantWatched).Outdated {
				r.h.EndWatch()
				r.ignoreIdle()
				r.retry(emptyRoundPause)
			}
		}})
}
