//go:build integration

package main

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

var baselineBinary = flag.String("baseline", "", "another broker binary for BenchmarkLargeNode to measure")

// BenchmarkLargeNode measures one node with 50,000 empty partitions: its idle cost, and a start after a clean stop.
func BenchmarkLargeNode(b *testing.B) {
	b.Run("tapedeck", func(b *testing.B) { measureLargeNode(b, "../../bin/tapedeck") })
	if *baselineBinary != "" {
		b.Run("baseline", func(b *testing.B) { measureLargeNode(b, *baselineBinary) })
	}
}

func measureLargeNode(b *testing.B, binary string) {
	const topics, partitions, idleTime = 5, 10_000, 20 * time.Second
	ctx := b.Context()
	must := func(err error) {
		b.Helper()
		if err != nil {
			b.Fatal(err)
		}
	}
	c, err := harness.New(binary, b.TempDir(), rand.Uint64()).NewCluster(1)
	must(err)
	b.Cleanup(c.Stop)
	must(c.Start(ctx))
	n := c.Nodes[0]
	cpu := func() float64 {
		seconds, err := cpuSeconds(n.Process().Cmd.Process.Pid)
		must(err)
		return seconds
	}
	awaitLeaders := func() {
		for deadline := time.Now().Add(2 * time.Minute); ; harness.Sleep(ctx, time.Second) {
			leaders, err := counter(ctx, n, `tapedeck_leaders{kind="partition",node="n1"}`)
			if leaders == topics*partitions {
				return
			}
			if time.Now().After(deadline) {
				b.Fatalf("%.0f partitions have a leader: %v", leaders, err)
			}
		}
	}

	for i := range topics {
		must(c.CLI().RunAll(ctx, fmt.Sprintf("topic create t%d --partitions %d --replicas 1 --timeout 5m", i, partitions)))
	}
	awaitLeaders()
	harness.Sleep(ctx, idleTime/2)
	before := cpu()
	harness.Sleep(ctx, idleTime)
	b.ReportMetric(100*(cpu()-before)/idleTime.Seconds(), "idle-%core")
	b.ReportMetric(float64(n.Process().Memory("VmRSS")>>20), "idle-MiB")

	began := time.Now()
	must(n.Stop())
	b.ReportMetric(time.Since(began).Seconds(), "stop-s")
	began = time.Now()
	must(n.Start(ctx))
	b.ReportMetric(time.Since(began).Seconds(), "ready-s")
	b.ReportMetric(cpu(), "ready-cpu-s")
	awaitLeaders()
	b.ReportMetric(time.Since(began).Seconds(), "leaders-s")
	b.ReportMetric(cpu(), "leaders-cpu-s")
	b.ReportMetric(float64(n.Process().Memory("VmHWM")>>20), "start-peak-MiB")
}

// cpuSeconds returns the user and system time of a process.
func cpuSeconds(pid int) (float64, error) {
	const ticksPerSecond, userField = 100, 11 // counted from the field after the program's name
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(stat), ") ")
	var ticks float64
	for _, field := range strings.Fields(rest)[userField : userField+2] {
		value, err := strconv.ParseFloat(field, 64)
		if err != nil {
			return 0, err
		}
		ticks += value
	}
	return ticks / ticksPerSecond, nil
}
