package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"
)

const (
	modelPending = 4
	modelTimeout = 10 * time.Second // of a delivery
)

// Callers publish, flush, give up and close, while any request can be refused, late or lost before or after it has
// taken effect. Each message gets one result in time, which agrees with the log, and each key keeps its order.
// The tests of internal/session cover the protocol in more depth; this one covers the goroutines around it.
func TestProducerAgainstAModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		rapid.SyncTest(t, func(t *rapid.T) {
			m := newProducerModel(t)
			onCaller := func(action func(*modelCaller)) func(*rapid.T) {
				return func(t *rapid.T) { action(m.callers[rapid.IntRange(0, len(m.callers)-1).Draw(t, "caller")]) }
			}
			pauses := []time.Duration{5 * time.Millisecond, time.Second, modelTimeout / 2}
			t.Repeat(map[string]func(*rapid.T){
				"publish async": onCaller((*modelCaller).publishAsync),
				"publish batch": onCaller((*modelCaller).publishBatch),
				"flush":         onCaller((*modelCaller).flush),
				"give up":       onCaller(func(c *modelCaller) { c.cancel() }),
				"respond":       m.broker.decideOne,
				"wait":          func(t *rapid.T) { <-time.After(rapid.SampledFrom(pauses).Draw(t, "pause")) },
				"":              func(*rapid.T) { m.check() },
			})
			if rapid.Bool().Draw(t, "heals") {
				m.heal()
			}
			m.close()
		})
	})
}

type producerModel struct {
	t        *rapid.T
	broker   *modelBroker
	producer *Producer
	callers  []*modelCaller

	mu       sync.Mutex
	messages []*modelMessage
	problem  string // that another goroutine has found
}

// modelMessage is what a caller knows of a message. Its payload is its index.
type modelMessage struct {
	acceptedAt time.Time // by PublishAsync; zero otherwise
	results    int
	result     Result
	err        error
}

func newProducerModel(t *rapid.T) *producerModel {
	m := &producerModel{t: t, broker: newModelBroker()}
	c, err := New(Config{Addresses: []string{"127.0.0.1:1"}, NoDirect: true, HTTP: &http.Client{Transport: m.broker}})
	if err != nil {
		t.Fatal(err)
	}
	options := []ProducerOption{WithPendingLimits(1<<20, modelPending), WithDeliveryTimeout(modelTimeout),
		WithBatchLimits(1<<10, rapid.IntRange(1, 3).Draw(t, "batch")),
		WithLinger(rapid.SampledFrom([]time.Duration{0, time.Second}).Draw(t, "linger")),
		func(c *producerConfig) { c.session.Seed = 1 }}
	m.producer, err = c.NewProducer(t.Context(), "orders", options...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = m.producer.Close(t.Context()) }) // that context has ended by then
	m.broker.setHolding(true)
	for _, key := range []string{"a", "b", "c"} {
		m.callers = append(m.callers, &modelCaller{m: m, key: key, busy: make(chan struct{}, 1), cancel: func() {}})
	}
	return m
}

// modelCaller is a goroutine that publishes the messages of one key.
type modelCaller struct {
	m      *producerModel
	key    string
	busy   chan struct{} // full during a call
	cancel context.CancelFunc
}

// start begins a call. The caller must not be busy.
func (c *modelCaller) start(call func(context.Context)) {
	var ctx context.Context
	ctx, c.cancel = context.WithCancel(c.m.t.Context())
	c.busy <- struct{}{}
	go func() {
		call(ctx)
		<-c.busy
	}()
}

func (c *modelCaller) newMessage() (*Message, *modelMessage) {
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	tracked := &modelMessage{}
	message := &Message{Key: []byte(c.key), Payload: fmt.Appendf(nil, "%04d", len(c.m.messages))}
	c.m.messages = append(c.m.messages, tracked)
	return message, tracked
}

func (m *producerModel) report(tracked *modelMessage, result Result, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	tracked.results++
	tracked.result, tracked.err = result, err
}

func (c *modelCaller) publishAsync() {
	if len(c.busy) > 0 {
		return
	}
	m := c.m
	message, tracked := c.newMessage()
	c.start(func(ctx context.Context) {
		err := m.producer.PublishAsync(ctx, message, func(r Result, err error) { m.report(tracked, r, err) })
		if err != nil {
			m.report(tracked, Result{}, err)
			return
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		tracked.acceptedAt = time.Now()
	})
}

func (c *modelCaller) publishBatch() {
	if len(c.busy) > 0 {
		return
	}
	messages := make([]*Message, rapid.IntRange(1, 3).Draw(c.m.t, "messages"))
	tracked := make([]*modelMessage, len(messages))
	for i := range messages {
		messages[i], tracked[i] = c.newMessage()
	}
	c.start(func(ctx context.Context) {
		results, err := c.m.producer.PublishBatch(ctx, messages)
		partial, isPartial := errors.AsType[*BatchError](err)
		for i, message := range messages {
			copy(message.Payload, "used") // the memory is the caller's again
			switch {
			case isPartial:
				c.m.report(tracked[i], results[i], partial.Errors[i])
			case err != nil:
				c.m.report(tracked[i], Result{}, err)
			default:
				c.m.report(tracked[i], results[i], nil)
			}
		}
	})
}

// awaitingCallbacks returns the accepted messages without a result. The caller holds mu.
func (m *producerModel) awaitingCallbacks() []*modelMessage {
	return slices.DeleteFunc(slices.Clone(m.messages),
		func(x *modelMessage) bool { return x.acceptedAt.IsZero() || x.results > 0 })
}

func (c *modelCaller) flush() {
	if len(c.busy) > 0 {
		return
	}
	m := c.m
	m.mu.Lock()
	earlier := m.awaitingCallbacks()
	m.mu.Unlock()
	c.start(func(ctx context.Context) {
		err := m.producer.Flush(ctx)
		m.mu.Lock()
		defer m.mu.Unlock()
		if err == nil && slices.ContainsFunc(earlier, func(x *modelMessage) bool { return x.results == 0 }) {
			m.problem = "Flush has returned before a callback"
		}
	})
}

func (m *producerModel) check() {
	synctest.Wait()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.problem != "" {
		m.t.Fatal(m.problem)
	}
	pending := m.awaitingCallbacks()
	if len(pending) > modelPending {
		m.t.Fatalf("%d messages are pending", len(pending))
	}
	for _, x := range pending {
		// A message can share the fate of a batch that is in flight.
		if age := time.Since(x.acceptedAt); age > 2*modelTimeout {
			m.t.Fatalf("a message has no result after %v", age)
		}
	}
	stored, err := m.broker.positions()
	if err != nil {
		m.t.Fatal(err)
	}
	for i, x := range m.messages {
		at, isStored := stored[i]
		failure, _ := errors.AsType[*Error](x.err)
		isUnknown := errors.Is(x.err, ErrClosed) || (failure != nil && failure.Maybe)
		x.result.Duplicate = false
		switch {
		case x.results > 1:
			m.t.Fatalf("message %d has %d results", i, x.results)
		case x.results == 0 || isUnknown:
		case isStored != (x.err == nil) || (isStored && at != x.result):
			m.t.Fatalf("message %d got %+v and %v; stored: %v, at %+v", i, x.result, x.err, isStored, at)
		}
	}
}

// heal ends the faults. All calls must end then, and new messages must be stored.
func (m *producerModel) heal() {
	m.broker.setHolding(false)
	<-time.After(modelTimeout) // virtual time
	m.checkFinished()
	first := len(m.messages)
	for _, c := range m.callers {
		c.publishBatch()
	}
	<-time.After(modelTimeout / 2) // virtual time
	m.checkFinished()
	for _, x := range m.messages[first:] {
		if x.err != nil {
			m.t.Fatalf("without faults: %v", x.err)
		}
	}
}

func (m *producerModel) close() {
	patience := rapid.SampledFrom([]time.Duration{1, time.Second, 2 * modelTimeout}).Draw(m.t, "patience")
	ctx, cancel := context.WithTimeout(m.t.Context(), patience)
	defer cancel()
	began := time.Now()
	if err := m.producer.Close(ctx); err != nil && patience > modelTimeout {
		m.t.Fatalf("Close: %v", err)
	}
	if took := time.Since(began); took > patience {
		m.t.Fatalf("Close took %v", took)
	}
	m.broker.setHolding(false) // requests that were on their way still arrive
	m.checkFinished()
}

func (m *producerModel) checkFinished() {
	m.check()
	for _, c := range m.callers {
		if len(c.busy) > 0 {
			m.t.Fatalf("the call of %s does not return", c.key)
		}
	}
	if i := slices.IndexFunc(m.messages, func(x *modelMessage) bool { return x.results == 0 }); i >= 0 {
		m.t.Fatalf("message %d has no result", i)
	}
}
