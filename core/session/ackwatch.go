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
	c.FlushAcks(now)
	return w
}

// resolveWatches passes the final outcome of an ordered ack to the messages that it covers.
func (c *Consumer) resolveWatches(a *acking, err *model.Error) {
	for _, w := range c.watches {
		if w.partition == a.track.partition && w.offset < a.upTo && w.generation <= a.generation {
			w.resolve(err)
		}
	}
}

// pruneWatches ends the watches of ordered messages that no ack will cover any more.
func (c *Consumer) pruneWatches() {
	for _, w := range c.watches {
		if !w.Done && !c.willAck(w) {
			w.resolve(ackIsVoid())
		}
	}
	c.watches = slices.DeleteFunc(c.watches, func(w *AckWatch) bool { return w.Done })
}

func (c *Consumer) willAck(w *AckWatch) bool {
	t := c.tracks[w.partition]
	isQueued := t.ackable && w.offset < t.upTo
	isSent := c.ack.id != 0 && slices.ContainsFunc(c.acking, func(a acking) bool {
		return a.track == t && w.offset < a.upTo
	})
	return isQueued || isSent ||
		slices.ContainsFunc(t.handed, func(h handed) bool { return h.offset == w.offset && h.pull == w.pull })
}

// HasUnconfirmedAcks reports whether an ack has no response yet, or was given up by a consumer that leaves.
func (c *Consumer) HasUnconfirmedAcks() bool {
	return c.gaveUpAck || c.ack.id != 0 || c.ackDue != model.Never
}

// givesUpAck reports whether a consumer that leaves has tried an ack often enough.
func (c *Consumer) givesUpAck() bool {
	const attemptsWhileLeaving = 3
	if !c.leaving || c.ack.failures < attemptsWhileLeaving {
		return false
	}
	c.gaveUpAck = true
	return true
}
