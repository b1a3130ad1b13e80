package session

import (
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// endlessBacklog answers each pull with as many messages as its max_bytes allows, times the expansion.
type endlessBacklog struct {
	message   batch.Message
	expansion int
	next      model.Offset
}

// fill answers pulls until the consumer makes no more.
func (b *endlessBacklog) fill(c *Consumer) {
	for sends := c.Poll(0); len(sends) > 0; sends = c.Poll(0) {
		for _, s := range sends {
			c.Done(0, s.ID, b.answer(s.Call.(*call.Pull)), nil)
		}
	}
}

func (b *endlessBacklog) answer(r *call.Pull) *call.PullResult {
	count := min(max(b.expansion*int(r.MaxBytes)/b.message.Size(), 1), int(r.MaxMessages))
	v := batch.Encode(slices.Repeat([]batch.Message{b.message}, count), batch.Options{})
	v.Stamp(b.next, 0)
	b.next = v.Next()
	return &call.PullResult{Member: "m", Generation: 1, More: true, Delivery: r.PullSequence,
		Continuations: []call.Continuation{{Fence: 1}},
		Ranges:        []call.PulledRange{{Range: call.Range{From: v.Base(), To: v.Next()}, Batches: []batch.View{v}}}}
}

func TestBufferIsBoundedInBytes(t *testing.T) {
	const limit = 100_000
	for name, test := range map[string]struct {
		payload, expansion, atLeast, atMost int
		shared                              bool
	}{
		"ordered":              {payload: 1000, expansion: 1, atLeast: limit / 2, atMost: limit},
		"shared":               {payload: 1000, expansion: 1, atLeast: limit / 2, atMost: limit, shared: true},
		"compressed":           {payload: 1000, expansion: 2, atLeast: limit / 2, atMost: limit},
		"larger than a buffer": {payload: 2 * limit, expansion: 1, atLeast: 2 * limit, atMost: 2*limit + batch.Overhead},
	} {
		t.Run(name, func(t *testing.T) {
			c := NewConsumer(ConsumerConfig{Subscription: "orders/mail", Shared: test.shared, MaxBufferedBytes: limit,
				AckInterval: time.Hour})
			backlog := &endlessBacklog{message: batch.Message{Payload: make([]byte, test.payload)}, expansion: test.expansion}
			for range 3 {
				backlog.fill(c)
				taken := c.Take(0)
				backlog.fill(c) // taken messages still count
				if held := c.Held() * backlog.message.Size(); held < test.atLeast || held > test.atMost {
					t.Fatalf("the consumer holds %d bytes, want %d to %d", held, test.atLeast, test.atMost)
				}
				for _, d := range taken {
					c.Processed(0, d)
				}
			}
			backlog.fill(c)
			c.Nack(0, c.Take(1)[0], 0)
			c.Drop()
			if c.buffer.heldBytes != 0 {
				t.Errorf("an empty consumer counts %d bytes", c.buffer.heldBytes)
			}
		})
	}
}
