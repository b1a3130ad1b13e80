package clientlib

import (
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// Message is one delivery of a message to a subscriber or a share consumer.
type Message struct {
	At         call.PartitionOffset
	Key        uint32 // its hash; 0: the message is not ordered
	Generation model.Generation
	Delivery   uint64
	Attempt    uint32

	// IsUnread says that a subscriber's library has not taken it from the connection yet.
	IsUnread  bool
	isRunning bool
}

// Tracked is a pointer to a struct that embeds Message, beside the caller's own records of the delivery.
type Tracked interface {
	comparable
	message() *Message
}

func (m *Message) message() *Message { return m }

// Messages returns the messages in some ranges of a response.
func Messages(result *call.PullResult, ranges []call.PulledRange, isKeyOrdered bool) (messages []Message) {
	keyless := uint32(batch.KeyHash(nil) >> 32)
	for _, r := range ranges {
		for _, view := range r.Batches {
			for i, end := view.Span(r.From, r.To); i < end; i++ {
				m := Message{
					At:         call.PartitionOffset{Partition: r.Partition, Offset: view.Base() + model.Offset(i)},
					Generation: result.Generation,
					Delivery:   result.Delivery,
					Attempt:    r.Attempt,
				}
				if key, _ := view.Entry(i); isKeyOrdered && key != keyless {
					m.Key = key
				}
				messages = append(messages, m)
			}
		}
	}
	return messages
}
