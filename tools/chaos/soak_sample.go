package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

// closeTime lets the nodes notice that the last connections have ended.
const closeTime = time.Second

// sample is the state of one node between two intervals.
type sample struct {
	clients     float64 // that have run so far
	heapBytes   float64 // after a collection, without the cache
	cacheBytes  float64 // of recent messages and raft entries, which fills slowly up to its budget
	goroutines  float64
	descriptors float64
	cpuSeconds  float64
}

func (s *soak) takeSamples(ctx context.Context, interval int) error {
	harness.Sleep(ctx, closeTime)
	var parts []string
	for _, n := range s.cluster.Nodes {
		got, err := s.sample(ctx, n, interval)
		if err != nil {
			return fmt.Errorf("sample %s: %w", n.ID, err)
		}
		s.samples[n.ID] = append(s.samples[n.ID], got)
		parts = append(parts, fmt.Sprintf("%s: heap %s, cache %s, %.0f goroutines, %.0f descriptors, %.0f s of CPU", n.ID,
			harness.Size(int64(got.heapBytes)), harness.Size(int64(got.cacheBytes)), got.goroutines, got.descriptors,
			got.cpuSeconds))
	}
	s.stage.Say("%s", strings.Join(parts, "\n          "))
	return nil
}

func (s *soak) sample(ctx context.Context, n *harness.Node, interval int) (sample, error) {
	// The first profile's collection empties the pools.
	profile, err := getHeapProfile(ctx, n, "gc=1")
	if err != nil {
		return sample{}, err
	}
	file := filepath.Join(s.stage.Dir, fmt.Sprintf("%s-%02d.heap", n.ID, interval))
	if err := os.WriteFile(file, profile, 0o600); err != nil {
		return sample{}, err
	}
	// The text form has the heap's size right after the collection. A metric would include the garbage of a profile.
	text, err := getHeapProfile(ctx, n, "gc=1&debug=1")
	if err != nil {
		return sample{}, err
	}
	heapBytes, err := valueOf(string(text), "# HeapAlloc")
	if err != nil {
		return sample{}, err
	}
	metrics, err := s.monitor.Metrics(ctx, n.Address)
	if err != nil {
		return sample{}, err
	}
	read := func(name string) float64 {
		value, failure := valueOf(metrics, name)
		err = errors.Join(err, failure)
		return value
	}
	clients, _ := s.load.Counts()
	got := sample{
		clients:     float64(clients),
		cacheBytes:  read("tapedeck_recent_bytes"),
		goroutines:  read("go_goroutines"),
		descriptors: read("process_open_fds"),
		cpuSeconds:  read("process_cpu_seconds_total"),
	}
	got.heapBytes = heapBytes - got.cacheBytes
	return got, err
}

func getHeapProfile(ctx context.Context, n *harness.Node, query string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	url := "http://" + n.ProfileAddress() + "/debug/pprof/heap?" + query
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("get the heap profile: %s", resp.Status)
	}
	return io.ReadAll(resp.Body)
}

// valueOf returns the first series of a metric in Prometheus' text format.
func valueOf(metrics, name string) (float64, error) {
	for line := range strings.Lines(metrics) {
		if strings.HasPrefix(line, name+" ") || strings.HasPrefix(line, name+"{") {
			fields := strings.Fields(line)
			return strconv.ParseFloat(fields[len(fields)-1], 64)
		}
	}
	return 0, fmt.Errorf("the node has no metric %s", name)
}
