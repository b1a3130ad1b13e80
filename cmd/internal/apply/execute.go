package apply

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"connectrpc.com/connect/v2"
	"golang.org/x/sync/errgroup"

	"github.com/tapedeck/tapedeck/client"
)

// concurrentRequests lets the cluster commit many changes with one write.
const concurrentRequests = 16

// Execute makes the changes, and starts no more after the first that fails. It calls done for each change that it
// has made, one call at a time, with the cluster's warnings.
func (p *Plan) Execute(ctx context.Context, cl *client.Client, done func(c *Change, warnings []string)) error {
	if err := p.Check(); err != nil {
		return err
	}
	var mu sync.Mutex
	made := 0
	for rest := p.Changes; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].stage == rest[0].stage {
			n++
		}
		err := executeStage(ctx, cl, rest[:n], func(c *Change, warnings []string) {
			mu.Lock()
			defer mu.Unlock()
			made++
			done(c, warnings)
		})
		if err != nil {
			return fmt.Errorf("%w\n  stopped after %d of %d changes; repeat the command to make the others", err, made,
				len(p.Changes))
		}
		rest = rest[n:]
	}
	return nil
}

func executeStage(ctx context.Context, cl *client.Client, changes []*Change, done func(*Change, []string)) error {
	// Running requests use ctx, so that a failure does not leave their outcome unknown.
	group, failed := errgroup.WithContext(ctx)
	group.SetLimit(concurrentRequests)
	for _, c := range changes {
		group.Go(func() error {
			if failed.Err() != nil {
				return ctx.Err()
			}
			var warnings []string
			err := untilKnown(ctx, func() (err error) {
				warnings, err = c.run(ctx, cl)
				return err
			})
			isAlreadyDeleted := c.Action == remove && hasCode(err, connect.CodeNotFound)
			if err != nil && !isAlreadyDeleted {
				return fmt.Errorf("%s: %w", problem{c.at, c.subject()}, err)
			}
			done(c, warnings)
			return nil
		})
	}
	return group.Wait()
}

// untilKnown repeats a change whose outcome is unknown, as after an election. The client does not, because it
// cannot know that making a change twice does no harm. It does wait for the new leader.
func untilKnown(ctx context.Context, change func() error) error {
	const maxAttempts = 3
	for attempt := 1; ; attempt++ {
		err := change()
		e, ok := errors.AsType[*client.Error](err)
		isUnknown := ok && e.Reason == client.ReasonUnknownOutcome
		if !isUnknown || attempt == maxAttempts || ctx.Err() != nil {
			return err
		}
	}
}
