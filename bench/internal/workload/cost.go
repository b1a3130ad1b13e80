package workload

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"time"

	"github.com/tapedeck/tapedeck/bench"
)

// Counters are totals of all nodes since their start.
type Counters struct{ Allocations, Steps float64 }

func (c Counters) sub(d Counters) Counters {
	return Counters{Allocations: c.Allocations - d.Allocations, Steps: c.Steps - d.Steps}
}

// count runs f and adds the allocations and steps per message to its figures.
func (r *Runner) count(ctx context.Context, f func() (bench.Figures, error)) (bench.Figures, error) {
	if r.Counters == nil {
		return f()
	}
	// Reading the counters allocates much if there are many partitions. Two readings in a row show how much.
	first, firstErr := r.Counters(ctx)
	before, err := r.Counters(ctx)
	if err := errors.Join(firstErr, err); err != nil {
		return bench.Figures{}, err
	}
	var clientBefore, clientAfter runtime.MemStats
	runtime.ReadMemStats(&clientBefore)
	figures, err := f()
	runtime.ReadMemStats(&clientAfter)
	after, afterErr := r.Counters(ctx)
	if figures.Messages > 0 {
		used := after.sub(before).sub(before.sub(first))
		figures.NodeAllocations = used.Allocations / figures.Messages
		figures.NodeSteps = used.Steps / figures.Messages
		figures.ClientAllocations = float64(clientAfter.Mallocs-clientBefore.Mallocs) / figures.Messages
	}
	return figures, errors.Join(err, afterErr)
}

// Cost accumulates resource usage.
type Cost struct{ NodesCPU, clientCPU, writtenBytes, wireBytes float64 }

// Add adds the resources that this process and the nodes use while f runs.
func (c *Cost) Add(ctx context.Context, nodes func() []int, f func() error) error {
	meter := bench.ProcessMeter(nodes)
	before, err := meter(ctx)
	if err != nil {
		return err
	}
	wireBefore, err := transferredBytes()
	if err != nil {
		return err
	}
	self := bench.SelfCPU()
	if err := f(); err != nil {
		return err
	}
	wireAfter, wireErr := transferredBytes()
	after, err := meter(ctx)
	c.clientCPU += bench.SelfCPU() - self
	c.NodesCPU += after.CPU - before.CPU
	c.writtenBytes += after.Written - before.Written
	c.wireBytes += wireAfter - wireBefore
	return errors.Join(err, wireErr)
}

// transferredBytes returns the bytes that this process has read and written. During a round, a driver uses only
// its sockets, so this counts the bytes on the wire in the same way for every client library.
func transferredBytes() (float64, error) {
	text, err := os.ReadFile("/proc/self/io")
	if err != nil {
		return 0, err
	}
	var read, written float64
	if _, err := fmt.Sscanf(string(text), "rchar: %f\nwchar: %f", &read, &written); err != nil {
		return 0, fmt.Errorf("parse /proc/self/io: %w", err)
	}
	return read + written, nil
}

// Figures relates the cost to the messages of a round.
func (c *Cost) Figures(s *Spec, messages int64, elapsed time.Duration) bench.Figures {
	f := bench.Figures{Seconds: elapsed.Seconds(), Messages: float64(messages),
		NodesCPU: c.NodesCPU, ClientCPU: c.clientCPU}
	if messages == 0 {
		return f
	}
	f.PerSecond = f.Messages / f.Seconds
	f.MBps = f.PerSecond * float64(s.MessageBytes) / 1e6
	f.WireBytes = c.wireBytes / f.Messages
	if c.NodesCPU > 0 {
		f.PerNodesSecond, f.PerCoreSecond = f.Messages/c.NodesCPU, f.Messages/(c.NodesCPU+c.clientCPU)
	}
	if s.Kind != Consume {
		f.WrittenPerAcked = c.writtenBytes / (f.Messages * float64(s.MessageBytes))
	}
	return f
}
