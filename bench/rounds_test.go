package bench

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestRoundsExcludeAcksWhileTheMeterRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &generator{load: &Load{Duration: time.Second, Rounds: 2}}
		rec := &recorder{now: g.newTally()}
		g.recorders = []*recorder{rec}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { // 100 acks a second, between the boundaries of the rounds
			for wait := 5 * time.Millisecond; g.wait(ctx, wait) == nil; wait = 10 * time.Millisecond {
				rec.mu.Lock()
				rec.now.messages++
				rec.mu.Unlock()
			}
		}()
		slowMeter := func(ctx context.Context) (Usage, error) { return Usage{}, g.wait(ctx, time.Second/2) }
		var result Result
		if err := g.rounds(ctx, &result, slowMeter, nil); err != nil {
			t.Fatal(err)
		}
		if result.Least != 100 || result.Most != 100 {
			t.Errorf("got %v to %v messages/s, want 100", result.Least, result.Most)
		}
	})
}
