package clientcmd

import (
	"context"
	"errors"
	"fmt"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

type dlqDismissCmd struct {
	Flags
	Topic string   `arg:"" help:"Dead-letter topic."`
	At    []string `arg:"" optional:"" name:"partition/offset" help:"Positions, such as 0/17, or origins in dlq list."`
	All   bool     `help:"Dismiss every dead letter that waits now." env:"-" confirms:""`
}

func (c *dlqDismissCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	if namesSome := len(c.At) > 0; namesSome == c.All {
		return errors.New("name the dead letters to dismiss, such as 0/17, or pass --all, but not both")
	}
	if err := checkDismissable(ctx, cl, c.Topic); err != nil {
		return err
	}
	positions, err := letterPositions(ctx, cl, c.Topic, c.At)
	if err != nil {
		return err
	}
	var dismissed int
	if c.All {
		dismissed, err = cl.DismissAllDeadLetters(ctx, c.Topic)
	} else {
		dismissed, err = cl.DismissDeadLetters(ctx, c.Topic, positions...)
	}
	count := cli.Count(dismissed, "dead letter")
	if err != nil {
		return fmt.Errorf("%s dismissed, then: %w", count, err)
	}
	return p.value(map[string]int{"dismissed": dismissed}, "dismissed %s", count)
}
