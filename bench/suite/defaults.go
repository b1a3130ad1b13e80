package main

import (
	"github.com/tapedeck/tapedeck/bench/internal/workload"
)

// defaultsTable has a row for each workload with default options, with the ratios of its rate to the other systems'.
func (o *outcome) defaultsTable() table {
	t := table{{"workload", "per second", "median ms", "node CPU µs each", "last release", "Kafka", "NATS"}}
	for _, w := range workload.All() {
		if w.Interface == "" || o.find(workload.Tapedeck, w.Name) == nil {
			continue
		}
		// A workload has only one configuration of each peer: publishing is compared at equal durability.
		ratioTo := func(systems ...string) string {
			var ratios []float64
			for _, system := range systems {
				ratios = append(ratios, o.ratios(w.Name, system, rate)...)
			}
			return spread(ratios, 2)
		}
		t.add(w.Name, spread(o.values(w.Name, workload.Tapedeck, rate), 0), o.median(w.Name, workload.Tapedeck, ackP50, 1),
			o.median(w.Name, workload.Tapedeck, nodeMicros, 1), ratioTo(workload.Baseline),
			ratioTo(workload.KafkaFsync, workload.KafkaDefault), ratioTo(workload.NATSAlways, workload.NATSDefault))
	}
	return t
}

// defaultsTargets are the targets of the workloads with default options.
func defaultsTargets() (targets []everydayTarget) {
	atLeast := func(name string, factor float64, others ...string) {
		for _, other := range others {
			targets = append(targets, everydayTarget{name, workload.Tapedeck, rateHeadline, false, factor, other})
		}
	}
	median := headline{name: "median latency", metric: ackP50}
	targets = append(targets, everydayTarget{"go-publish-8", workload.Tapedeck, median, true, 2, "go-publish-1"})
	atLeast("go-publish-64", 2, workload.Baseline, workload.KafkaFsync, workload.NATSAlways)
	atLeast("json-publish-100", 0.5, "go-async")
	atLeast("json-publish-1", 2, workload.Baseline)
	atLeast("ts-publish", 3, workload.Baseline)
	atLeast("ts-publish", 1, workload.KafkaFsync, workload.NATSAlways)
	atLeast("ts-consume", 3, workload.Baseline)
	atLeast("ts-consume", 1, workload.KafkaDefault, workload.NATSDefault)
	for _, name := range []string{"go-run-ordered", "go-run-shared", "go-run-key-ordered"} {
		atLeast(name, 0.8, workload.Tuned)
	}
	atLeast("json-pull", 2, workload.Baseline)
	atLeast("push", 0.7, "plain-http")
	atLeast("dead-letters", 0.5, "redrive")
	return targets
}
