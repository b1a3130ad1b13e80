package workload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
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
	if r.Spec != nil && r.Spec.Kind == Fleet {
		timeout += time.Duration(r.Spec.Topics) * time.Second
	}
	if r.Spec != nil && r.Spec.Search {
		timeout += 40 * r.Duration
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
	// Counters, if set, reads the nodes' counters.
	Counters func(context.Context) (Counters, error)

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
	switch req.Spec.Kind {
	case Consume:
		round = r.consume
	case Fleet:
		round = r.runFleet
	case Operation:
		round = r.operate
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

// cleanUp calls f even if ctx has ended.
func cleanUp(ctx context.Context, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*time.Minute)
	defer cancel()
	return f(ctx)
}

// WarmUp grows the heaps and files of a new cluster, so that its first round is like the others.
func (r *Runner) WarmUp(ctx context.Context) error {
	s := Find("one-partition")
	_, err := r.Run(ctx, &Request{Spec: &s, Duration: time.Second})
	return err
}
