package main

import (
	"context"
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

// procedureStep is one step of an operator's procedure.
type procedureStep struct {
	name string
	run  func(context.Context) error
}

// runProcedure starts the cluster and runs steps under load. The cluster must be whole after each step, and
// no publish may fail.
func (s *stage) runProcedure(ctx context.Context, c *harness.Cluster, steps []procedureStep) error {
	n, err := s.begin(ctx, c, loadConfig{})
	if err != nil {
		return err
	}
	for _, step := range steps {
		s.Say("%s (%d acknowledged)", step.name, n.l.acked.Load())
		err := step.run(ctx)
		if err == nil {
			err = c.AwaitWhole(ctx, wholePatience, nil)
		}
		if err == nil {
			err = n.l.awaitProgress(ctx, time.Minute)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
	}
	if failed := n.l.failed.Load(); failed > 0 {
		return fmt.Errorf("%d publishes failed", failed)
	}
	return n.end(ctx)
}
