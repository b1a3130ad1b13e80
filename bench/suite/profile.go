package main

import (
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/bench/internal/workload"
)

// holdsShard matches the functions that run only while a goroutine holds the shard.
var holdsShard = regexp.MustCompile(`(?m)(engine\.\(\*loop\)\.(turn|takeUp|flush)|core\.\(\*Shard\)\.Step)( |$)`)

// inStep matches the core's step with the execution of its effects.
var inStep = regexp.MustCompile(`(?m)node\.\(\*Host\)\.Step( |$)`)

// shardCPU is the sampled CPU time of one node, in seconds.
type shardCPU struct {
	Holding float64 `json:"holding"`
	Total   float64 `json:"total"`
	Step    float64 `json:"step,omitempty"` // part of Holding
}

func readShardCPU(ctx context.Context, prefix string) ([]shardCPU, error) {
	cpu := make([]shardCPU, nodeCount)
	for i := range cpu {
		file := workload.ProfileFile(prefix, fmt.Sprint("n", i+1))
		out, err := exec.CommandContext(ctx, "go", "tool", "pprof", "-traces", "-symbolize=none", "-unit=ms", file).Output()
		if err != nil {
			return nil, fmt.Errorf("go tool pprof %s: %w", file, err)
		}
		if cpu[i] = parseTraces(string(out)); cpu[i].Holding == 0 {
			return nil, fmt.Errorf("%s: no sample matches %s", file, holdsShard)
		}
	}
	return cpu, nil
}

var traceValue = regexp.MustCompile(`(?m)^ *([0-9.]+ms) `)

// parseTraces sums the stacks printed by pprof -traces.
func parseTraces(text string) (cpu shardCPU) {
	for _, stack := range strings.Split(text, "-----------+")[1:] {
		value, err := time.ParseDuration(strings.TrimSpace(traceValue.FindString(stack)))
		if err != nil {
			continue // the text ends with a separator
		}
		cpu.Total += value.Seconds()
		if holdsShard.MatchString(stack) {
			cpu.Holding += value.Seconds()
		}
		if inStep.MatchString(stack) {
			cpu.Step += value.Seconds()
		}
	}
	return cpu
}
