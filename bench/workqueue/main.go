// Command workqueue measures the broker's cost of draining a shared subscription with
// one worker and with many. Each run starts a new three-node "tapedeck dev" process and
// reads its CPU time and peak resident memory from /proc, so it requires Linux.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/bench"
	"github.com/tapedeck/tapedeck/client"
)

var (
	binary     = flag.String("binary", "bin/tapedeck", "broker binary")
	listen     = flag.String("listen", "127.0.0.1:27410", "address of the first node; the next two ports are used too")
	messages   = flag.Int("messages", 100_000, "number of messages")
	size       = flag.Int("size", 100, "payload size in bytes")
	partitions = flag.Uint("partitions", 1, "number of partitions")
	keys       = flag.Int("keys", 0, "number of distinct keys; above 0 the subscription is key-ordered")
	buffer     = flag.Int("buffer", 2000, "messages that each worker buffers")
	workers    = flag.Int("workers", 50, "number of workers to compare with one")
)

// cost is the broker's resource usage in one run.
type cost struct{ cpuSeconds, peakMiB float64 }

func main() {
	flag.Parse()
	var costs [2]cost
	for i, n := range []int{1, *workers} {
		var err error
		if costs[i], err = measure(n); err != nil {
			log.Fatalf("%d workers: %v", n, err)
		}
		fmt.Printf("%4d workers: CPU %.2f s, peak RSS %.0f MiB\n", n, costs[i].cpuSeconds, costs[i].peakMiB)
	}
	fmt.Printf("       ratio: CPU %.2f, peak RSS %.2f\n",
		costs[1].cpuSeconds/costs[0].cpuSeconds, costs[1].peakMiB/costs[0].peakMiB)
}

// measure returns the CPU time of the drain and the peak memory of the whole run.
func measure(workers int) (_ cost, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	broker := exec.Command(*binary, "dev", "--listen", *listen)
	broker.Stderr = os.Stderr
	if err := broker.Start(); err != nil {
		return cost{}, err
	}
	defer func() { err = errors.Join(err, broker.Process.Signal(os.Interrupt), broker.Wait()) }()
	c, err := client.New(client.Config{Addresses: []string{*listen}})
	if err != nil {
		return cost{}, err
	}
	defer c.Close()
	if err := fill(ctx, c); err != nil {
		return cost{}, err
	}
	meter := bench.ProcessMeter(func() []int { return []int{broker.Process.Pid} })
	before, err := meter(ctx)
	if err != nil {
		return cost{}, err
	}
	if err := drain(ctx, c, workers); err != nil {
		return cost{}, err
	}
	after, err := meter(ctx)
	if err != nil {
		return cost{}, err
	}
	peak, err := peakMiB(broker.Process.Pid)
	return cost{after.CPU - before.CPU, peak}, err
}

// fill creates the topic and the subscription and publishes the messages.
func fill(ctx context.Context, c *client.Client) error {
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(100 * time.Millisecond) {
		_, err := c.CreateTopic(ctx, &tapedeckv1.CreateTopicRequest{Name: "jobs", Partitions: uint32(*partitions)})
		if err == nil {
			break
		}
		if time.Now().After(deadline) {
			return err
		}
	}
	if _, err := c.CreateSubscription(ctx, &tapedeckv1.CreateSubscriptionRequest{Topic: "jobs", Name: "work",
		Mode: tapedeckv1.Mode_MODE_SHARED, KeyOrdered: *keys > 0}); err != nil {
		return err
	}
	p, err := c.NewProducer(ctx, "jobs")
	if err != nil {
		return err
	}
	for i := range *messages {
		m := &client.Message{Payload: make([]byte, *size)}
		if *keys > 0 {
			m.Key = []byte(strconv.Itoa(i % *keys))
		}
		if err := p.PublishAsync(ctx, m, nil); err != nil {
			return err
		}
	}
	return p.Close(ctx)
}

// drain runs the workers until each message has been handled.
func drain(ctx context.Context, c *client.Client, workers int) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var seen sync.Map
	var handled atomic.Int64
	handle := func(_ context.Context, m *client.Message) error {
		_, duplicate := seen.LoadOrStore([2]uint64{uint64(m.Partition), m.Offset}, true)
		if !duplicate && handled.Add(1) == int64(*messages) {
			stop(nil)
		}
		return nil
	}
	var running sync.WaitGroup
	for range workers {
		running.Go(func() {
			s, err := c.Subscribe(ctx, "jobs/work", client.WithBuffer(*buffer))
			if err == nil {
				err = s.Run(ctx, handle)
			}
			stop(err)
		})
	}
	running.Wait()
	if n := handled.Load(); n < int64(*messages) {
		return fmt.Errorf("handled %d of %d messages: %w", n, *messages, context.Cause(ctx))
	}
	return nil
}

func peakMiB(pid int) (float64, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	var kiB float64
	_, err = fmt.Sscan(rest, &kiB)
	return kiB / 1024, err
}
