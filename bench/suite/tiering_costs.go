package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

const (
	liveRounds   = 5
	liveMessages = 1500
	liveInterval = 2 * time.Millisecond
	pacedRate    = 50e6 // bytes per second
)

// stopOwner kills the partition's node and returns the CPU time that it has used.
func (b *tieringBench) stopOwner() time.Duration {
	b.owner.Kill()
	state := b.owner.Process().Cmd.ProcessState
	return state.UserTime() + state.SystemTime()
}

func (b *tieringBench) measureUpload(ctx context.Context) error {
	began := time.Now()
	if err := b.useStore(ctx, 0, 0); err != nil {
		return err
	}
	b.result("Upload and verification", "%.0f MB/s; %.0f MB per core-second of the node",
		b.rate(10, time.Since(began)), b.rate(10, b.stopOwner()))
	b.result("Stored bytes per payload byte", "%.3f",
		float64(harness.FolderBytes(b.S3.Dir))/float64(b.End*harness.ArchiveMessageBytes))
	return nil
}

func (b *tieringBench) measureSeeks(ctx context.Context) error {
	if err := b.useStore(ctx, requestDelay, 0); err != nil {
		return err
	}
	var gets []int64
	var times []time.Duration
	for _, at := range b.starts[1:] {
		before, began := b.proxy.DataGets.Load(), time.Now()
		if err := b.Seek(ctx, "archive/replay", at); err != nil {
			return err
		}
		gets, times = append(gets, b.proxy.DataGets.Load()-before), append(times, time.Since(began))
	}
	b.result("Cold time seek, 30 ms per request", "at most %d GETs in %d seeks; median %d ms", slices.Max(gets),
		len(gets), harness.Percentile(times, 50).Milliseconds())
	return nil
}

func (b *tieringBench) measureMemory(ctx context.Context, flags ...string) error {
	if err := b.useStore(ctx, 0, 0, flags...); err != nil {
		return err
	}
	var peaks [10]int64
	if _, err := b.replay(ctx, 0, 10, func(m *client.Message) error {
		if i := m.Offset / b.tenth; m.Offset%4096 == 0 {
			peaks[i] = max(peaks[i], b.owner.Process().Memory("VmRSS"))
		}
		return harness.CheckPayload(m)
	}); err != nil {
		return err
	}
	peak := slices.Max(peaks[:])
	b.result("Peak resident memory of the node, "+cmp.Or(strings.Join(flags, " "), "default limit"),
		"%d, %d and %d MiB after a tenth, half and all of a replay; ratio %.2f",
		peaks[0]>>20, slices.Max(peaks[:5])>>20, peak>>20, float64(peak)/float64(peaks[0]))
	if len(flags) == 0 {
		b.result("Cost of a replay", "%.0f MB per core-second of the node", b.rate(10, b.stopOwner()))
	}
	return nil
}

func (b *tieringBench) measureLive(ctx context.Context, source string) error {
	var p99 [3][]time.Duration
	var replayed [3]float64 // MB/s
	for range liveRounds {
		for i, rate := range []float64{0, pacedRate, 1e12} {
			replaying, stop := context.WithCancel(ctx)
			ended, began, messages := make(chan error, 1), time.Now(), 0
			go func() { ended <- b.replayUntilCanceled(replaying, rate, &messages) }()
			latencies, err := b.liveLatencies(ctx)
			took := time.Since(began)
			stop()
			if err := errors.Join(err, <-ended); err != nil {
				return err
			}
			p99[i] = append(p99[i], harness.Percentile(latencies, 99))
			replayed[i] += float64(messages*harness.ArchiveMessageBytes) / 1e6 / took.Seconds() / liveRounds
		}
	}
	quiet := harness.Percentile(p99[0], 50).Seconds()
	b.result("Live subscriber's p99 alone", "%.1f ms", quiet*1000)
	for i, name := range []string{"a paced replay", "an unpaced replay"} {
		median := harness.Percentile(p99[i+1], 50).Seconds()
		b.result("Live subscriber's p99 beside "+name+" from "+source, "%.1f ms at %.0f MB/s; ratio %.2f",
			median*1000, replayed[i+1], median/quiet)
	}
	return nil
}

// replayUntilCanceled replays at up to rate bytes per second.
func (b *tieringBench) replayUntilCanceled(ctx context.Context, rate float64, messages *int) (err error) {
	for rate > 0 && err == nil {
		began := time.Now()
		_, err = b.replay(ctx, 0, 10, func(m *client.Message) error {
			if *messages++; m.Offset%256 == 0 {
				time.Sleep(time.Duration(float64(m.Offset*harness.ArchiveMessageBytes)/rate*1e9) - time.Since(began))
			}
			return nil
		})
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return nil
	}
	return err
}

// liveLatencies publishes on a fixed schedule, and measures from each message's scheduled time
// to its delivery. It discards the first sixth as a warm-up.
func (b *tieringBench) liveLatencies(ctx context.Context) (latencies []time.Duration, _ error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	s, err := b.Client.Subscribe(ctx, "live/all")
	if err != nil {
		return nil, err
	}
	p, err := b.Client.NewProducer(ctx, "live")
	if err != nil {
		return nil, err
	}
	defer func() { _ = p.Close(ctx) }()
	report := func(_ client.Result, err error) {
		if err != nil {
			fail(err)
		}
	}
	go func() {
		due := time.Now()
		for i := 0; i < liveMessages && harness.Sleep(ctx, time.Until(due)); i, due = i+1, due.Add(liveInterval) {
			m := &client.Message{Payload: make([]byte, harness.ArchiveMessageBytes), EventTime: due}
			report(client.Result{}, p.PublishAsync(ctx, m, report))
		}
	}()
	for m, err := range s.Messages(ctx) {
		if err != nil {
			return nil, err
		}
		if latencies = append(latencies, time.Since(m.EventTime)); len(latencies) == liveMessages {
			m.Ack()
			return latencies[liveMessages/6:], nil
		}
	}
	return nil, fmt.Errorf("received %d live messages: %w", len(latencies), context.Cause(ctx))
}
