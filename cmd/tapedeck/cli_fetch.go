package main

import (
	"context"
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/client"
)

type fetchCmd struct {
	clientFlags
	formatFlag
	Topic     string        `arg:"" help:"Topic to read."`
	Partition uint32        `help:"Partition to read." default:"0" env:"-"`
	Offset    uint64        `help:"First offset to read." default:"0"`
	Max       int           `help:"Maximum number of messages to print." default:"100" least:"1"`
	Wait      time.Duration `help:"Time to wait for the first message (default: do not wait)."`
}

// Run prints messages until there are no more, or enough.
func (c *fetchCmd) Run(ctx context.Context, std *stdio) error {
	return c.with(ctx, std, func(ctx context.Context, cl *client.Client, _ *printer) error {
		write, stop := c.messageWriter(std)
		defer stop()
		next := c.Offset
		for left := c.Max; left > 0; {
			wait := c.Wait
			if next != c.Offset {
				wait = 0 // what was there is printed
			}
			r, err := cl.Fetch(ctx, client.FetchRequest{
				Topic: c.Topic, Partition: c.Partition, Offset: next, MaxMessages: uint32(min(left, 1000)), Wait: wait,
			})
			if err != nil {
				return err
			}
			for _, m := range r.Messages[:min(left, len(r.Messages))] {
				if err := write(m); err != nil {
					return err
				}
			}
			if left -= len(r.Messages); left <= 0 && r.Next < r.HighWatermark {
				fmt.Fprintf(std.Err, "more messages are available; continue with --offset %d or raise --max\n", r.Next)
			}
			if len(r.Messages) == 0 || r.Next >= r.HighWatermark {
				return nil
			}
			next = r.Next
		}
		return nil
	})
}
