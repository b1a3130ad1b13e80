package bench

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// The code in loadgen*.go is the load generator of tapedeck bench and of the benchmark suite. It knows no
// broker. With a rate it is an open loop, in which latency counts from a message's intended send
// time. Without one it keeps a window full, and latency counts from the moment that it has room.

var epoch = time.Now()

// MessageAge returns the time since a stamped payload was due.
func MessageAge(payload []byte) time.Duration {
	return time.Since(epoch) - time.Duration(binary.LittleEndian.Uint64(payload))
}

// MessageSequence returns the sequence number of a stamped payload.
func MessageSequence(payload []byte) int64 { return int64(binary.LittleEndian.Uint64(payload[8:])) }

// Keys returns n distinct keys.
func Keys(n int) (keys [][]byte) {
	for i := range n {
		keys = append(keys, fmt.Appendf(nil, "key-%07d", i))
	}
	return keys
}

// LoadMessage is a slot of the window. It is reused after Done.
type LoadMessage struct {
	Slot         int // in [0, Window)
	Sequence     int64
	Key, Payload []byte
	// Done reports the result, once.
	Done func(error)

	due time.Duration // since epoch
}

// latency returns the time since the message was due. Call it before Done.
func (m *LoadMessage) latency() time.Duration { return time.Since(epoch) - m.due }

// LoadConfig describes a publisher.
type LoadConfig struct {
	Window, MessageBytes int
	// Stamp starts each payload with 16 bytes for Age and Sequence. Otherwise all payloads are equal.
	Stamp         bool
	FirstSequence int64
	// Payload, if set, makes the payload of each slot. By default payloads are incompressible.
	Payload func() []byte
	Key     func(sequence int64) []byte
	// Publish must cause a call of m.Done, unless it returns an error. Its calls are not concurrent.
	Publish func(ctx context.Context, m *LoadMessage) error
	// Result, if set, sees each result before the slot is reused. Its calls may be concurrent.
	Result func(m *LoadMessage, err error)
}

// Publisher sends messages. It is not safe for concurrent use.
type Publisher struct {
	cfg  LoadConfig
	free chan *LoadMessage
	sent int64
}

// NewPublisher returns a publisher with an empty window.
func NewPublisher(cfg LoadConfig) *Publisher {
	p := &Publisher{cfg: cfg, free: make(chan *LoadMessage, cfg.Window)}
	payload := make([]byte, cfg.MessageBytes)
	_, _ = rand.NewChaCha8([32]byte{}).Read(payload) // never fails
	for i := range cfg.Window {
		m := &LoadMessage{Slot: i, Payload: payload}
		if cfg.Payload != nil {
			m.Payload = cfg.Payload()
		} else if cfg.Stamp {
			m.Payload = slices.Clone(payload)
		}
		m.Done = func(err error) {
			if cfg.Result != nil {
				cfg.Result(m, err)
			}
			p.free <- m
		}
		p.free <- m
	}
	return p
}

// Sent returns the number of messages passed to Publish.
func (p *Publisher) Sent() int64 { return p.sent }

// Send publishes one message as soon as the window has room.
func (p *Publisher) Send(ctx context.Context) error { return p.send(ctx, 0) }

func (p *Publisher) send(ctx context.Context, due time.Duration) error {
	var m *LoadMessage
	select {
	case m = <-p.free: // cheaper than the blocking select
	default:
		select {
		case m = <-p.free:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	if m.due = due; due == 0 {
		m.due = time.Since(epoch)
	}
	m.Sequence = p.cfg.FirstSequence + p.sent
	m.Key = p.cfg.Key(m.Sequence)
	if p.cfg.Stamp {
		binary.LittleEndian.PutUint64(m.Payload, uint64(m.due))
		binary.LittleEndian.PutUint64(m.Payload[8:], uint64(m.Sequence))
	}
	p.sent++
	return p.cfg.Publish(ctx, m)
}

// Schedule says when messages are due.
type Schedule struct {
	Rate  float64 // per second; 0 means as fast as the window allows
	Start time.Time
	// MinPause limits the wakeups at high rates. The delay counts as latency.
	MinPause time.Duration
}

// Run publishes until stop returns true.
func (p *Publisher) Run(ctx context.Context, s Schedule, stop func() bool) (err error) {
	if s.Rate == 0 {
		for err == nil && !stop() {
			err = p.Send(ctx)
		}
		return err
	}
	pacer := NewPacer()
	defer pacer.Close()
	for n := 0.0; err == nil && !stop(); n++ {
		due := s.Start.Sub(epoch) + time.Duration(n/s.Rate*float64(time.Second))
		if now := time.Since(epoch); due > now {
			pacer.Until(epoch.Add(max(due, now+s.MinPause)))
		}
		err = p.send(ctx, due)
	}
	return err
}
