package handlertest

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// This file has what the Go workers share.

// Event is a line of a worker's output.
type Event struct {
	// Event is "ready", "subscribed", "start", "ask", "end", "confirmed" (an exactly-once ack), "published" or "exit".
	Event string
	Name  string // of the worker, if its process has several
	At    int64  // Unix time in milliseconds
	Call  int64
	// Result of an end is "succeeded", "failed", "delayed" or "interrupted". That of an exit is its error.
	Result       string
	Partition    uint32
	Offset       uint64
	Key, Payload string
}

// Print writes the event with the present time.
func (e Event) Print() {
	e.At = time.Now().UnixMilli()
	line, _ := json.Marshal(e)
	fmt.Println(string(line))
}

// Main reads the settings, and calls run with a context that ends at SIGTERM. It reports the result.
func Main(settings any, run func(stopped context.Context) error) {
	stopped, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	err := json.NewDecoder(os.Stdin).Decode(settings)
	if err == nil {
		err = run(stopped)
	}
	exit := Event{Event: "exit"}
	if err != nil {
		exit.Result = err.Error()
	}
	exit.Print()
}

// IsBad reports whether every handler fails on a message.
func IsBad(payload []byte) bool { return bytes.HasSuffix(payload, []byte(":bad")) }

// Serve reports that the worker is ready, and calls subscribe. In the form "service" it first waits for SIGUSR1, and
// each further SIGUSR1 ends the call's context and starts another call.
func Serve(stopped context.Context, form string, subscribe func(stopped context.Context) error) error {
	restarts := make(chan os.Signal, 1)
	signal.Notify(restarts, syscall.SIGUSR1)
	Event{Event: "ready"}.Print()
	if form != "service" {
		return subscribe(stopped)
	}
	untilSignal := func() context.Context {
		ctx, cancel := context.WithCancel(stopped)
		go func() {
			defer cancel()
			select {
			case <-restarts:
			case <-ctx.Done():
			}
		}()
		return ctx
	}
	<-untilSignal().Done()
	for stopped.Err() == nil {
		if err := subscribe(untilSignal()); err != nil {
			return err
		}
	}
	return nil
}
