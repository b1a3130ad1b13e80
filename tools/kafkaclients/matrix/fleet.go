package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
)

const printedViolations = 5

// fleet is the trials that share a cluster. A failure of one does not end the others.
type fleet []*trial

func newFleet(clients []string, dir string) (f fleet, _ error) {
	for i, client := range clients {
		if promises[client] == nil {
			return nil, fmt.Errorf("unknown client %q; use one of %s", client, strings.Join(kafkaClients(), ", "))
		}
		if slices.Contains(clients[:i], client) {
			return nil, fmt.Errorf("client %s is listed twice", client)
		}
		f = append(f, newTrial(client, dir))
	}
	return f, nil
}

// each runs a step for all living clients at once, and records their failures.
func (f fleet) each(step string, run func(*trial) error) {
	var running sync.WaitGroup
	for _, t := range f {
		if errors.Is(errors.Join(t.failures...), errDead) {
			continue
		}
		running.Go(func() {
			if err := run(t); err != nil {
				t.failures = append(t.failures, fmt.Errorf("%s: %w", step, err))
				fmt.Printf("%s fails: %s: %v\n", t.client, step, err)
			}
		})
	}
	running.Wait()
}

// start returns when each client works or has failed. The arguments are those of prepare and startDriver.
func (f fleet) start(ctx context.Context, lateRoles []string, roles ...string) {
	f.each("start", func(t *trial) error {
		err := t.prepare(ctx, lateRoles)
		if err == nil {
			err = t.startDriver(ctx, roles...)
		}
		if err == nil {
			err = t.awaitProgress(ctx, stepTimeout)
		}
		if err != nil && !errors.Is(err, errDead) {
			return fmt.Errorf("%w: %w", errDead, err)
		}
		return err
	})
}

// finish judges the clients after the heal, and prints the result of each.
func (f fleet) finish(ctx context.Context) error {
	f.each("after the heal", func(t *trial) error { return t.finish(ctx) })
	var failed []string
	for _, t := range f {
		result := "ok"
		if len(t.failures) > 0 || len(t.violations) > 0 {
			result = "FAIL"
			failed = append(failed, t.client)
		}
		fmt.Printf("%-4s  %-16s  %d records were acknowledged, and %d failed\n", result, t.client, len(t.acked),
			len(t.failed))
		for _, err := range t.failures {
			fmt.Printf("        %v\n", err)
		}
		for i, v := range t.violations[:min(len(t.violations), printedViolations)] {
			fmt.Printf("        violation %d of %d: %s\n", i+1, len(t.violations), v.text)
		}
	}
	if len(failed) > 0 {
		return fmt.Errorf("failed: %s", strings.Join(failed, ", "))
	}
	return nil
}
