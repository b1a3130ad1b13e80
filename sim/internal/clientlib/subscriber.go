package clientlib

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
)

// Subscriber is Google's library behind the Pub/Sub listener. It buffers what it receives, handles each key's messages
// in order even after a nack, and collects its acks and nacks for batches.
type Subscriber[M Tracked] struct {
	Subscription string
	Handlers     int // the most that run at once
	Held         []M // in order of arrival, until their handlers return

	acks, nacks []M
}

// StartHandlers calls start for each message that may run now.
func (s *Subscriber[M]) StartHandlers(start func(M)) {
	running := 0
	for _, held := range s.Held {
		if held.message().isRunning {
			running++
		}
	}
	isBusy := map[uint32]bool{}
	for _, held := range s.Held {
		m := held.message()
		isWaiting := !m.IsUnread && !m.isRunning
		if isWaiting && !isBusy[m.Key] && running < s.Handlers {
			m.isRunning = true
			running++
			start(held)
		}
		isBusy[m.Key] = m.Key != 0
	}
}

// Finish removes a message from the buffer, and adds its ack or nack to the next batch.
func (s *Subscriber[M]) Finish(m M, hasSucceeded bool) {
	s.Held = slices.DeleteFunc(s.Held, func(other M) bool { return other == m })
	if hasSucceeded {
		s.acks = append(s.acks, m)
	} else {
		s.nacks = append(s.nacks, m)
	}
}

// HasBatch reports whether TakeBatch would return a message.
func (s *Subscriber[M]) HasBatch() bool { return len(s.acks)+len(s.nacks) > 0 }

// TakeBatch returns the messages that have finished since its last call.
func (s *Subscriber[M]) TakeBatch() (acks, nacks []M) {
	acks, nacks = s.acks, s.nacks
	s.acks, s.nacks = nil, nil
	return acks, nacks
}

// ByGeneration splits messages into those that one request can name.
func ByGeneration[M Tracked](messages []M) (batches [][]M) {
	for _, m := range messages {
		i := slices.IndexFunc(batches, func(batch []M) bool {
			return batch[0].message().Generation == m.message().Generation
		})
		if i < 0 {
			i = len(batches)
			batches = append(batches, nil)
		}
		batches[i] = append(batches[i], m)
	}
	return batches
}

// Extend returns the listener's request for messages of one generation, as do Ack and Nack.
func (s *Subscriber[M]) Extend(messages []M, by time.Duration) *call.ExtendLease {
	q := &call.ExtendLease{Subscription: s.Subscription, Member: "pubsub", Generation: messages[0].message().Generation,
		Extension: by}
	for _, m := range messages {
		q.Offsets = append(q.Offsets, m.message().At)
		q.Deliveries = append(q.Deliveries, m.message().Delivery)
	}
	return q
}

// Ack returns the request that acks messages.
func (s *Subscriber[M]) Ack(messages []M) *call.Ack {
	q := s.Extend(messages, 0)
	return &call.Ack{Subscription: q.Subscription, Member: q.Member, Generation: q.Generation, Offsets: q.Offsets,
		Deliveries: q.Deliveries}
}

// Nack returns the request that nacks messages.
func (s *Subscriber[M]) Nack(messages []M) *call.Nack {
	q := s.Extend(messages, 0)
	return &call.Nack{Subscription: q.Subscription, Member: q.Member, Generation: q.Generation, Offsets: q.Offsets,
		Deliveries: q.Deliveries}
}
