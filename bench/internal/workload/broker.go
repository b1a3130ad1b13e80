package workload

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/bench"
)

// Broker is a running cluster and its client.
type Broker interface {
	PIDs() []int
	CreateTopic(ctx context.Context, name string, req *Request) (Topic, error)
}

// Topic is a topic with open producers.
type Topic interface {
	// Publish calls m.Done with the result, unless it returns an error. Calls are not concurrent.
	Publish(ctx context.Context, m *Message) error
	// Stored asks the broker for the number of messages in the topic.
	Stored(ctx context.Context) (int64, error)
	// Subscribe creates a subscription at the start of the topic. It must not fetch messages.
	Subscribe(ctx context.Context, name string) (Subscription, error)
	// Delete deletes the topic and waits until its files are gone.
	Delete(ctx context.Context) error
}

// Flusher is a Topic that collects messages for its requests.
type Flusher interface {
	// Flush sends the messages of an incomplete request. It is not called at the same time as Publish.
	Flush()
}

// Subscription is a durable position in a topic.
type Subscription interface {
	// Consume runs one worker until stop ends, then uses ctx to complete its last acks.
	Consume(ctx, stop context.Context, worker int, handle func(payload []byte)) error
	// Unacked asks the broker for the number of messages that lack an ack.
	Unacked(ctx context.Context) (int64, error)
	Close(ctx context.Context) error
}

// Message is a slot of the publish window. It is reused after Done.
type Message = bench.LoadMessage

// IDOf returns an ID that no other message of the topic has.
func IDOf(m *Message) string {
	var buffer [32]byte
	return string(strconv.AppendInt(append(buffer[:0], "order-"...), m.Sequence, 10))
}

// Request asks a driver for one round. Without a Spec, it deletes the backlogs of earlier rounds.
type Request struct {
	System           string
	Spec             *Spec
	Warmup, Duration time.Duration
	Rounds           int    // for workloads that run all rounds in one request
	Profile          string // path prefix of CPU profiles; empty disables profiling
	Script           string // the bundle of web/bench
}

// Response is the result of a Request. A driver also sends one when its cluster is ready.
type Response struct {
	Result *bench.Result
	PIDs   []int
	Note   string
	Error  string
}

// Retry calls f until it succeeds or ctx ends.
func Retry(ctx context.Context, f func() error) error {
	for delay := 5 * time.Millisecond; ; delay = min(delay*3/2, 100*time.Millisecond) {
		err := f()
		if err == nil {
			return nil
		}
		if cause := Sleep(ctx, delay); cause != nil {
			return errors.Join(err, cause)
		}
	}
}

// Sleep waits for d or until ctx ends.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// polling keeps the topics of a fleet from listing thousands of directories at the same time.
var polling sync.Mutex

// AwaitNoMatch waits until no path matches the pattern.
func AwaitNoMatch(ctx context.Context, pattern string) error {
	polling.Lock()
	defer polling.Unlock()
	return Retry(ctx, func() error {
		left, err := filepath.Glob(pattern)
		if len(left) > 0 {
			return &fs.PathError{Op: "wait for the deletion of", Path: left[0], Err: fs.ErrExist}
		}
		return err
	})
}

// AwaitNoSegments waits until the Tapedeck nodes under dir have deleted all segments. Nodes shrink deleted
// files slowly, which would overlap the next system's round, so it removes those files itself.
func AwaitNoSegments(ctx context.Context, dir string) error {
	if err := AwaitNoMatch(ctx, filepath.Join(dir, "*", "segments", "*", "*")); err != nil {
		return err
	}
	files, err := filepath.Glob(filepath.Join(dir, "*", "REMOVED", "*"))
	for _, file := range files {
		_ = errors.Join(os.Truncate(file, 0), os.Remove(file)) // the node may have it open, or have deleted it
	}
	return err
}

// Processes are the nodes of a cluster.
type Processes struct{ Cmds []*exec.Cmd }

// Start starts a node.
func (c *Processes) Start(cmd *exec.Cmd) error {
	err := cmd.Start()
	if err == nil {
		c.Cmds = append(c.Cmds, cmd)
	}
	return err
}

// PIDs implements Broker.
func (c *Processes) PIDs() (pids []int) {
	for _, cmd := range c.Cmds {
		pids = append(pids, cmd.Process.Pid)
	}
	return pids
}

// Stop kills the nodes.
func (c *Processes) Stop() {
	for _, cmd := range c.Cmds {
		_ = cmd.Process.Kill()
	}
	for _, cmd := range c.Cmds {
		_ = cmd.Wait() // it was killed
	}
}
