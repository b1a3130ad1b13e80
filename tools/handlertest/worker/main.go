// Command worker is a member or a publisher of package handlertest. web/testing/worker.ts does the same in TypeScript.
package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/tools/handlertest"
)

// command is a line of the input, which package handlertest explains. Without a verb, it starts a worker.
type command struct {
	Verb, Error string
	Call        int64

	Name, Form, Poison, Topic, Subscription, Member, CA, TokenFile string
	Servers                                                        []string
	Concurrency, BatchSize, DelayMs, MaxExtensionMs, Keys          int
	Asks, ReuseBuffers, RestartsAtFailure, NoDirect                bool
}

type event = handlertest.Event

var (
	calls   atomic.Int64
	results sync.Map // a channel for each call that has asked the test
)

type worker struct{ command }

func main() {
	terminated, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	stops := map[string]context.CancelFunc{}
	for input := json.NewDecoder(os.Stdin); ; {
		var c command
		if input.Decode(&c) != nil {
			return
		}
		switch c.Verb {
		case "ping":
			event{Event: "pong"}.Print()
		case "stop":
			stops[c.Name]()
		case "result":
			if result, isWaiting := results.Load(c.Call); isWaiting {
				result.(chan command) <- c
			}
		default:
			var stopped context.Context
			stopped, stops[c.Name] = context.WithCancel(terminated)
			go func() {
				w := &worker{c}
				exit := event{Event: "exit"}
				if err := w.run(stopped); err != nil {
					exit.Result = err.Error()
				}
				w.print(exit)
			}()
		}
	}
}

func (w *worker) print(e event) {
	e.Name = w.Name
	e.Print()
}

func (w *worker) run(stopped context.Context) error {
	cfg := client.Config{Addresses: w.Servers, NoDirect: w.NoDirect}
	if w.CA != "" {
		cfg.TLSFiles.CA = w.CA
		cfg.TokenSource = func(context.Context) (string, error) {
			token, err := os.ReadFile(w.TokenFile)
			return string(token), err
		}
	}
	c, err := client.New(cfg)
	if err != nil {
		return err
	}
	defer c.Close()
	return handlertest.Serve(stopped, w.Form, func(stopped context.Context) error {
		if w.Form == "publish" {
			return w.publish(stopped, c)
		}
		err := w.consume(stopped, c)
		for w.RestartsAtFailure && stopped.Err() == nil {
			time.Sleep(100 * time.Millisecond)
			err = w.consume(stopped, c)
		}
		return err
	})
}

func (w *worker) consume(stopped context.Context, c *client.Client) error {
	stopped, leave := context.WithCancel(stopped)
	defer leave()
	ctx := context.Background()
	s, err := c.Subscribe(ctx, w.Topic+"/"+w.Subscription,
		client.WithMember(w.Member, false),
		client.WithConcurrency(w.Concurrency),
		client.WithContinueOnError(nil),
		client.WithMaxExtension(time.Duration(w.MaxExtensionMs)*time.Millisecond))
	if err != nil {
		return err
	}
	// An outage can leave the last acks unconfirmed. Their messages then come again, which the test allows.
	context.AfterFunc(stopped, func() { _ = s.Shutdown(ctx) })
	w.print(event{Event: "subscribed"})
	handle := func(ctx context.Context, batch []*client.Message) error {
		err := w.handle(ctx, batch...)
		if err != nil && w.RestartsAtFailure {
			leave()
		}
		return err
	}
	switch w.Form {
	case "batch":
		err = s.RunBatch(ctx, cmp.Or(w.BatchSize, 3), handle)
	case "loop":
		err = w.loop(ctx, s)
	default:
		err = s.Run(ctx, func(ctx context.Context, m *client.Message) error { return handle(ctx, []*client.Message{m}) })
	}
	if stopped.Err() != nil && errors.Is(err, client.ErrClosed) {
		return nil // it was stopped before it began
	}
	return err
}

func (w *worker) loop(ctx context.Context, s *client.Subscriber) error {
	for m, err := range s.Messages(ctx) {
		if err != nil {
			return err
		}
		if err := w.handle(m.Context(), m); err != nil {
			m.Nack(0)
		}
	}
	return nil
}

// handle is the application's handler.
func (w *worker) handle(ctx context.Context, messages ...*client.Message) error {
	call := calls.Add(1)
	isPoison, isInstant := false, true
	for _, m := range messages {
		w.print(event{Event: "start", Call: call, Partition: m.Partition, Offset: m.Offset, Key: string(m.Key),
			Payload: string(m.Payload)})
		isPoison = isPoison || (m.Offset == 0 && w.Poison != "") || handlertest.IsBad(m.Payload)
		isInstant = isInstant && bytes.HasSuffix(m.Payload, []byte(":instant"))
	}
	var result command
	switch {
	case w.Asks:
		result = w.ask(ctx, call)
	case isPoison:
		return w.fail(call)
	case w.DelayMs > 0 && !isInstant:
		select {
		case <-time.After(time.Duration(w.DelayMs) * time.Millisecond):
		case <-ctx.Done():
		}
	}
	outcome, err := "succeeded", ctx.Err()
	switch {
	case err != nil:
		outcome = "interrupted"
	case result.Error != "":
		outcome = "failed"
		err = errors.New(result.Error)
	case result.DelayMs > 0:
		outcome = "delayed"
		messages[0].Nack(time.Duration(result.DelayMs) * time.Millisecond)
	}
	w.print(event{Event: "end", Call: call, Result: outcome})
	return err
}

// ask returns the test's result for a call, unless ctx ends first.
func (w *worker) ask(ctx context.Context, call int64) (result command) {
	answer := make(chan command, 1)
	results.Store(call, answer)
	defer results.Delete(call)
	w.print(event{Event: "ask", Call: call})
	select {
	case result = <-answer:
	case <-ctx.Done():
	}
	return result
}

func (w *worker) fail(call int64) error {
	w.print(event{Event: "end", Call: call, Result: "failed"})
	switch w.Poison {
	case "crash":
		panic("poison")
	case "exit":
		os.Exit(1)
	case "hang":
		select {}
	}
	return errors.New("poison")
}

// publish sends messages with a deadline that an outage exceeds.
func (w *worker) publish(stopped context.Context, c *client.Client) error {
	p, err := c.NewProducer(context.Background(), w.Topic)
	if err != nil {
		return err
	}
	var key, payload []byte
	for i := 0; stopped.Err() == nil; i++ {
		if !w.ReuseBuffers {
			key, payload = nil, nil
		}
		key = fmt.Appendf(key[:0], "k%03d", i%w.Keys)
		payload = fmt.Appendf(payload[:0], "%s:%s:%06d", key, w.Name, i)
		ctx, cancel := context.WithTimeout(context.Background(), 200*time.Millisecond)
		_, err := p.Publish(ctx, &client.Message{Key: key, Payload: payload})
		cancel()
		if err == nil {
			event{Event: "published", Payload: string(payload)}.Print()
		}
		time.Sleep(time.Duration(w.DelayMs) * time.Millisecond)
	}
	_ = p.Close(context.Background()) // the test has the result of each message that counts
	return nil
}
