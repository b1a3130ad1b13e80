package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/bench"
	"github.com/tapedeck/tapedeck/bench/internal/workload"
)

// clients lists the two ways into Tapedeck, each with the system that runs the same client on the baseline.
var clients = []struct{ name, system, baseline string }{
	{"franz-go", workload.KafkaAPI, workload.BaselineKafkaAPI},
	{"Go client", workload.Tapedeck, workload.Baseline},
}

func offered(f *bench.Figures) float64         { return f.Offered }
func wireBytes(f *bench.Figures) float64       { return f.WireBytes }
func nodeAllocations(f *bench.Figures) float64 { return f.NodeAllocations }
func nodeSteps(f *bench.Figures) float64       { return f.NodeSteps }
func nodeMicros(f *bench.Figures) float64      { return microsPerMessage(f.NodesCPU, f) }
func clientMicros(f *bench.Figures) float64    { return microsPerMessage(f.ClientCPU, f) }

// microsBeyondIdle is the nodes' CPU time per message, without what they would have used anyway.
func microsBeyondIdle(f *bench.Figures) float64 {
	return microsPerMessage(f.NodesCPU-f.IdleCores*f.Seconds, f)
}

func microsPerMessage(seconds float64, f *bench.Figures) float64 {
	if f.Messages == 0 {
		return 0
	}
	return 1e6 * seconds / f.Messages
}

// headline is a figure by which a workload is judged.
type headline struct {
	name   string
	metric metric
	places int
}

var (
	rateHeadline       = headline{"messages/s", rate, 0}
	offeredHeadline    = headline{"highest rate", offered, 0}
	coresHeadline      = headline{"node cores", nodeCores, 2}
	latencyHeadline    = headline{"end-to-end p99 ms", endToEndP99, 1}
	quartileHeadline   = headline{"end-to-end p75 ms", endToEndP75, 1}
	beyondIdleHeadline = headline{"node µs per message beyond idle", microsBeyondIdle, 0}
	wireHeadline       = headline{"wire bytes per message", wireBytes, 0}
)

func headlines(w *workload.Spec) []headline {
	switch {
	case w.Search:
		return []headline{offeredHeadline}
	case strings.HasPrefix(w.Name, "waiting-"): // too few messages for a p99
		return []headline{quartileHeadline, beyondIdleHeadline}
	case w.Kind == workload.Fleet && w.Rate > 0:
		return []headline{coresHeadline, latencyHeadline}
	case w.Kind == workload.Fleet, w.Kind == workload.Idle:
		return []headline{coresHeadline}
	case w.Codec != "" && w.Kind == workload.Consume:
		return []headline{rateHeadline, wireHeadline}
	}
	return []headline{rateHeadline}
}

// everydayTable has a row for each figure of each everyday workload that was measured, with each client.
func (o *outcome) everydayTable() table {
	t := table{{"workload", "client", "figure", "Tapedeck", "ratio to the last release", "ratio to Kafka",
		"node CPU µs per message", "node allocations per message"}}
	for _, w := range workload.All() {
		for _, c := range clients {
			if len(w.Everyday) == 0 || o.find(c.system, w.Name) == nil {
				continue
			}
			costs := []string{o.median(w.Name, c.system, nodeMicros, 1), o.median(w.Name, c.system, nodeAllocations, 2)}
			for _, h := range headlines(&w) {
				ours := o.values(w.Name, c.system, h.metric)
				t.add(w.Name, c.name, h.name, spread(ours, h.places),
					spread(divide(ours, o.values(w.Name, c.baseline, h.metric)), 2),
					spread(divide(ours, o.values(w.Name, workload.KafkaDefault, h.metric)), 2), costs[0], costs[1])
				costs = []string{"", ""}
			}
		}
	}
	return t
}

func (o *outcome) median(name, system string, m metric, places int) string {
	return figure(bench.Median(o.values(name, system, m)), places)
}

// costsTable has the medians of every system in the everyday workloads.
func (o *outcome) costsTable() table {
	t := table{{"workload", "system", "messages/s", "node cores", "end-to-end p99 ms",
		"node µs", "client µs", "node allocations", "steps", "wire bytes"}}
	columns := []headline{rateHeadline, coresHeadline, latencyHeadline, {metric: nodeMicros, places: 2},
		{metric: clientMicros, places: 2}, {metric: nodeAllocations, places: 2}, {metric: nodeSteps, places: 3}, wireHeadline}
	for _, w := range workload.All() {
		for _, system := range workload.Systems {
			if len(w.Everyday) == 0 || o.find(system, w.Name) == nil {
				continue
			}
			row := []string{w.Name, label(system)}
			for _, c := range columns {
				row = append(row, o.median(w.Name, system, c.metric, c.places))
			}
			t.add(row...)
		}
	}
	return t
}

// everydayTarget bounds the ratio of a system's figure to that of another system or workload.
type everydayTarget struct {
	workload, system string
	figure           headline
	atMost           bool
	factor           float64
	other            string // a system, or a workload on the same system
}

func everydayTargets() (targets []everydayTarget) {
	const atLeast, atMost = false, true
	add := func(name, system string, figure headline, bound bool, factor float64, other string) {
		targets = append(targets, everydayTarget{name, system, figure, bound, factor, other})
	}
	for _, codec := range []string{"lz4", "zstd"} {
		add("consume-"+codec, workload.KafkaAPI, rateHeadline, atLeast, 0.9, workload.KafkaDefault)
		add("consume-"+codec, workload.KafkaAPI, wireHeadline, atMost, 1.1, workload.KafkaDefault)
		add("publish-"+codec, workload.KafkaAPI, rateHeadline, atLeast, 1, workload.KafkaDefault)
	}
	add("fleet", workload.KafkaAPI, coresHeadline, atMost, 0.8, workload.BaselineKafkaAPI)
	add("fleet", workload.Tapedeck, coresHeadline, atMost, 0.7, workload.Baseline)
	for _, c := range clients {
		add("fleet-highest-rate", c.system, offeredHeadline, atLeast, 1.5, c.baseline)
	}
	add("idle-10000", workload.Tapedeck, coresHeadline, atMost, 0.2, workload.Baseline)
	add("waiting-10000", workload.Tapedeck, beyondIdleHeadline, atMost, 3, "waiting-200")
	add("fleet-idle", workload.KafkaAPI, coresHeadline, atMost, 1.05, workload.BaselineKafkaAPI)
	for _, c := range clients {
		add("fleet-x10", c.system, headline{name: "node CPU per message", metric: nodeMicros}, atMost, 2, "fleet")
	}
	for _, name := range []string{"one-partition", "eight-partitions", "100-bytes"} {
		add(name, workload.Tapedeck, rateHeadline, atLeast, 1, workload.KafkaAPI)
	}
	add("fleet", workload.Tapedeck, coresHeadline, atMost, 1.15, workload.KafkaAPI)
	add("fleet", workload.Tapedeck, latencyHeadline, atMost, 1.5, workload.KafkaAPI)
	add("idle-250", workload.Tapedeck, coresHeadline, atMost, 1, workload.KafkaAPI)
	for _, name := range []string{"waiting-1000", "waiting-10000"} {
		add(name, workload.Tapedeck, quartileHeadline, atMost, 3, "waiting-200")
	}
	for _, c := range clients {
		add("consume-segments", c.system, rateHeadline, atLeast, 0.75, workload.KafkaDefault)
		add("consume-segments-tls", c.system, rateHeadline, atLeast, 1, workload.KafkaDefault)
	}
	add("eight-partitions", workload.Tapedeck, rateHeadline, atLeast, 0.9, workload.KafkaDefault)
	add("shared-50", workload.KafkaAPI, rateHeadline, atLeast, 1.2, workload.KafkaDefault)
	return append(targets, defaultsTargets()...)
}

// everydayTargets compares the run with the targets for which it has both figures.
func (o *outcome) everydayTargets() table {
	t := table{{"workload", "system", "figure", "target", "measured", "result"}}
	for _, target := range everydayTargets() {
		m := target.figure.metric
		other, theirs := target.other, o.values(target.other, target.system, m)
		if slices.Contains(workload.Systems, other) {
			other, theirs = label(other), o.values(target.workload, other, m)
		}
		ratios := divide(o.values(target.workload, target.system, m), theirs)
		if len(ratios) == 0 {
			continue
		}
		bound, ok := "at least", bench.Median(ratios) >= target.factor
		if target.atMost {
			bound, ok = "at most", bench.Median(ratios) <= target.factor
		}
		t.add(target.workload, label(target.system), target.figure.name,
			fmt.Sprintf("%s %g × %s", bound, target.factor, other), spread(ratios, 2), verdict(true, ok))
	}
	o.addTailTargets(&t)
	return t
}

// tails lists the latencies of the fleet whose p99 is compared with the median of the same round.
var tails = []struct {
	name     string
	p99, p50 metric
}{{"publish", ackP99, ackP50}, {"end-to-end", endToEndP99, endToEndP50}}

// tailTable has the fleet's latencies with each client.
func (o *outcome) tailTable() table {
	t := table{{"latency in the fleet", "client", "median ms", "p99 ms", "p99 / median"}}
	for _, tail := range tails {
		for _, c := range clients {
			medians := o.values("fleet", c.system, tail.p50)
			p99s := o.values("fleet", c.system, tail.p99)
			t.add(tail.name, c.name, spread(medians, 1), spread(p99s, 1), spread(divide(p99s, medians), 2))
		}
	}
	return t
}

// addTailTargets compares the fleet's p99 latencies with the medians of the same round.
func (o *outcome) addTailTargets(t *table) {
	const name, factor = "fleet", 3
	for _, c := range clients {
		for _, tail := range tails {
			ratios := divide(o.values(name, c.system, tail.p99), o.values(name, c.system, tail.p50))
			if len(ratios) > 0 {
				t.add(name, label(c.system), tail.name+" p99", fmt.Sprintf("at most %d × the median in every round", factor),
					spread(ratios, 2), verdict(true, slices.Max(ratios) <= factor))
			}
		}
	}
}
