package session

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/model"
)

// AckWatch follows the ack of one message. Read it under the same exclusion as the Consumer.
type AckWatch struct {
	// Done says that the outcome is known. It can stay false if the consumer fails or leaves.
	Done bool
	// Err is nil if the coordinator has stored the ack.
	Err *model.Error

	place
	generation model.Generation
	pull       pullTag
}

func (w *AckWatch) resolve(err *model.Error) {
	if w != nil && !w.Done {
		w.Done, w.Err = true, err
	}
}

func ackIsVoid() *model.Error {
	return model.Reasoned(model.FailedPrecondition, model.ReasonFenced, 0,
		"the ack has no effect: a seek, a nack of an earlier message or the end of the lease came first")
}

// ProcessedAndWatch is Processed with an ack that is due at once. In ordered mode, the ack still waits for the earlier
// messages of the partition.
func (c *Consumer) ProcessedAndWatch(now model.Mono, d Delivery) *AckWatch {
	w := &AckWatch{place: place{d.Partition, d.Offset}, generation: d.Generation, pull: d.pull}
	if !c.processed(now, &d, w) {
		w.resolve(ackIsVoid())
	}
	c.acks.flush(now)
	return w
}

// resolveWatches passes the final outcome of an ordered ack to the messages that it covers.
func (m *orderedMessages) resolveWatches(a *acking, err *model.Error) {
	for _, w := range m.watches {
		if w.partition == a.track.partition && w.offset < a.upTo && w.generation <= a.generation {
			w.resolve(err)
		}
	}
}

// pruneWatches ends the watches of ordered messages that no ack will cover any more.
func (m *orderedMessages) pruneWatches() {
	for _, w := range m.watches {
		if !w.Done && !m.willAck(w) {
			w.resolve(ackIsVoid())
		}
	}
	m.watches = slices.DeleteFunc(m.watches, func(w *AckWatch) bool { return w.Done })
}

func (m *orderedMessages) willAck(w *AckWatch) bool {
	t := m.tracks[w.partition]
	isQueued := t.ackable && w.offset < t.upTo
	isSent := m.acks.request.id != 0 && slices.ContainsFunc(m.acking, func(a acking) bool {
		return a.track == t && w.offset < a.upTo
	})
	return isQueued || isSent ||
		slices.ContainsFunc(t.handed, func(h handed) bool { return h.offset == w.offset && h.pull == w.pull })
}
