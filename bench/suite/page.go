package main

import (
	"bytes"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
	"text/template"

	"github.com/tapedeck/tapedeck/bench"
	"github.com/tapedeck/tapedeck/bench/internal/workload"
)

// notes have the figures of other benchmarks. They do not come from this run.
//
//go:embed notes.md
var notes string

//go:embed page.tmpl
var pageTemplate string

//go:embed report.tmpl
var reportTemplate string

// pageWorkloads are the rows of the manual's table. The report has all workloads.
var pageWorkloads = []string{
	"one-at-a-time", "256-in-flight", "one-partition", "eight-partitions", "100-bytes",
	"consume-memory", "consume-segments", "shared-50",
}

// pageEverydayWorkloads are the everyday workloads that the manual shows.
var pageEverydayWorkloads = []string{
	"fleet", "fleet-idle", "fleet-highest-rate", "publish-lz4", "consume-lz4", "eight-partitions", "consume-segments",
	"publish-lz4-tls", "consume-lz4-tls", "eight-partitions-tls", "consume-segments-tls",
}

// profiledFleet is the workload that measures the time in the event loop.
const profiledFleet = "shard-fleet"

// onPage reports whether a run for the manual's page includes a workload.
func onPage(w *workload.Spec) bool {
	inTable := slices.Contains(pageWorkloads, w.Name) || len(w.Everyday) > 0 || w.Interface != ""
	return inTable || w.Kind == workload.EndToEnd || w.Kind == workload.Idle || w.Name == profiledFleet
}

// writeManualPage writes the manual's performance page to file, and its plot beside it.
func (o *outcome) writeManualPage(file string) error {
	plot := strings.TrimSuffix(file, filepath.Ext(file)) + "-latency.svg"
	disk := func(name string) string {
		if x := o.find(workload.Physical, name); x != nil {
			return percentiles(x.Median.Ack)
		}
		return ""
	}
	var idle []string
	if x := o.find(workload.Tapedeck, "idle"); x != nil {
		idle = x.Notes
	}
	err := render(file, pageTemplate+"\n"+notes, map[string]any{
		"Run": o, "Plot": filepath.Base(plot),
		"SmallSync": disk("disk-4KiB-sync"), "LargeSync": disk("disk-1MiB-sync"), "Peers": o.peersTable(), "Idle": idle,
		"Everyday": o.pageEverydayTable(), "EventLoop": o.fleetEventLoop(),
		"FleetSeconds": o.median("fleet", workload.Tapedeck, func(f *bench.Figures) float64 { return f.Seconds }, 0),
	})
	return errors.Join(err, os.WriteFile(plot, []byte(o.plot()), 0o666))
}

// pageEverydayTable is the part of everydayTable that compares the main figures with Kafka's.
func (o *outcome) pageEverydayTable() (t table) {
	for i, row := range o.everydayTable() {
		name, client, figure, ours, ratioToKafka := row[0], row[1], row[2], row[3], row[5]
		isShown := slices.Contains(pageEverydayWorkloads, name) && figure != wireHeadline.name
		if isHeader := i == 0; isHeader || isShown {
			t.add(name, client, figure, ours, ratioToKafka)
		}
	}
	return t
}

// eventLoop describes the part of a node's work that runs on one core.
type eventLoop struct {
	Percent            float64 // of the nodes' CPU time
	StepMicros         float64 // per message, in all nodes
	BaselineStepMicros float64
}

// fleetEventLoop returns nil if the fleet was not profiled.
func (o *outcome) fleetEventLoop() *eventLoop {
	percent, _ := o.shardShare(profiledFleet, workload.Tapedeck)
	if percent == 0 {
		return nil
	}
	return &eventLoop{
		Percent:            percent,
		StepMicros:         o.stepMicros(profiledFleet, workload.Tapedeck),
		BaselineStepMicros: o.stepMicros(profiledFleet, workload.Baseline),
	}
}

// writeReport writes all results to file.
func (o *outcome) writeReport(file string) error {
	return render(file, reportTemplate, map[string]any{
		"Run": o, "Baseline": label(workload.Baseline),
		"Targets": o.targets(), "Results": o.resultsTable(), "Remarks": o.remarks(),
		"Comparison": o.comparison(), "Regressions": o.regressions(), "Shard": o.shardTable(), "Limits": o.limitsTable(),
		"Everyday": o.everydayTable(), "Costs": o.costsTable(), "EverydayTargets": o.everydayTargets(),
		"Defaults": o.defaultsTable(), "Tails": o.tailTable(), "IdlePercent": 100 * o.IdleCPU / max(o.IdleSeconds, 1),
	})
}

func render(file, text string, values map[string]any) error {
	var page bytes.Buffer
	layout := template.Must(template.New("page").Option("missingkey=error").Parse(text))
	if err := layout.Execute(&page, values); err != nil {
		return err
	}
	return os.WriteFile(file, page.Bytes(), 0o666)
}

// table is a header followed by rows.
type table [][]string

func (t *table) add(cells ...string) { *t = append(*t, cells) }

// String formats the table as Markdown.
func (t table) String() string {
	var lines []string
	for _, row := range t {
		lines = append(lines, "| "+strings.Join(row, " | ")+" |")
	}
	lines[0] += "\n|" + strings.Repeat(" --- |", len(t[0]))
	return strings.Join(lines, "\n")
}

// plain formats the table for a terminal, unless it has no rows.
func (t table) plain() string {
	if len(t) == 1 {
		return ""
	}
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 8, 2, ' ', 0)
	for _, row := range t {
		_, _ = fmt.Fprintln(w, strings.Join(row, "\t"))
	}
	_ = w.Flush() // a Builder never fails
	return "\n" + b.String()
}

func (o *outcome) resultsTable() table {
	t := table{{"workload", "rounds", "messages/s", "ack p50 / p99 ms", "end to end p50 / p99 ms",
		"messages per core-second", "bytes written per acked byte"}}
	for _, x := range o.Results {
		if m := &x.Median; x.Kind != workload.Idle {
			t.add(x.Name, fmt.Sprint(len(x.Rounds)), spread(o.values(x.Name, workload.Tapedeck, rate), 0),
				percentiles(m.Ack), percentiles(m.EndToEnd), figure(m.PerCoreSecond, 0), figure(m.WrittenPerAcked, 1))
		}
	}
	return t
}

// peersTable gives Tapedeck's figures, and the ratios of its rate to the other systems'.
func (o *outcome) peersTable() table {
	peers := []string{workload.KafkaDefault, workload.KafkaFsync, workload.NATSDefault, workload.Physical}
	t := table{{"workload", "messages/s", "CPU µs per message", "allocations per message, nodes + client"}}
	for _, peer := range peers {
		t[0] = append(t[0], label(peer))
	}
	for _, name := range pageWorkloads {
		for i, system := range []string{workload.Tapedeck, workload.BatchAPI} {
			x := o.find(system, name)
			if x == nil {
				continue
			}
			row := []string{name + []string{"", ", batch API"}[i], spread(o.values(name, system, rate), 0), "",
				fmt.Sprintf("%.2f + %.2f", x.Median.NodeAllocations, x.Median.ClientAllocations)}
			if x.Median.PerCoreSecond > 0 {
				row[2] = figure(1e6/x.Median.PerCoreSecond, 1)
			}
			for _, peer := range peers {
				row = append(row, spread(divide(o.values(name, system, rate), o.values(name, peer, rate)), 2))
			}
			t.add(row...)
		}
	}
	return t
}

// remarks are the results that do not fit in a table.
func (o *outcome) remarks() (remarks []string) {
	for _, w := range workload.All() {
		for _, system := range workload.Systems {
			x := o.find(system, w.Name)
			if x == nil || len(x.Notes) == 0 {
				continue
			}
			remark := fmt.Sprintf("%s, %s: %s", w.Name, label(system), strings.Join(x.Notes, "; "))
			if w.Kind == workload.Failover {
				remark += fmt.Sprintf("; publishing paused for %s ms", spread(o.values(w.Name, system, pause), 0))
			}
			remarks = append(remarks, remark)
		}
	}
	return remarks
}

func (o *outcome) comparison() table {
	t := table{{"workload", "compared with", "its messages/s", "its ack p50 / p99 ms", "messages/s", "ack p50", "ack p99",
		"end to end p50", "end to end p99", "messages per core-second"}}
	for _, x := range o.Results {
		for _, other := range workload.Systems[1:] {
			theirs := o.find(other, x.Name)
			if theirs == nil || x.Kind == workload.Idle {
				continue
			}
			row := []string{x.Name, label(other), figure(theirs.Median.PerSecond, 0), percentiles(theirs.Median.Ack)}
			for _, m := range []metric{rate, ackP50, ackP99, endToEndP50, endToEndP99, efficiency} {
				row = append(row, spread(o.ratios(x.Name, other, m), 2))
			}
			t.add(row...)
		}
	}
	return t
}

func percentiles(l *bench.Latency) string {
	if l == nil {
		return ""
	}
	return fmt.Sprintf("%.2f / %.2f", l.P50, l.P99)
}

func figure(v float64, places int) string {
	if v == 0 {
		return ""
	}
	return fmt.Sprintf("%.*f", places, v)
}
