package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/tapedeck/tapedeck/client"
)

// Behind publishes, and lets a new subscription read everything from the start in
// every other round, when it has at least backlog messages to catch up on. The
// result is of the rounds beside it; notes say what it cost the publisher. That is
// judged round by round, against the mean of the rounds before and after it: what a
// disk and a machine give changes more from minute to minute than a reader takes.
func Behind(ctx context.Context, c *client.Client, l Load, backlog int64, meter Meter) (*Result, error) {
	rounds := l.Rounds
	l.Rounds = 1
	g, err := newGenerator(ctx, c, &l)
	if err != nil {
		return nil, err
	}
	err = g.startWith(ctx, backlog)
	r, alone := &Result{Name: l.Topic, Kind: "behind", Settings: l}, &Result{}
	if err == nil {
		err = g.rounds(ctx, alone, meter, nil)
	}
	var read []float64
	for i := 0; i < rounds && err == nil; i++ {
		var rate float64
		if rate, err = g.beside(ctx, c, r, meter); err == nil {
			read = append(read, rate)
			err = g.rounds(ctx, alone, meter, nil)
		}
	}
	if err = errors.Join(err, g.stop(ctx)); err != nil {
		return r, err
	}
	r.Summarize()
	rate := losses(alone.Rounds, r.Rounds, func(f *Figures) float64 { return f.PerSecond })
	work := losses(alone.Rounds, r.Rounds, func(f *Figures) float64 { return f.PerCoreSecond })
	r.Notes = append(r.Notes, fmt.Sprintf("%.0f messages/s alone, %.0f with a consumer that is %d messages behind "+
		"and reads %.0f/s: compared with the rounds before and after, the rate changed by %+.0f%% "+
		"(%+.0f%% to %+.0f%%) and messages per core-second by %+.0f%%",
		alone.Median.PerSecond, r.Median.PerSecond, backlog, Median(read),
		-Median(rate), -slices.Max(rate), -slices.Min(rate), -Median(work)))
	return r, nil
}

// losses are, in percent, what each round lacks to the mean of its neighbours alone,
// of which there is one more.
func losses(alone, beside []Figures, of func(*Figures) float64) []float64 {
	out := make([]float64, len(beside))
	for i := range beside {
		out[i] = 100 * (1 - 2*of(&beside[i])/(of(&alone[i])+of(&alone[i+1])))
	}
	return out
}

// beside is a round during which somebody reads from the start, at the rate it returns.
func (g *generator) beside(ctx context.Context, c *client.Client, r *Result, meter Meter) (float64, error) {
	sub, err := newSubscription(ctx, c, g.load.Topic, false)
	if err != nil {
		return 0, err
	}
	defer dropSubscription(ctx, c, sub)
	work, stop := context.WithCancel(ctx)
	defer stop()
	var count atomic.Int64
	ended := make(chan error, 1)
	began := time.Now()
	go func() {
		ended <- readAll(work, c, sub, &Readers{Members: 1, Buffer: 20_000}, func(*client.Message) { count.Add(1) })
	}()
	err = g.rounds(ctx, r, meter, nil)
	rate := float64(count.Load()) / time.Since(began).Seconds()
	stop()
	return rate, errors.Join(err, <-ended)
}
