package main

import (
	"cmp"
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/bench"
	"github.com/tapedeck/tapedeck/bench/internal/workload"
)

// outcome is the saved form of a run. It holds everything that the report needs.
type outcome struct {
	*bench.Report
	BatchAPI         *bench.Report `json:"batch_api,omitempty"`
	WithoutIDs       *bench.Report `json:"without_ids,omitempty"`
	Tuned            *bench.Report `json:"tuned,omitempty"`
	KafkaAPI         *bench.Report `json:"kafka_api,omitempty"`
	Baseline         *bench.Report `json:"baseline,omitempty"`
	BaselineKafkaAPI *bench.Report `json:"baseline_kafka_api,omitempty"`
	Secured          *bench.Report `json:"secured,omitempty"`
	Physical         *bench.Report `json:"physical,omitempty"`
	NATSAlways       *bench.Report `json:"nats_always,omitempty"`
	NATSDefault      *bench.Report `json:"nats_default,omitempty"`
	KafkaFsync       *bench.Report `json:"kafka_fsync,omitempty"`
	KafkaDefault     *bench.Report `json:"kafka_default,omitempty"`

	Commit         string                `json:"commit,omitempty"`
	Rounds         int                   `json:"rounds"`
	Warmup         time.Duration         `json:"warmup_ns"`
	Duration       time.Duration         `json:"duration_ns"`
	BaselineBinary string                `json:"baseline_binary"`
	BaselineClient bool                  `json:"baseline_has_own_client"`
	KafkaNote      string                `json:"kafka_note,omitempty"`
	KafkaTLSNote   string                `json:"kafka_tls_note,omitempty"`
	Shard          map[string][]shardCPU `json:"shard,omitempty"`   // by "workload/system"
	IdleCPU        float64               `json:"idle_core_seconds"` // used by systems that were not being measured
	IdleSeconds    float64               `json:"idle_seconds"`
	Failures       []string              `json:"failures,omitempty"`
}

// buildCommit returns the commit from which the suite was built, or "" if the build does not record it.
func buildCommit() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if s.Key == "vcs.revision" {
				return fmt.Sprintf("%.7s", s.Value)
			}
		}
	}
	return ""
}

func (o *outcome) report(system string) **bench.Report {
	return map[string]**bench.Report{
		workload.Tapedeck: &o.Report, workload.Baseline: &o.Baseline, workload.Physical: &o.Physical,
		workload.Secured: &o.Secured, workload.NATSAlways: &o.NATSAlways, workload.NATSDefault: &o.NATSDefault,
		workload.KafkaFsync: &o.KafkaFsync, workload.KafkaDefault: &o.KafkaDefault, workload.BatchAPI: &o.BatchAPI,
		workload.KafkaAPI: &o.KafkaAPI, workload.BaselineKafkaAPI: &o.BaselineKafkaAPI,
		workload.WithoutIDs: &o.WithoutIDs, workload.Tuned: &o.Tuned,
	}[system]
}

func label(system string) string {
	return map[string]string{
		workload.Tapedeck: "Tapedeck", workload.Baseline: "baseline", workload.Physical: "physical",
		workload.Secured: "secured", workload.NATSAlways: "NATS fsync", workload.NATSDefault: "NATS default",
		workload.KafkaFsync: "Kafka fsync", workload.KafkaDefault: "Kafka default", workload.BatchAPI: "batch API",
		workload.KafkaAPI: "Kafka API", workload.BaselineKafkaAPI: "baseline's Kafka API",
		workload.WithoutIDs: "without IDs", workload.Tuned: "tuned",
	}[system]
}

// find returns a system's result for a workload, or nil.
func (o *outcome) find(system, name string) *bench.Result {
	if report := *o.report(system); report != nil {
		return report.Find(name)
	}
	return nil
}

func (o *outcome) add(system string, result *bench.Result) {
	report := o.report(system)
	if *report == nil {
		*report = bench.NewReport()
	}
	if earlier := (*report).Find(result.Name); earlier != nil {
		earlier.Join(result)
	} else {
		(*report).Results = append((*report).Results, result)
	}
}

func (o *outcome) save(file string) error {
	measured := func(w workload.Spec) bool {
		return slices.ContainsFunc(workload.Systems, func(system string) bool { return o.find(system, w.Name) != nil })
	}
	if !slices.ContainsFunc(workload.All(), measured) {
		return nil // keep the previous run's results
	}
	for _, x := range o.Results {
		x.RatioPhysical = bench.Median(o.ratios(x.Name, workload.Physical, rate))
		x.RatioNATSAlways = bench.Median(o.ratios(x.Name, workload.NATSAlways, rate))
	}
	if err := bench.WriteJSON(file+".tmp", o); err != nil {
		return err
	}
	return os.Rename(file+".tmp", file)
}

// metric reads one figure of a round. It returns 0 if the round lacks that figure.
type metric func(*bench.Figures) float64

func rate(f *bench.Figures) float64        { return f.PerSecond }
func efficiency(f *bench.Figures) float64  { return f.PerCoreSecond }
func pause(f *bench.Figures) float64       { return f.Gap }
func ackP50(f *bench.Figures) float64      { return cmp.Or(f.Ack, &bench.Latency{}).P50 }
func ackP99(f *bench.Figures) float64      { return cmp.Or(f.Ack, &bench.Latency{}).P99 }
func endToEndP50(f *bench.Figures) float64 { return cmp.Or(f.EndToEnd, &bench.Latency{}).P50 }
func endToEndP75(f *bench.Figures) float64 { return cmp.Or(f.EndToEnd, &bench.Latency{}).P75 }
func endToEndP99(f *bench.Figures) float64 { return cmp.Or(f.EndToEnd, &bench.Latency{}).P99 }

func nodeCores(f *bench.Figures) float64 {
	if f.Seconds == 0 { // a search that found no rate
		return 0
	}
	return f.NodesCPU / f.Seconds
}

// values returns a metric for each round.
func (o *outcome) values(name, system string, m metric) (values []float64) {
	if x := o.find(system, name); x != nil {
		for i := range x.Rounds {
			values = append(values, m(&x.Rounds[i]))
		}
	}
	return values
}

// ratios divides Tapedeck's figure by the other system's, round by round.
func (o *outcome) ratios(name, other string, m metric) []float64 {
	return divide(o.values(name, workload.Tapedeck, m), o.values(name, other, m))
}

func divide(ours, theirs []float64) (ratios []float64) {
	for i := range min(len(ours), len(theirs)) {
		if theirs[i] > 0 {
			ratios = append(ratios, ours[i]/theirs[i])
		}
	}
	return ratios
}

// spread formats the median of the values and their range.
func spread(values []float64, places int) string {
	if len(values) == 0 {
		return "-"
	}
	median := fmt.Sprintf("%.*f", places, bench.Median(values))
	if len(values) == 1 {
		return median
	}
	return fmt.Sprintf("%s (%.*f–%.*f)", median, places, slices.Min(values), places, slices.Max(values))
}
