package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/bench"
	"github.com/tapedeck/tapedeck/bench/internal/workload"
)

// warmUpRunner returns a function that runs a workload for a time, and logs and returns its rate.
func warmUpRunner(r *workload.Runner) func(system string, s workload.Spec, d time.Duration) float64 {
	ctx, start := context.Background(), time.Now()
	return func(system string, s workload.Spec, d time.Duration) float64 {
		result, err := r.Run(ctx, &workload.Request{System: system, Spec: &s, Duration: d})
		if err := errors.Join(err, r.DeleteBacklogs(ctx)); err != nil {
			fmt.Fprintf(os.Stderr, "      Kafka warm-up: %s: %v\n", s.Name, err)
			return 0
		}
		fmt.Fprintf(os.Stderr, "      Kafka warm-up, %3.0fs: %s %.0f/s\n",
			time.Since(start).Seconds(), s.Name, result.Median.PerSecond)
		return result.Median.PerSecond
	}
}

// warmUpBulk exercises the code paths of the bulk workloads.
func (k *kafka) warmUpBulk(r *workload.Runner, limit time.Duration) {
	run, names := warmUpRunner(r), []string{"publish-lz4", "publish-zstd", "eight-partitions", "consume-segments"}
	for _, name := range names {
		run(workload.KafkaDefault, workload.Find(name), limit/time.Duration(len(names)))
	}
}

// warmUp exercises each code path, then repeats the workload that warms up most slowly until
// its rate stops rising or the time is up. It then selects the linger for a small window,
// and returns a description for the report.
func (k *kafka) warmUp(r *workload.Runner, limit time.Duration) string {
	start, run := time.Now(), warmUpRunner(r)
	// The JIT compiler counts calls, so small messages and requests warm it fastest.
	shared, single := workload.Find("shared-50"), workload.Find("end-to-end-1000")
	shared.Workers, shared.MessageBytes, shared.Window = 8, 100, 2000
	single.Name, single.Rate, single.Window = "single messages", 0, 1
	single.Partitions = workload.Replicas // every node leads one
	run(workload.KafkaFsync, workload.Find("100-bytes"), limit/40)
	pipelined := single
	pipelined.Name, pipelined.Window = "small requests", 15
	run(workload.KafkaFsync, pipelined, limit/10)
	run(workload.KafkaDefault, pipelined, limit/3)
	run(workload.KafkaDefault, shared, limit/8)
	k.warmUpBulk(r, limit/8)
	var rates []float64
	for time.Since(start) < limit && !stable(rates) {
		rates = append(rates, run(workload.KafkaDefault, single, 5*time.Second))
	}
	for _, system := range []string{workload.KafkaFsync, workload.KafkaDefault} {
		with := run(system, workload.Find("256-in-flight"), time.Second)
		k.noLinger[system] = true
		k.noLinger[system] = run(system, workload.Find("256-in-flight"), time.Second) > with
	}
	state := "stable within 5%"
	if !stable(rates) {
		state = "not yet stable"
	}
	return fmt.Sprintf("After a warm-up of %.0f s, the single-message rate was %s", time.Since(start).Seconds(), state)
}

// stable reports whether the median of the last three rates is within 5% of that of the three before.
// Rates that vary widely could agree by chance, so they are not stable.
func stable(rates []float64) bool {
	n := len(rates)
	if n < 6 {
		return false
	}
	before, after := bench.Median(rates[n-6:n-3]), bench.Median(rates[n-3:])
	return after > 0.95*before && after < 1.05*before && slices.Max(rates[n-6:]) < 1.25*slices.Min(rates[n-6:])
}

// warmUpTLS repeats each workload that uses TLS until its rate stops rising or the time is up,
// and returns a description for the report.
func warmUpTLS(r *workload.Runner, limit time.Duration) string {
	start, run := time.Now(), warmUpRunner(r)
	rising := slices.DeleteFunc(workload.All(), func(s workload.Spec) bool { return !s.TLS })
	rates := map[string][]float64{}
	for len(rising) > 0 && time.Since(start) < limit {
		for _, s := range rising {
			rates[s.Name] = append(rates[s.Name], run(workload.KafkaDefault, s, 3*time.Second))
		}
		rising = slices.DeleteFunc(rising, func(s workload.Spec) bool { return hasStoppedRising(rates[s.Name]) })
	}
	note := fmt.Sprintf("After a warm-up of %.0f s, ", time.Since(start).Seconds())
	if len(rising) == 0 {
		return note + "Kafka's rates had stopped rising."
	}
	var names []string
	for _, s := range rising {
		names = append(names, s.Name)
	}
	return note + "Kafka's rate may still have been rising in " + strings.Join(names, ", ") + "."
}

// hasStoppedRising reports whether the median of the last three rates is at most 5% above that of the three before.
func hasStoppedRising(rates []float64) bool {
	n := len(rates)
	if n < 6 {
		return false
	}
	before, after := bench.Median(rates[n-6:n-3]), bench.Median(rates[n-3:])
	hasFailed := after == 0
	return !hasFailed && after <= 1.05*before
}
