package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"connectrpc.com/connect/v2"
	"golang.org/x/sync/errgroup"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/errtext"
)

// concurrentRequests lets the cluster commit many changes with one write.
const concurrentRequests = 16

// Execute makes the changes, and starts no more after the first that fails. It calls done for each change that it
// has made, one call at a time, with the cluster's warnings.
func (p *Plan) Execute(ctx context.Context, cl *client.Client, done func(c *Change, warnings []string)) error {
	if err := p.Check(); err != nil {
		return err
	}
	e := execution{client: cl, done: done}
	if err := e.runStages(ctx, p.Changes); err != nil {
		return fmt.Errorf("%w\n  %s", err, e.summary(len(p.Changes)))
	}
	records := execution{client: cl, done: func(*Change, []string) {}}
	if err := records.runStages(ctx, p.records); err != nil {
		return fmt.Errorf("record what the files grant: %w", err)
	}
	return nil
}

// execution counts the outcomes of a plan's changes.
type execution struct {
	client *client.Client
	done   func(*Change, []string)

	mu            sync.Mutex
	made, unknown int
	isRefused     bool // repeating the command will fail in the same way
}

func (e *execution) summary(total int) string {
	text := fmt.Sprintf("stopped after %d of %d changes", e.made, total)
	if e.unknown > 0 {
		text += fmt.Sprintf(", and %d more may have been made", e.unknown)
	}
	if e.isRefused {
		return text + "; the others cannot be made until that cause is removed"
	}
	return text + "; repeat the command to make the others"
}

func (e *execution) runStages(ctx context.Context, rest []*Change) error {
	for len(rest) > 0 {
		n := 1
		for n < len(rest) && rest[n].stage == rest[0].stage {
			n++
		}
		if err := e.runStage(ctx, rest[:n]); err != nil {
			return err
		}
		rest = rest[n:]
	}
	return nil
}

func (e *execution) runStage(ctx context.Context, changes []*Change) error {
	// Running requests use ctx, so that a failure does not leave their outcome unknown.
	group, failed := errgroup.WithContext(ctx)
	group.SetLimit(concurrentRequests)
	for _, c := range changes {
		group.Go(func() error {
			if failed.Err() != nil {
				return ctx.Err()
			}
			return e.runChange(ctx, c)
		})
	}
	return group.Wait()
}

func (e *execution) runChange(ctx context.Context, c *Change) error {
	var warnings []string
	wasUnknown := false
	err := untilKnown(ctx, func() (err error) {
		warnings, err = c.run(ctx, e.client)
		wasUnknown = wasUnknown || isUnknown(err)
		return err
	})
	e.mu.Lock()
	defer e.mu.Unlock()
	if isAlreadyDeleted := c.Action == remove && isNotFound(err); err == nil || isAlreadyDeleted {
		e.made++
		e.done(c, warnings)
		return nil
	}
	if wasUnknown {
		e.unknown++
	}
	e.isRefused = e.isRefused || isLasting(err)
	return fmt.Errorf("%s: %w", problem{c.at, c.subject()}, c.inFileTerms(err))
}

// untilKnown repeats a change whose outcome is unknown, as after an election or a broken connection. The client does
// not, because it cannot know that making a change twice does no harm. It does turn to another node.
func untilKnown(ctx context.Context, change func() error) error {
	const maxAttempts = 3
	for attempt := 1; ; attempt++ {
		err := change()
		if !isUnknown(err) || attempt == maxAttempts || ctx.Err() != nil {
			return err
		}
	}
}

func isNotFound(err error) bool { return hasCode(err, connect.CodeNotFound) }

func isUnknown(err error) bool {
	e, ok := errors.AsType[*client.Error](err)
	return ok && (e.Maybe || e.Reason == client.ReasonUnknownOutcome)
}

// isLasting reports whether the cluster has refused a change for a reason that neither time nor a new plan removes.
func isLasting(err error) bool {
	e, ok := errors.AsType[*client.Error](err)
	if !ok || e.Retryable() {
		return false
	}
	return slices.Contains([]connect.Code{connect.CodeInvalidArgument, connect.CodeFailedPrecondition,
		connect.CodePermissionDenied, connect.CodeUnauthenticated, connect.CodeResourceExhausted,
		connect.CodeUnimplemented}, e.Code)
}

// inFileTerms rewords a refusal with the names of fields. The result does not wrap it, because the command line
// would add advice about the flags of other commands.
func (c *Change) inFileTerms(err error) error {
	e, ok := errors.AsType[*client.Error](err)
	aboutRequest := []connect.Code{connect.CodeInvalidArgument, connect.CodeFailedPrecondition, connect.CodeAlreadyExists}
	if !ok || e.Reason != "" || !slices.Contains(aboutRequest, e.Code) {
		return err
	}
	refusal := &model.Error{Field: e.Field, Message: errtext.WithoutForceAdvice(e.Message)}
	switch c.Kind {
	case topics.noun:
		return errors.New(topics.refusal(c.at, refusal).text)
	case subscriptions.noun:
		return errors.New(subscriptions.refusal(c.at, refusal).text)
	}
	return errors.New(refusal.Message)
}
