package main

import (
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/bench"
	"github.com/tapedeck/tapedeck/bench/internal/workload"
)

const (
	met         = "met"
	missed      = "**missed**"
	undecided   = "not enough data"
	withinNoise = "worse, within the noise"
)

func verdict(measured, ok bool) string {
	switch {
	case !measured:
		return undecided
	case ok:
		return met
	}
	return missed
}

// targets compares the run with the project's performance targets.
func (o *outcome) targets() table {
	t := table{{"workload", "target", "measured", "result"}}
	atLeast := func(name string, factor float64, other string) {
		ratios := o.ratios(name, other, rate)
		t.add(name, fmt.Sprintf("%.1f × %s", factor, label(other)), spread(ratios, 2),
			verdict(len(ratios) > 0, bench.Median(ratios) >= factor))
	}
	for _, name := range []string{"one-partition", "eight-partitions"} {
		physical := bench.Median(o.values(name, workload.Physical, rate))
		if physical > 0 && 0.9*physical < bench.Median(o.values(name, workload.KafkaDefault, rate)) {
			atLeast(name, 0.9, workload.Physical)
		} else {
			atLeast(name, 1, workload.KafkaDefault)
		}
	}
	atLeast("256-in-flight", 0.9, workload.Physical)
	atLeast("100-bytes", 1.2, workload.KafkaDefault)
	atLeast("consume-memory", 1, workload.KafkaDefault)
	atLeast("consume-segments", 1, workload.KafkaDefault)
	atLeast("shared-50", 1.2, workload.KafkaDefault)
	atMost := func(name string, percent float64) {
		share, text := o.shardShare(name, workload.Tapedeck)
		t.add(name, fmt.Sprintf("at most %.0f%% of node CPU time in the event loop", percent), text,
			verdict(share > 0, share <= percent))
	}
	atMost("shard-8", 15)
	atMost("shard-256", 25)
	counts := map[string]int{}
	for _, row := range o.regressions()[1:] {
		counts[row[len(row)-1]]++
	}
	t.add("all", "no worse than "+label(workload.Baseline),
		fmt.Sprintf("%d of %d figures regressed, and %d more were worse within the noise", counts[missed],
			counts[met]+counts[withinNoise]+counts[missed], counts[withinNoise]),
		verdict(counts[undecided] == 0 || counts[missed] > 0, counts[missed] == 0))
	return t
}

// shardShare returns the percentage of all nodes' CPU time that held the shard, and formats
// it with the range over the nodes.
func (o *outcome) shardShare(name, system string) (percent float64, text string) {
	var sum shardCPU
	var shares []float64
	for _, node := range o.Shard[name+"/"+system] {
		sum.Holding, sum.Total = sum.Holding+node.Holding, sum.Total+node.Total
		shares = append(shares, 100*node.Holding/node.Total)
	}
	if len(shares) == 0 {
		return 0, "-"
	}
	percent = 100 * sum.Holding / sum.Total
	return percent, fmt.Sprintf("%.1f%% (%.0f–%.0f)", percent, slices.Min(shares), slices.Max(shares))
}

// stepMicros returns the time that all nodes spent in Host.Step per message.
func (o *outcome) stepMicros(name, system string) float64 {
	var seconds float64
	for _, node := range o.Shard[name+"/"+system] {
		seconds += node.Step
	}
	return bench.Median(o.values(name, system, func(f *bench.Figures) float64 { return microsPerMessage(seconds, f) }))
}

func (o *outcome) shardTable() table {
	t := table{{"workload", "system", "node CPU time in the event loop", "µs in Host.Step per message"}}
	for _, w := range workload.All() {
		for _, system := range w.Systems {
			if share, text := o.shardShare(w.Name, system); share > 0 {
				t.add(w.Name, label(system), text, figure(o.stepMicros(w.Name, system), 1))
			}
		}
	}
	return t
}

// regressions compares the main figures of each workload with the baseline's.
func (o *outcome) regressions() table {
	t := table{{"workload", "figure", "ratio to " + label(workload.Baseline), "result"}}
	for _, w := range workload.All() {
		add := func(figure string, m metric, compare func(ours, theirs []float64) string) {
			ours, theirs := o.values(w.Name, workload.Tapedeck, m), o.values(w.Name, workload.Baseline, m)
			result := undecided
			if len(ours) > 1 && len(theirs) > 1 { // one round does not show the noise
				result = compare(ours, theirs)
			}
			t.add(w.Name, figure, spread(o.ratios(w.Name, workload.Baseline, m), 2), result)
		}
		switch {
		case w.Profile || !slices.Contains(w.Systems, workload.Baseline):
		case w.Search:
			add("highest rate", offered, notLower)
		case w.Kind == workload.Idle, w.Kind == workload.Fleet:
			add("CPU time", nodeCores, notHigher)
		case w.Kind == workload.Failover:
			add("publish pause", pause, notHigher)
		case w.Kind == workload.EndToEnd:
			add("end-to-end p50", endToEndP50, notHigher)
			add("end-to-end p99", endToEndP99, notHigher)
		case w.Rate > 0:
			add("ack p50", ackP50, notHigher)
			add("ack p99", ackP99, notHigher)
		default:
			add("messages/s", rate, notLower)
		}
	}
	return t
}

// notHigher returns the verdict for the target that a is at most 5% above b, round by round. A larger
// median counts as noise only if some round was no worse.
func notHigher(a, b []float64) string {
	switch ratios := divide(a, b); {
	case len(ratios) == 0:
		return undecided
	case bench.Median(ratios) <= 1.05:
		return met
	case slices.Min(ratios) <= 1:
		return withinNoise
	}
	return missed
}

func notLower(a, b []float64) string { return notHigher(b, a) }
