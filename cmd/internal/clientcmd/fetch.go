package clientcmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/alecthomas/kong"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

// partitionLookupTime keeps an unavailable partition from delaying the fetch of another.
const partitionLookupTime = 2 * time.Second

type fetchCmd struct {
	Flags
	formatFlag
	Topic     string        `arg:"" help:"Topic to read, or a position such as logs/0@17."`
	Partition uint32        `help:"Partition to read." default:"0" env:"-"`
	Offset    offsetFlag    `help:"First offset, or a position such as 0/17. Omit it for the oldest message." default:"0"`
	Max       int           `help:"Maximum number of messages to print." default:"100" least:"1"`
	Wait      time.Duration `help:"Time to wait for the first message (default: do not wait)."`

	PrivateCopies bool `help:"Also print the dead letters that were redriven to only one subscription."`
}

// start combines the argument and the flags.
func (c *fetchCmd) start(line *kong.Context) (position, error) {
	from, topic := c.Offset, c.Topic
	if at, err := parsePosition(c.Topic); err == nil && at.topic != "" {
		if from != (offsetFlag{}) {
			return at, errors.New("pass either a position or --offset")
		}
		from, topic = offsetFlag{at, true}, at.topic
	}
	if !from.isPosition {
		from.partition = c.Partition
	} else if from.partition != c.Partition && onCommandLine(line, "partition") {
		return position{}, fmt.Errorf("the position is in partition %d, but --partition is %d", from.partition, c.Partition)
	}
	return position{topic, from.partition, from.offset}, from.checkTopic(topic)
}

// Run prints messages until there are no more, or enough.
func (c *fetchCmd) Run(ctx context.Context, std *cli.Stdio, line *kong.Context) error {
	return c.with(ctx, std, func(ctx context.Context, cl *client.Client, _ *printer) error {
		start, err := c.start(line)
		if err != nil {
			return err
		}
		isPosition := start.topic != c.Topic || c.Offset.isPosition
		if !isPosition && !onCommandLine(line, "partition") {
			notePartitions(ctx, std, cl, start.topic)
		}
		hasOffset := isPosition || start.offset != 0 || onCommandLine(line, "offset")
		write, stop := c.messageWriter(std)
		defer stop()
		next := start.offset
		for left := c.Max; left > 0; {
			wait := c.Wait
			if next != start.offset {
				wait = 0 // what was there is printed
			}
			r, err := cl.Fetch(ctx, client.FetchRequest{
				Topic: start.topic, Partition: start.partition, Offset: next, MaxMessages: uint32(min(left, 1000)), Wait: wait,
				PrivateCopies: c.PrivateCopies,
			})
			e, _ := errors.AsType[*client.Error](err)
			isDeleted := e != nil && e.Reason == client.ReasonOffsetTooOld && e.Start > next
			if isDeleted && !hasOffset && left == c.Max {
				std.Notef("the messages below offset %d were deleted; starting there", e.Start)
				start.offset, next = e.Start, e.Start
				continue
			}
			if err != nil {
				return err
			}
			if hasOffset && next == start.offset && !c.PrivateCopies && hasPassed(r, next) {
				defer std.Notef("offset %d has no message, or a copy that only --private-copies shows", next)
			}
			for _, m := range r.Messages[:min(left, len(r.Messages))] {
				if err := write(m); err != nil {
					return err
				}
			}
			if left -= len(r.Messages); left <= 0 && r.Next < r.HighWatermark {
				std.Notef("more messages are available; continue with %s or raise --max", c.continuation(start, r.Next))
			}
			if len(r.Messages) == 0 || r.Next >= r.HighWatermark {
				return nil
			}
			next = r.Next
		}
		return nil
	})
}

// hasPassed reports whether a fetch from an offset has moved on without a message at that offset.
func hasPassed(r *client.FetchResult, offset uint64) bool {
	if len(r.Messages) == 0 {
		return r.Next > offset
	}
	return r.Messages[0].Offset > offset
}

// notePartitions says that a fetch without a partition reads only a part of the topic.
func notePartitions(ctx context.Context, std *cli.Stdio, cl *client.Client, topic string) {
	// The fetch reports a missing topic, and can succeed where this lookup fails.
	ctx, cancel := context.WithTimeout(ctx, partitionLookupTime)
	defer cancel()
	t, err := cl.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: topic})
	switch {
	case err != nil:
		std.Notef("reading only partition 0; choose another with --partition")
	case len(t.GetPartitions()) > 1:
		std.Notef("reading only partition 0 of %d; choose another with --partition, or read all with: "+
			"tapedeck tail %s --from earliest", len(t.GetPartitions()), topic)
	}
}

// continuation returns the argument that reads on from next, in the form in which the start was given.
func (c *fetchCmd) continuation(start position, next uint64) string {
	switch {
	case start.topic != c.Topic:
		return fmt.Sprintf("%s/%d@%d", start.topic, start.partition, next)
	case c.Offset.isPosition:
		return fmt.Sprintf("--offset %d/%d", start.partition, next)
	}
	return fmt.Sprintf("--offset %d", next)
}
