package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"runtime/pprof"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/bench/internal/workload"
)

func profileFile(prefix, process string) string { return prefix + "-" + process + ".pprof" }

// profile records CPU profiles of the nodes and the client if the request asks for them.
func (b *tapedeck) profile(ctx context.Context, req *workload.Request) (wait func() error) {
	if req.Profile == "" {
		return func() error { return nil }
	}
	var own bytes.Buffer
	err := pprof.StartCPUProfile(&own)
	done := make(chan error, 1)
	go func() {
		done <- workload.Parallel(nodeCount, func(i int) error {
			seconds := max(1, int((req.Warmup + req.Duration).Seconds()))
			url := fmt.Sprintf("http://%s/debug/pprof/profile?seconds=%d", b.pprof[i], seconds)
			body, err := download(ctx, url)
			if err != nil {
				return err
			}
			return os.WriteFile(profileFile(req.Profile, b.cluster.Nodes[i].ID), body, 0o666)
		})
	}()
	return func() error {
		pprof.StopCPUProfile()
		return errors.Join(err, <-done, os.WriteFile(profileFile(req.Profile, "client"), own.Bytes(), 0o666))
	}
}

// allocations sums the nodes' heap allocations.
func (b *tapedeck) allocations(ctx context.Context) (sum float64, _ error) {
	for _, address := range b.pprof {
		body, err := download(ctx, "http://"+address+"/debug/pprof/heap?debug=1")
		if err != nil {
			return 0, err
		}
		_, rest, _ := strings.Cut(string(body), "\n# Mallocs = ")
		var n float64
		if _, err := fmt.Sscan(rest, &n); err != nil {
			return 0, fmt.Errorf("the heap profile of %s has no allocation count: %w", address, err)
		}
		sum += n
	}
	return sum, nil
}

func download(ctx context.Context, url string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", url, resp.Status)
	}
	return body, errors.Join(err, resp.Body.Close())
}

// holdsShard matches the functions that run only while a goroutine holds the shard.
// The loop is in package live in the releases.
var holdsShard = regexp.MustCompile(`(?m)((live|engine)\.\(\*loop\)\.(turn|takeUp|flush)|core\.\(\*Shard\)\.Step)( |$)`)

// shardCPU is the sampled CPU time of one node, in seconds.
type shardCPU struct {
	Holding float64 `json:"holding"`
	Total   float64 `json:"total"`
}

func readShardCPU(ctx context.Context, prefix string) ([]shardCPU, error) {
	nodes := make([]shardCPU, nodeCount)
	for i := range nodes {
		file := profileFile(prefix, fmt.Sprint("n", i+1))
		out, err := exec.CommandContext(ctx, "go", "tool", "pprof", "-traces", "-symbolize=none", "-unit=ms", file).Output()
		if err != nil {
			return nil, fmt.Errorf("go tool pprof %s: %w", file, err)
		}
		if nodes[i] = parseTraces(string(out)); nodes[i].Holding == 0 {
			return nil, fmt.Errorf("%s: no sample matches %s", file, holdsShard)
		}
	}
	return nodes, nil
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
	}
	return cpu
}
