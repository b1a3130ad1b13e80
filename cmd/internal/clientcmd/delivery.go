package clientcmd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"connectrpc.com/connect/v2"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

type subscriptionPauseCmd struct {
	Flags
	Ref string         `arg:"" name:"topic/name" help:"Subscription, as TOPIC/NAME."`
	For *time.Duration `help:"Resume after this time, at most 30d (default: never)." env:"-"`
}

func (c *subscriptionPauseCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	resp, err := cl.PauseSubscription(ctx,
		&tapedeckv1.PauseSubscriptionRequest{Subscription: c.Ref, Duration: given(c.For)})
	if err != nil {
		return err
	}
	state := "is paused"
	if resp.GetWasPaused() {
		state = "stays paused"
	}
	if c.For != nil {
		return p.value(resp, "subscription %s %s for %s from now", c.Ref, state, exactDuration(given(c.For)))
	}
	return p.value(resp, "subscription %s %s until you run: tapedeck subscription resume %[1]s", c.Ref, state)
}

type subscriptionResumeCmd struct {
	Flags
	Ref string `arg:"" name:"topic/name" help:"Subscription, as TOPIC/NAME."`
}

func (c *subscriptionResumeCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	resp, err := cl.ResumeSubscription(ctx, &tapedeckv1.ResumeSubscriptionRequest{Subscription: c.Ref})
	if err != nil {
		return err
	}
	if !resp.GetWasPaused() {
		return p.value(resp, "subscription %s was not paused", c.Ref)
	}
	return p.value(resp, "subscription %s resumed", c.Ref)
}

type subscriptionSkipCmd struct {
	Flags
	Ref     string `arg:"" name:"topic/name" help:"Subscription, as TOPIC/NAME."`
	At      string `arg:"" name:"partition/offset" help:"Position of the message, such as 3/2."`
	Discard bool   `help:"Acknowledge the message without a dead letter." env:"-"`
}

// A skip waits this long for its dead letter, and looks this often.
const (
	deadLetterWait = 3 * time.Second
	deadLetterPoll = 50 * time.Millisecond
)

// skipResult is a skip's outcome in JSON.
type skipResult struct {
	DeadLetterTopic string `json:"deadLetterTopic"`
	// Confirmed is false if the dead letter is not known to be stored yet.
	Confirmed bool `json:"confirmed"`
}

func (c *subscriptionSkipCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	at, err := parsePosition(c.At)
	if err != nil {
		return err
	}
	topic, _, _ := strings.Cut(c.Ref, "/")
	if err := at.checkTopic(topic); err != nil {
		return err
	}
	resp, err := cl.SkipMessage(ctx, &tapedeckv1.SkipMessageRequest{
		Subscription: c.Ref, Partition: &at.partition, Offset: &at.offset, Discard: c.Discard})
	if err != nil {
		return err
	}
	message := fmt.Sprintf("message %d/%d of %s", at.partition, at.offset, c.Ref)
	result := skipResult{DeadLetterTopic: resp.GetDeadLetterTopic(), Confirmed: true}
	if c.Discard {
		return p.value(result, "%s discarded", message)
	}

	x, err := c.awaitCursor(ctx, cl, at)
	if x.GetCursor() > at.offset {
		return p.value(result, "%s moved to %s", message, result.DeadLetterTopic)
	}
	result.Confirmed = false
	printErr := p.value(result, "%s is marked as skipped, but its dead letter in %s is not confirmed", message,
		result.DeadLetterTopic)
	isLimited := connect.Code(x.GetError().GetCode()) == connect.CodeResourceExhausted // limits hold up only deliveries
	switch {
	case err != nil:
		return fmt.Errorf("check the dead letter: %w", err)
	case x.GetError() != nil && !isLimited:
		return fmt.Errorf("partition %d: %s", at.partition, x.GetError().GetMessage())
	case x.GetCursor() == at.offset:
		return fmt.Errorf("the dead letter was not stored within %v; the broker keeps trying\n"+
			"  see why with: tapedeck subscription get %s", deadLetterWait, c.Ref)
	}
	p.std.Notef("the cursor is still at the earlier offset %d; look for the dead letter with: tapedeck dlq list %s",
		x.GetCursor(), result.DeadLetterTopic)
	return printErr
}

// awaitCursor returns a message's partition once its cursor has passed the message, or after deadLetterWait.
// The coordinator acknowledges a skipped message only after its dead letter is stored.
func (c *subscriptionSkipCmd) awaitCursor(ctx context.Context, cl *client.Client, at position,
) (*tapedeckv1.SubscriptionPartition, error) {
	deadline := time.Now().Add(deadLetterWait)
	for {
		s, err := cl.GetSubscription(ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: c.Ref})
		if err != nil {
			return nil, err
		}
		if int(at.partition) >= len(s.GetPartitions()) {
			return nil, errors.New("the subscription no longer has that partition")
		}
		x := s.GetPartitions()[at.partition]
		if x.GetCursor() > at.offset || time.Now().After(deadline) {
			return x, nil
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(deadLetterPoll):
		}
	}
}
