package workload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"time"

	"github.com/tapedeck/tapedeck/bench"
)

// Timeout limits the request, including its setup.
func (r *Request) Timeout() time.Duration {
	timeout := time.Minute + r.Warmup + r.Duration
	if r.Spec != nil && r.Spec.SingleRequest() {
		timeout += time.Minute + time.Duration(r.Rounds)*(5*time.Second+2*(r.Warmup+r.Duration))
	}
	return timeout
}

// Serve reports that the broker is ready, then handles requests from stdin until it is closed.
func Serve(b Broker, note string, run func(context.Context, *Request) (*bench.Result, error)) error {
	signal.Ignore(syscall.SIGPIPE) // the caller must stop its nodes even if the suite was killed
	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for resp := (Response{Note: note}); ; {
		resp.PIDs = append(b.PIDs(), os.Getpid())
		if err := out.Encode(resp); err != nil {
			return err
		}
		var req Request
		if err := in.Decode(&req); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(context.Background(), req.Timeout())
		result, err := run(ctx, &req)
		cancel()
		if resp = (Response{Result: result}); err != nil {
			resp = Response{Error: err.Error()}
		}
	}
}

// Runner runs generic workloads against a broker.
type Runner struct {
	Broker Broker
	// Profile, if set, is called when the load starts. The round ends with a call of wait.
	Profile func(context.Context, *Request) (wait func() error)
	// NodeAllocations, if set, returns the number of heap allocations that the nodes have made.
	NodeAllocations func(context.Context) (float64, error)

	names    int
	backlogs map[string]Topic // by system and workload
}

// Run handles one request.
func (r *Runner) Run(ctx context.Context, req *Request) (*bench.Result, error) {
	if req.Spec == nil {
		return nil, r.DeleteBacklogs(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, req.Timeout())
	defer cancel()
	result := &bench.Result{Name: req.Spec.Name, Kind: req.Spec.Kind, Settings: req.Spec}
	round := r.publish
	if req.Spec.Kind == Consume {
		round = r.consume
	}
	if err := round(ctx, req, result); err != nil {
		return nil, err
	}
	result.Summarize()
	return result, nil
}

// DeleteBacklogs deletes the topics that consume workloads keep between rounds.
func (r *Runner) DeleteBacklogs(ctx context.Context) error {
	var err error
	for _, topic := range r.backlogs {
		err = errors.Join(err, cleanUp(ctx, topic.Delete))
	}
	clear(r.backlogs)
	return err
}

func (r *Runner) newName() string {
	r.names++
	return fmt.Sprintf("bench%06d", r.names)
}

func (r *Runner) startProfile(ctx context.Context, req *Request) (wait func() error) {
	if r.Profile == nil {
		return func() error { return nil }
	}
	return r.Profile(ctx, req)
}

// countAllocations runs f and adds the allocations per message to its figures.
func (r *Runner) countAllocations(ctx context.Context, f func() (bench.Figures, error)) (bench.Figures, error) {
	if r.NodeAllocations == nil {
		return f()
	}
	var before, after runtime.MemStats
	nodesBefore, err := r.NodeAllocations(ctx)
	if err != nil {
		return bench.Figures{}, err
	}
	runtime.ReadMemStats(&before)
	figures, err := f()
	runtime.ReadMemStats(&after)
	nodesAfter, afterErr := r.NodeAllocations(ctx)
	figures.NodeAllocations = (nodesAfter - nodesBefore) / max(figures.Messages, 1)
	figures.ClientAllocations = float64(after.Mallocs-before.Mallocs) / max(figures.Messages, 1)
	return figures, errors.Join(err, afterErr)
}

// cleanUp calls f even if ctx has ended.
func cleanUp(ctx context.Context, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
	defer cancel()
	return f(ctx)
}

// Cost accumulates resource usage.
type Cost struct{ NodesCPU, clientCPU, writtenBytes float64 }

// Add adds the resources that this process and the nodes use while f runs.
func (c *Cost) Add(ctx context.Context, nodes func() []int, f func() error) error {
	meter := bench.ProcessMeter(nodes)
	before, err := meter(ctx)
	if err != nil {
		return err
	}
	self := bench.SelfCPU()
	if err := f(); err != nil {
		return err
	}
	after, err := meter(ctx)
	c.clientCPU += bench.SelfCPU() - self
	c.NodesCPU += after.CPU - before.CPU
	c.writtenBytes += after.Written - before.Written
	return err
}

// Figures relates the cost to the messages of a round.
func (c *Cost) Figures(s *Spec, messages int64, elapsed time.Duration) bench.Figures {
	f := bench.Figures{Seconds: elapsed.Seconds(), Messages: float64(messages),
		NodesCPU: c.NodesCPU, ClientCPU: c.clientCPU}
	f.PerSecond = f.Messages / f.Seconds
	f.MBps = f.PerSecond * float64(s.MessageBytes) / 1e6
	if c.NodesCPU > 0 {
		f.PerNodesSecond, f.PerCoreSecond = f.Messages/c.NodesCPU, f.Messages/(c.NodesCPU+c.clientCPU)
	}
	if messages > 0 && s.Kind != Consume {
		f.WrittenPerAcked = c.writtenBytes / (f.Messages * float64(s.MessageBytes))
	}
	return f
}

// WarmUp grows the heaps and files of a new cluster, so that its first round is like the others.
func (r *Runner) WarmUp(ctx context.Context) error {
	s := Find("one-partition")
	_, err := r.Run(ctx, &Request{Spec: &s, Duration: time.Second})
	return err
}
