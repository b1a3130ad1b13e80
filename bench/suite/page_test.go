package main

import (
	"encoding/xml"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/bench"
	"github.com/tapedeck/tapedeck/bench/internal/workload"
)

func sampleOutcome() *outcome {
	o := &outcome{Report: bench.NewReport(), BaselineBinary: "tapedeck-v3", Failures: []string{"filter: timeout"},
		Commit: "abc1234", Shard: map[string][]shardCPU{
			"shard-8/tapedeck": {{1, 10, 0}, {9, 30, 0}}, "shard-fleet/tapedeck": {{2, 5, 0.5}},
		}}
	o.add(workload.Tapedeck, &bench.Result{Name: "shard-fleet", Rounds: []bench.Figures{{Seconds: 2, Messages: 1000}}})
	add := func(name, system string, p99 float64, rates ...float64) {
		for _, rate := range rates {
			latency := &bench.Latency{P99: p99}
			result := &bench.Result{Name: name, Rounds: []bench.Figures{{PerSecond: rate, Ack: latency, EndToEnd: latency}}}
			result.Summarize()
			o.add(system, result)
		}
	}
	for _, name := range []string{"one-partition", "eight-partitions"} {
		add(name, workload.Tapedeck, 1, 90, 100, 110)
		add(name, workload.KafkaDefault, 1, 200, 200, 200)
	}
	add("one-partition", workload.KafkaFsync, 1, 30, 50, 100)
	add("one-partition", workload.Physical, 1, 100, 100, 100)
	add("one-partition", workload.Baseline, 1, 100, 125, 125)
	add("eight-partitions", workload.Physical, 1, 300)
	add("eight-partitions", workload.Baseline, 1, 125, 125, 105)
	add("go-publish-64", workload.Tapedeck, 1, 300)
	add("go-publish-64", workload.NATSAlways, 1, 100)
	add("end-to-end-1000", workload.Tapedeck, 5, 1000)
	add("end-to-end-5000", workload.Tapedeck, 50, 5000)
	add("end-to-end-10000", workload.Tapedeck, 5, 8000)
	add("end-to-end-20000", workload.Tapedeck, 5, 20_000)
	for system, nodesCPU := range map[string]float64{
		workload.KafkaAPI: 1, workload.BaselineKafkaAPI: 4, workload.KafkaDefault: 2,
	} {
		result := &bench.Result{Name: "fleet", Rounds: []bench.Figures{
			{Seconds: 2, Messages: 1000, NodesCPU: nodesCPU, NodeAllocations: 300, Ack: &bench.Latency{P50: 4, P99: 10}},
		}}
		o.add(system, result)
	}
	o.add(workload.KafkaAPI, &bench.Result{Name: "fleet-x10", Rounds: []bench.Figures{
		{Seconds: 2, Messages: 1000, NodesCPU: 3},
	}})
	return o
}

func TestPageFromSavedResults(t *testing.T) {
	dir := t.TempDir()
	o := &options{out: dir, again: true, write: filepath.Join(dir, "page.md")}
	if err := sampleOutcome().save(o.file()); err != nil {
		t.Fatal(err)
	}
	if err := (&outcome{Report: bench.NewReport()}).save(o.file()); err != nil { // must not replace the results
		t.Fatal(err)
	}
	if err := run(o); err != nil {
		t.Fatal(err)
	}
	wantText(t, o.write,
		"- filter: timeout",
		", at commit abc1234; do not edit it.",
		"takes 40% of the nodes' CPU time.",
		"take 500 µs per message.",
		"| fleet | franz-go | node cores | 0.50 | 0.50 |\n",
		"| one-partition | 100 (90–110) |  | 0.00 + 0.00 | 0.50 (0.45–0.55) | 2.00 (1.10–3.00) | - | 1.00 (0.90–1.10) |",
	)
	wantText(t, filepath.Join(dir, "full.md"),
		"- filter: timeout",
		"| fleet | franz-go | node cores | 0.50 | 0.25 | 0.50 | 1000.0 | 300.00 |",
		"| go-publish-64 | 300 |  |  | - | - | 3.00 |",
		"| go-publish-64 | Tapedeck | messages/s | at least 2 × NATS fsync | 3.00 | met |",
		"| publish | franz-go | 4.0 | 10.0 | 2.50 |",
		"| Tapedeck | 1000 | 5000 | 1000 |", // not 20000, because 5000 exceeds the limit
		"| one-partition | 0.9 × physical | 1.00 (0.90–1.10) | met |",
		"| 256-in-flight | 0.9 × physical | - | not enough data |",
		"| eight-partitions | 1.0 × Kafka default | 0.50 (0.45–0.55) | **missed** |",
		"| fleet | Kafka API | node cores | at most 0.8 × baseline's Kafka API | 0.25 | met |",
		"| fleet-x10 | Kafka API | node CPU per message | at most 2 × fleet | 3.00 | **missed** |",
		"| 25.0% (10–30) | **missed** |",
		"| no worse than baseline | 1 of 2 figures regressed, and 1 more were worse within the noise | **missed** |",
		"| one-partition | messages/s | 0.88 (0.80–0.90) | **missed** |", // although the ranges overlap
	)
	svg, err := os.ReadFile(filepath.Join(dir, "page-latency.svg"))
	if err != nil {
		t.Fatal(err)
	}
	var plot struct {
		Points []struct{} `xml:"g>circle"`
	}
	if err := xml.Unmarshal(svg, &plot); err != nil || len(plot.Points) != 8 {
		t.Errorf("the plot has %d points, want 4 in each panel: %v", len(plot.Points), err)
	}
}

func wantText(t *testing.T, file string, texts ...string) {
	t.Helper()
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range texts {
		if !strings.Contains(string(content), text) {
			t.Errorf("%s lacks %q", file, text)
		}
	}
}

// The manual's page must have the text and the rows that the next run would write.
func TestManualMatchesTemplate(t *testing.T) {
	empty := &outcome{}
	want := []string{notes, empty.pageEverydayTable().String(), empty.peersTable().String()}
	for _, name := range slices.Concat(pageWorkloads, pageEverydayWorkloads) {
		want = append(want, "\n| "+name+" | ")
		if !slices.ContainsFunc(workload.All(), func(w workload.Spec) bool { return w.Name == name }) {
			t.Errorf("there is no workload %q", name)
		}
	}
	for line := range strings.Lines(pageTemplate) {
		if !strings.Contains(line, "{{") && !strings.HasPrefix(line, "These steps failed.") {
			want = append(want, line)
		}
	}
	wantText(t, "../../docs/reference/performance.md", want...)
}

func TestShardSamplesCountOnce(t *testing.T) {
	got := parseTraces(`Duration: 1s, Total samples = 2000ms (200%)
-----------+------
     500ms   core.(*Shard).Step
             engine.(*loop).takeUp
-----------+------
     250ms   engine.(*loop).flush (inline)
-----------+------
    1250ms   engine.(*loop).await
             engine.(*loop).run
-----------+------
`)
	if want := (shardCPU{Holding: 0.75, Total: 2}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
