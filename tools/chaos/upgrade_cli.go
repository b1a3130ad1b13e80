package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

const (
	cliTopic        = "cli"
	cliSubscription = cliTopic + "/reader"
)

// administer creates, changes, reads and deletes a topic and a subscription.
func administer(ctx context.Context, c harness.CLI) error {
	err := c.RunAll(ctx, "topic create scratch", "topic update scratch --partitions 2 --retention 30d",
		"subscription create scratch/s", "subscription update scratch/s --ack-deadline 47s",
		"subscription snapshot create scratch/s start", "subscription seek scratch/s --snapshot start")
	if err == nil {
		err = c.ExpectOutput(ctx, "subscription get scratch/s --json", "47s")
	}
	if err != nil {
		return err
	}
	return c.RunAll(ctx, "topic delete scratch --force", "topic list", "cluster status", "node list")
}

// exchange publishes and consumes numbered lines until stop is closed, and returns their
// number. Every command must succeed. Lines may be redelivered, but none may be skipped.
func exchange(ctx context.Context, c harness.CLI, stop <-chan struct{}) (int, error) {
	const linesPerRound = 20
	var sent []string
	for round := 0; ; round++ {
		next := len(sent)
		for range linesPerRound {
			sent = append(sent, fmt.Sprint("line-", len(sent)))
		}
		publish := "pub " + cliTopic + " --compression " + []string{"none", "zstd", "s2"}[round%3]
		if _, err := c.Run(ctx, publish, strings.Join(sent[next:], "\n")+"\n"); err != nil {
			return next, err
		}
		for next < len(sent) {
			out, err := c.Run(ctx, fmt.Sprintf("sub %s --follow --max %d", cliSubscription, len(sent)-next), "")
			if err != nil {
				return next, err
			}
			for line := range strings.Lines(out) {
				line = strings.TrimSpace(line[max(0, strings.Index(line, "line-")):])
				i := slices.Index(sent, line)
				if i < 0 || i > next {
					return next, fmt.Errorf("sub printed %q, want line-%d", line, next)
				}
				next = max(next, i+1)
			}
		}
		select {
		case <-stop:
			return next, nil
		case <-time.After(500 * time.Millisecond):
		}
	}
}
