package clientcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"sync"
	"time"

	"connectrpc.com/connect/v2"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/core/model"
)

type subCmd struct {
	Flags
	formatFlag
	Ref    string        `arg:"" name:"topic/name" help:"Subscription to read, as TOPIC/NAME."`
	Follow bool          `short:"f" help:"Keep waiting for new messages until interrupted."`
	Seek   string        `help:"Replay from here, without skipping unread messages: ${seek_help}" placeholder:"TARGET"`
	Max    int           `help:"${sub_max_help}"`
	Create bool          `help:"Create the subscription at the earliest message if it does not exist."`
	Member string        `help:"Member ID; only one process can use it at a time (default: random)."`
	Wait   time.Duration `help:"${sub_wait_help}" default:"5s" least:"1ms"`
	Rack   string        `help:"Read from replicas in this rack where possible." placeholder:"NAME"`

	EventTime bool `help:"${event_time_help}" env:"-"`
}

// Run prints messages and acknowledges them.
func (c *subCmd) Run(ctx context.Context, std *cli.Stdio) error {
	if c.EventTime && c.Seek == "" {
		return errors.New("--event-time needs a time in --seek")
	}
	c.rack = c.Rack
	return c.with(ctx, std, func(ctx context.Context, cl *client.Client, _ *printer) error {
		if c.Create || c.Seek != "" {
			if err := c.checkBeforeChanges(ctx, cl); err != nil {
				return err
			}
		}
		isNew := false
		if c.Create && c.Seek != "" { // a repeated creation succeeds too, so its result does not tell
			_, err := cl.GetSubscription(ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: c.Ref})
			isNew = isNotFound(err)
		}
		if c.Create {
			req, err := createRequest(std, c.Ref, "earliest")
			if err != nil {
				return err
			}
			var e *client.Error
			_, err = cl.CreateSubscription(ctx, req)
			if errors.As(err, &e) && e.Code == connect.CodePermissionDenied {
				if _, getErr := cl.GetSubscription(ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: c.Ref}); getErr == nil {
					err = nil // it exists, so the manage permission is not needed
				}
			}
			if err != nil && (!errors.As(err, &e) || e.Code != connect.CodeAlreadyExists) {
				return err
			}
		}
		if c.Seek != "" {
			// For a new subscription, the target is only where it starts.
			to := subscriptionSeekCmd{Ref: c.Ref, Target: c.Seek, EventTime: c.EventTime, onlyBack: true, Yes: isNew}
			if _, err := to.seek(ctx, cl, std); err != nil {
				return err
			}
		}
		write, stop := c.messageWriter(std)
		defer stop()
		pipe := openOutputPipe(std.Out)
		return c.each(ctx, cl, std, func(m *client.Message) error {
			if err := write(m); err != nil || pipe == nil {
				return err
			}
			// With one message in the pipe at a time, a program that stops after some lines has taken no others.
			return pipe.awaitRead(ctx)
		})
	})
}

// checkBeforeChanges finds the errors that would otherwise end the command after it has created the
// subscription or moved its cursors.
func (c *subCmd) checkBeforeChanges(ctx context.Context, cl *client.Client) error {
	if c.Member != "" {
		if err := model.ValidateName("--member", c.Member); err != nil {
			return errors.New(err.Message)
		}
	}
	if c.Seek != "" {
		to := subscriptionSeekCmd{Ref: c.Ref, Target: c.Seek, EventTime: c.EventTime}
		if _, err := to.request(&cli.Stdio{Out: io.Discard, Err: io.Discard}, nil); err != nil {
			return err
		}
	}
	// Nodes check the consume permission first, and then refuse an empty ack as invalid.
	_, err := cl.Ack(ctx, &tapedeckv1.AckRequest{Subscription: c.Ref})
	if e, ok := errors.AsType[*client.Error](err); ok && e.Code == connect.CodeInvalidArgument {
		return nil
	}
	return err
}

func noteSkipped(std *cli.Stdio, partition uint32, from, to uint64) {
	fmt.Fprintf(std.Err, "partition %d: offsets %d to %d were deleted by retention before they were read\n",
		partition, from, to-1)
}

func (c *subCmd) options(std *cli.Stdio, health *readHealth) []client.SubscriberOption {
	options := []client.SubscriberOption{
		client.WithSkipped(func(partition uint32, from, to uint64) { noteSkipped(std, partition, from, to) }),
		client.WithTrouble(func(err error) {
			fmt.Fprintln(std.Err, "retrying:", err)
			health.pullFailed(err)
		}),
	}
	if c.Member != "" {
		options = append(options, client.WithMember(c.Member, false))
	}
	return options
}

// each takes messages until the end that was asked for, and acknowledges those
// that were done without an error.
func (c *subCmd) each(ctx context.Context, cl *client.Client, std *cli.Stdio, do func(*client.Message) error) error {
	var watch sync.WaitGroup
	defer watch.Wait()
	asked := ctx
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	health := &readHealth{subscription: c.Ref, timeout: c.Timeout, abort: stop}
	s, err := cl.Subscribe(ctx, c.Ref, c.options(std, health)...)
	if err != nil {
		return err
	}
	ends := map[uint32]uint64{}
	l := &lull{cmd: c, cl: cl, me: s.Member(), std: std, health: health, came: make(chan struct{}, 1)}
	var left error // why messages are left that never came
	if !c.Follow {
		if ends, err = c.ends(ctx, cl); err != nil || len(ends) == 0 {
			return err
		}
		l.ends = maps.Clone(ends)
		watch.Go(func() {
			left = l.await(ctx)
			stop()
		})
	}
	count := 0
	for m, err := range s.Messages(ctx) {
		if err != nil {
			return err
		}
		health.received()
		l.busy.Store(true)
		err := do(m)
		l.busy.Store(false)
		if err != nil {
			return err // not acknowledged: whoever reads next gets it
		}
		m.Ack()
		if count++; count == c.Max {
			return nil
		}
		if !c.Follow {
			l.heard()
			if end := ends[m.Partition]; end > 0 && m.Offset+1 >= end { // 0: done, or it could not be told
				delete(ends, m.Partition)
				if len(ends) == 0 && l.nothingHeld(ctx) {
					return nil
				}
			}
		}
	}
	if watch.Wait(); left == nil && !c.Follow && asked.Err() != nil {
		return cli.ErrInterrupted // who asked for all has not got it
	}
	return errors.Join(left, health.err())
}

// ends are the partitions with unread messages, and where these end now.
func (c *subCmd) ends(ctx context.Context, cl *client.Client) (map[uint32]uint64, error) {
	s, err := cl.GetSubscription(ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: c.Ref})
	if err != nil {
		return nil, err
	}
	ends := map[uint32]uint64{}
	for _, x := range s.GetPartitions() {
		if x.GetCursor() < x.GetHighWatermark() || x.GetError() != nil {
			ends[x.GetPartition()] = x.GetHighWatermark()
		}
	}
	return ends, nil
}
