// Command worker is a member or a publisher of package handlertest. web/testing/worker.ts does the same in TypeScript.
//
// The workers of the last release are built from its own source, so the settings must stay compatible with them.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/tools/handlertest"
)

// settings are explained in package handlertest.
type settings struct {
	Name, Form, Poison, Topic, CA, TokenFile   string
	Servers                                    []string
	Concurrency, DelayMs, MaxExtensionMs, Keys int
	ReuseBuffers                               bool
}

type event = handlertest.Event

type worker struct {
	settings
	calls atomic.Int64
}

func main() {
	w := &worker{}
	handlertest.Main(&w.settings, w.run)
}

func (w *worker) run(stopped context.Context) error {
	cfg := client.Config{Addresses: w.Servers}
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
	return handlertest.Serve(stopped, w.Form, func(stopped context.Context) error {
		if w.Form == "publish" {
			return w.publish(stopped, c)
		}
		return w.consume(stopped, c)
	})
}

func (w *worker) consume(stopped context.Context, c *client.Client) error {
	ctx := context.Background()
	s, err := c.Subscribe(ctx, w.Topic+"/work",
		client.WithConcurrency(w.Concurrency),
		client.WithContinueOnError(func(error) {}),
		client.WithMaxExtension(time.Duration(w.MaxExtensionMs)*time.Millisecond))
	if err != nil {
		return err
	}
	// An outage can leave the last acks unconfirmed. Their messages then come again, which the test allows.
	context.AfterFunc(stopped, func() { _ = s.Shutdown(ctx) })
	event{Event: "subscribed"}.Print()
	switch w.Form {
	case "batch":
		const size = 3
		err = s.RunBatch(ctx, size, func(ctx context.Context, ms []*client.Message) error { return w.handle(ctx, ms...) })
	case "loop":
		err = w.loop(ctx, s)
	default:
		err = s.Run(ctx, func(ctx context.Context, m *client.Message) error { return w.handle(ctx, m) })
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
	call := w.calls.Add(1)
	isPoison := false
	for _, m := range messages {
		event{Event: "start", Call: call, Partition: m.Partition, Offset: m.Offset, Key: string(m.Key),
			Payload: string(m.Payload)}.Print()
		isPoison = isPoison || m.Offset == 0
	}
	if (isPoison && w.Poison != "") || handlertest.IsBad(messages[0].Payload) {
		return w.fail(call)
	}
	select {
	case <-time.After(time.Duration(w.DelayMs) * time.Millisecond):
	case <-ctx.Done():
	}
	if err := ctx.Err(); err != nil {
		event{Event: "end", Call: call, Result: "interrupted"}.Print()
		return err
	}
	event{Event: "end", Call: call, Result: "succeeded"}.Print()
	return nil
}

func (w *worker) fail(call int64) error {
	event{Event: "end", Call: call, Result: "failed"}.Print()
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
