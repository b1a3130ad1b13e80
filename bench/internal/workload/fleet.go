package workload

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/tapedeck/tapedeck/bench"
)

const (
	// EndToEndLimitMs is the p99 latency that a sustained rate stays under.
	EndToEndLimitMs = 100
	// A search for the highest rate stays within these rates, in messages per second.
	lowestRate, highestRate = 100, 256_000
	// rateResolution is the ratio between the lowest missed and the highest sustained rate at which a search ends.
	rateResolution = 1.1
	// fleetSettling is the least warm-up. New groups and connections keep the nodes busy for a moment.
	fleetSettling = time.Second
)

// fleet is a running set of topics, producers and consumers.
type fleet struct {
	*Runner
	spec      *Spec
	publisher *publisher
	consumers *consumers
}

// runFleet starts a fleet on new topics and measures the request's rounds.
func (r *Runner) runFleet(ctx context.Context, req *Request, result *bench.Result) (err error) {
	topics, err := r.createTopicSet(ctx, req)
	defer func() { err = errors.Join(err, cleanUp(ctx, topics.Delete)) }()
	if err != nil {
		return fmt.Errorf("create the topics: %w", err)
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	f := &fleet{Runner: r, spec: req.Spec, publisher: newPublisher(topics, req.Spec, fail)}
	if err := f.openConnections(ctx); err != nil {
		return err
	}
	f.consumers, err = r.subscribe(ctx, topics, req.Spec)
	defer func() { err = errors.Join(err, cleanUp(ctx, f.consumers.close)) }()
	if err != nil {
		return err
	}
	f.consumers.start(ctx, fail, 0)
	if err := f.consumers.await(ctx, f.publisher.Sent()); err != nil {
		return err
	}
	if err := f.offer(ctx, req.Spec.Rate, max(req.Warmup, fleetSettling)); err != nil {
		return err
	}
	for range max(req.Rounds, 1) {
		figures, err := f.round(ctx, req)
		if err != nil {
			return err
		}
		result.Rounds = append(result.Rounds, figures)
	}
	if err := f.publisher.verify(ctx); err != nil {
		return err
	}
	f.consumers.stop()
	return f.consumers.verify(ctx, f.publisher.Sent())
}

// openConnections publishes about one message per producer and partition, so that nearly every connection and
// segment is open before the first round. Sent all at once, these messages would overload the nodes.
func (f *fleet) openConnections(ctx context.Context) error {
	const wave = 100
	for range f.spec.Producers * f.spec.Partitions / wave {
		for range wave {
			if err := f.publisher.Send(ctx); err != nil {
				return err
			}
		}
		if err := Retry(ctx, f.publisher.checkAcked); err != nil {
			return err
		}
	}
	return nil
}

func (f *fleet) round(ctx context.Context, req *Request) (bench.Figures, error) {
	if f.spec.IdleFirst {
		return f.measureBesideIdle(ctx, req)
	}
	if !f.spec.Search {
		return f.measure(ctx, req, f.spec.Rate)
	}
	unprofiled := &Request{Duration: req.Duration}
	return searchRate(f.spec.Rate, func(rate float64) (bench.Figures, error) { return f.measure(ctx, unprofiled, rate) })
}

func (f *fleet) measureBesideIdle(ctx context.Context, req *Request) (bench.Figures, error) {
	idle, err := f.measure(ctx, &Request{Duration: req.Duration}, 0)
	if err != nil {
		return idle, err
	}
	figures, err := f.measure(ctx, req, f.spec.Rate)
	figures.IdleCores = idle.NodesCPU / idle.Seconds
	return figures, err
}

// measure offers a rate for the request's duration. It reads the counters while no message is in flight, so that
// reading them adds no latency.
func (f *fleet) measure(ctx context.Context, req *Request, rate float64) (bench.Figures, error) {
	bench.CollectGarbage()
	return f.count(ctx, func() (bench.Figures, error) {
		var used Cost
		waitForProfile := f.startProfile(ctx, &Request{Profile: req.Profile, Duration: req.Duration})
		f.publisher.latency.start()
		f.consumers.latency.start()
		start, before := time.Now(), f.publisher.Sent()
		err := used.Add(ctx, f.Broker.PIDs, func() error { return f.offer(ctx, rate, req.Duration) })
		figures := used.Figures(f.spec, f.publisher.Sent()-before, time.Since(start))
		figures.Offered = rate
		figures.Ack, figures.EndToEnd = f.publisher.latency.summary(), f.consumers.latency.summary()
		return figures, errors.Join(err, waitForProfile())
	})
}

// offer publishes at a rate for a time, and waits until every message is acknowledged and delivered.
func (f *fleet) offer(ctx context.Context, rate float64, d time.Duration) error {
	if rate == 0 {
		return Sleep(ctx, d)
	}
	var over atomic.Bool
	defer time.AfterFunc(d, func() { over.Store(true) }).Stop()
	schedule := bench.Schedule{Rate: rate, Start: time.Now(), MinPause: minPause}
	if err := f.publisher.Run(ctx, schedule, over.Load); err != nil {
		return err
	}
	if err := f.consumers.await(ctx, f.publisher.Sent()); err != nil {
		return err
	}
	return Retry(ctx, f.publisher.checkAcked)
}

// searchRate returns the figures of the highest rate whose end-to-end p99 stays under the limit, or empty figures
// if there is none. It doubles or halves the first rate until the outcome changes, and then bisects.
func searchRate(first float64, measure func(rate float64) (bench.Figures, error)) (best bench.Figures, _ error) {
	var missed float64
	for rate := first; lowestRate <= rate && rate <= highestRate; {
		figures, err := measure(rate)
		if err == nil && !meetsLimit(&figures) {
			figures, err = measure(rate) // one stall of the disk must not end the search
		}
		if err != nil {
			return best, err
		}
		if meetsLimit(&figures) {
			best = figures
		} else {
			missed = rate
		}
		switch {
		case missed == 0:
			rate *= 2
		case best.Offered == 0:
			rate /= 2
		case missed/best.Offered <= rateResolution:
			return best, nil
		default:
			rate = math.Round(math.Sqrt(best.Offered * missed))
		}
	}
	return best, nil
}

// meetsLimit needs no check of the rate: latency counts from the intended send time, so it grows with any backlog.
func meetsLimit(f *bench.Figures) bool { return f.EndToEnd != nil && f.EndToEnd.P99 < EndToEndLimitMs }
