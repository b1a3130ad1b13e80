package clientcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/core/model"
)

// Bounds of one request of pub --at or --delay.
const (
	scheduleBatchMessages = 256
	scheduleBatchBytes    = 256 << 10
)

// dueTime returns a message without content that has the time of pub's flags.
func (c *pubCmd) dueTime(std *cli.Stdio) (client.ScheduledMessage, error) {
	began := time.Now() // before parsing, so that --at now is not in the past
	m := client.ScheduledMessage{}
	if c.Compression != "none" {
		return m, errors.New("--compression does not apply to scheduled messages")
	}
	if c.Delay != nil {
		m.Delay = *c.Delay
	} else if _, err := cli.ParseDuration(strings.TrimPrefix(c.At, "+")); err == nil {
		return m, fmt.Errorf("--at: %q is a duration; use --delay", c.At)
	} else if at, ok := parseTime(std, c.At); ok {
		m.At = at.AsTime()
		if m.At.Before(began) {
			std.Notef("warning: that time is in the past, so the messages are released at once")
		}
	} else {
		return m, fmt.Errorf("--at: %q is not a time such as \"2026-12-24 10:00\"", c.At)
	}
	if m.Delay < 0 {
		return m, errors.New("--delay is negative")
	} else if max(m.Delay, time.Until(m.At)) > model.MaxScheduleAhead {
		return m, fmt.Errorf("the messages must be due within %s from now", cli.FormatDuration(model.MaxScheduleAhead))
	}
	return m, nil
}

// schedule is pub with --at or --delay. Each request takes the messages that have been read so far.
func (c *pubCmd) schedule(ctx context.Context, cl *client.Client, p *printer) error {
	due, err := c.dueTime(p.std)
	if err != nil {
		return err
	}
	t, err := cl.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: c.Topic})
	if err != nil {
		return err
	}
	c.maxBytes = max(int(t.GetMaxMessageBytes()), model.MaxMessageBytes)
	var count atomic.Uint64
	if c.File != "" && c.File != "-" || !cli.IsTerminal(p.std.In) {
		defer cli.ShowProgress(p.std.Err, func() string { return cli.Count(count.Load(), "message") + " scheduled" })()
	}
	reading, stop := context.WithCancel(ctx)
	defer stop()
	messages, readErr := c.readAhead(reading, p.std)
	var ids []string
	for read := nextBatch(ctx, messages); len(read) > 0; read = nextBatch(ctx, messages) {
		var batch []client.ScheduledMessage
		for _, m := range read {
			c.lines.begin(m.line)
			due.Message, due.Partition = m.Message, m.partition
			batch = append(batch, due)
		}
		ids, err = cl.Schedule(context.WithoutCancel(ctx), c.Topic, batch...)
		count.Add(uint64(len(ids)))
		for _, m := range read[:len(ids)] {
			c.lines.stored(m.line)
		}
		for i := 0; i < len(ids) && p.json && err == nil; i++ {
			err = p.value(map[string]string{"id": ids[i]}, "")
		}
		if err != nil {
			break
		}
	}
	if err = cmp.Or(err, ctx.Err()); err == nil {
		err = <-readErr
	}
	switch {
	case err != nil:
		return fmt.Errorf("%s scheduled, then: %w", cli.Count(count.Load(), "message"), err)
	case p.json:
		return nil
	case count.Load() == 1:
		return p.value(nil, "scheduled 1 message in %s with the ID %s", c.Topic, ids[0])
	}
	return p.value(nil, "scheduled %s in %s", cli.Count(count.Load(), "message"), c.Topic)
}

// readAhead reads the input in the background. The error follows once the messages are closed.
func (c *pubCmd) readAhead(ctx context.Context, std *cli.Stdio) (<-chan inputMessage, <-chan error) {
	messages, result := make(chan inputMessage, scheduleBatchMessages), make(chan error, 1)
	go func() {
		defer close(messages)
		result <- c.readInput(std.In, func(m inputMessage) error {
			select {
			case messages <- m:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		})
	}()
	return messages, result
}

// nextBatch waits for one message and adds those that are ready. It is empty at the end of the input.
func nextBatch(ctx context.Context, messages <-chan inputMessage) (batch []inputMessage) {
	for bytes := 0; len(batch) == 0 || len(messages) > 0 && len(batch) < scheduleBatchMessages &&
		bytes < scheduleBatchBytes; {
		var m inputMessage
		select {
		case m = <-messages:
		case <-ctx.Done():
			return batch
		}
		if m.Message == nil {
			break
		}
		batch, bytes = append(batch, m), bytes+len(m.Key)+len(m.Payload)
		for name, value := range m.Attributes {
			bytes += len(name) + len(value)
		}
	}
	return batch
}

type scheduledCommands struct {
	List   scheduledListCmd   `cmd:"" help:"List a topic's pending messages."`
	Cancel scheduledCancelCmd `cmd:"" help:"Delete pending messages."`
}

type scheduledListCmd struct {
	Flags
	Topic string `arg:"" help:"Topic name."`
	Max   int    `help:"Maximum number of messages to list." default:"1000" least:"1"`
}

// run lists the first messages in storage order, sorted by time.
func (c *scheduledListCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	out, seen := &tapedeckv1.ListScheduledResponse{}, map[string]bool{}
	for more := true; more; more = out.GetNextPageToken() != "" && len(out.Messages) < c.Max {
		page, err := cl.ListScheduled(ctx, &tapedeckv1.ListScheduledRequest{Topic: c.Topic,
			PageToken: out.GetNextPageToken(), PageSize: int32(min(c.Max-len(out.Messages), model.MaxScheduleMessages))})
		if err != nil {
			return err
		}
		if out.GetNextPageToken() == "" {
			out.Lost, out.LostIds = page.GetLost(), page.GetLostIds()
		}
		out.NextPageToken, out.Pending = page.GetNextPageToken(), page.GetPending()
		out.Problem = cmp.Or(page.GetProblem(), out.GetProblem()) // only one page may meet a lost object
		for _, m := range page.GetMessages() {
			if !seen[m.GetId()] {
				out.Messages, seen[m.GetId()] = append(out.Messages, m), true
			}
		}
	}
	slices.SortStableFunc(out.Messages, func(a, b *tapedeckv1.ScheduledMessage) int {
		return a.GetDueTime().AsTime().Compare(b.GetDueTime().AsTime())
	})
	return p.proto(out, func() error {
		var rows [][]any
		for _, m := range out.GetMessages() {
			rows = append(rows, []any{m.GetId(), moment(m.GetDueTime()), readable(m.GetMessage().GetKey()),
				fmt.Sprintf("%.80s", readable(m.GetMessage().GetPayload()))})
		}
		if out.GetProblem() != "" {
			p.std.Notef("not all messages can be released: %s", out.GetProblem())
		}
		for _, id := range out.GetLostIds() {
			rows = append(rows, []any{id, "lost", "-", "-"})
		}
		if out.GetLost() > 0 {
			p.std.Notef("to give up the lost messages, run: tapedeck scheduled cancel %s --lost", c.Topic)
		}
		if out.GetNextPageToken() != "" && out.GetPending() > uint64(len(rows)) {
			p.std.Notef("showing %d of %d pending messages, not necessarily the earliest; raise --max for more",
				len(rows), out.GetPending())
		}
		return p.table("ID DUE KEY PAYLOAD", rows)
	})
}

type scheduledCancelCmd struct {
	Flags
	Topic string   `arg:"" help:"Topic name."`
	IDs   []string `arg:"" optional:"" name:"id" help:"IDs from pub or scheduled list."`
	Lost  bool     `help:"Instead of IDs, cancel the messages whose objects the object store has lost." env:"-"`
}

// Validate is called by the command-line parser.
func (c *scheduledCancelCmd) Validate() error {
	if hasIDs := len(c.IDs) > 0; hasIDs == c.Lost {
		return errors.New("give either the IDs of messages or --lost")
	}
	return nil
}

// cancelLost cancels the lost messages page by page. It fails if the topic has a problem, but names no such message.
func (c *scheduledCancelCmd) cancelLost(ctx context.Context, cl *client.Client) (canceled []string, _ error) {
	for {
		page, err := cl.ListScheduled(ctx,
			&tapedeckv1.ListScheduledRequest{Topic: c.Topic, PageSize: model.MaxScheduleMessages})
		if err != nil {
			return canceled, err
		}
		if len(page.GetLostIds()) == 0 {
			if len(canceled) == 0 && page.GetProblem() != "" {
				err = fmt.Errorf("the broker lists no lost messages, but reports: %s", page.GetProblem())
			}
			return canceled, err
		}
		ids, err := cl.CancelScheduled(ctx, c.Topic, page.GetLostIds()...)
		canceled = append(canceled, ids...)
		if err != nil {
			return canceled, err
		}
	}
}

// run fails unless it canceled every message.
func (c *scheduledCancelCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	var canceled []string
	var err error
	if c.Lost {
		canceled, err = c.cancelLost(ctx, cl)
	} else {
		canceled, err = cl.CancelScheduled(ctx, c.Topic, c.IDs...)
	}
	if err != nil {
		return err
	}
	if rest := slices.DeleteFunc(c.IDs, func(id string) bool { return slices.Contains(canceled, id) }); len(rest) > 0 {
		return fmt.Errorf("canceled %s; not pending in %s (already released or canceled): %.400s",
			cli.Count(len(canceled), "message"), c.Topic, strings.Join(rest, " "))
	}
	return p.value(&tapedeckv1.CancelScheduledResponse{CanceledIds: canceled}, "canceled %s",
		cli.Count(len(canceled), "message"))
}
