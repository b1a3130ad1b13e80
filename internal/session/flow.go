package session

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// An ordered consumer with several handlers has the coordinator reserve a part of its buffer for each of them. A stuck
// partition then cannot fill the buffer, and the consumer must keep pulling for the others while most of it is in use.

func (c *ConsumerConfig) controlsFlow() bool { return c.Handover && !c.Shared && c.Concurrency > 1 }

// flow turns the limits of the buffer into the number of messages that the coordinator divides. It only reads the
// parts that it refers to.
type flow struct {
	cfg      *ConsumerConfig
	buffer   *buffer
	ordered  *orderedMessages
	batches  *batchSizer
	prefetch *prefetcher

	messageBytes map[model.Partition]int // the average of the partition's last range
}

// limitsKeys reports whether a key-ordered consumer has the coordinator limit each key, for the same reason.
func (f *flow) limitsKeys() bool {
	return f.cfg.KeyOrdered && f.prefetch.speed != nil && f.prefetch.speed.Handlers() > 1
}

// keyLimit is twice what a handler can have, because the coordinator refills a key at half of its limit.
// A few keys whose handlers hang must leave room in the buffer.
func (f *flow) keyLimit() int {
	return max(1, min(2*f.prefetch.speed.Share(), max(f.cfg.MaxBuffered/4, 2*f.prefetch.speed.Batch())))
}

// reservedMessages is the least that the coordinator reserves for a partition, in a buffer of that many messages.
func (f *flow) reservedMessages(buffer int) int { return max(1, buffer/(2*f.reservedParts())) }

// reservedParts is the number of partitions that can be stuck at once, and one that is not.
func (f *flow) reservedParts() int {
	if f.batches.isOn() { // one slow call can hold any number of partitions
		return max(f.cfg.Concurrency, len(f.ordered.order))
	}
	return f.cfg.Concurrency
}

// isBufferLow reports whether the free part of the buffer is worth a pull.
func (f *flow) isBufferLow() bool {
	if f.cfg.controlsFlow() || f.limitsKeys() {
		return f.cfg.MaxBuffered-f.buffer.used() >= f.reservedMessages(f.cfg.MaxBuffered)
	}
	return f.buffer.used() < f.cfg.LowMark
}

// noteMessageSizes precedes the arrival of a response.
func (f *flow) noteMessageSizes(r *decodedPull) {
	if !f.cfg.controlsFlow() {
		return
	}
	if f.messageBytes == nil {
		f.messageBytes = map[model.Partition]int{}
	}
	for _, ds := range r.ranges {
		if len(ds) == 0 {
			continue
		}
		bytes := 0
		for i := range ds {
			bytes += ds[i].Message.Size()
		}
		f.messageBytes[ds[0].Partition] = bytes / len(ds)
	}
}

// fittingMessages returns the size of the buffer, if the partitions in it go on with messages like their last ones.
func (f *flow) fittingMessages() int {
	// The coordinator applies the result to all partitions, so a few large messages must not lower it.
	if f.buffer.heldBytes < f.cfg.MaxBufferedBytes/4 {
		return f.cfg.MaxBuffered
	}
	largest := 1
	for _, t := range f.ordered.order {
		if len(t.handed) > 0 {
			largest = max(largest, f.messageBytes[t.partition])
		}
	}
	// The last quarter of the bytes is the room that a pull needs for its response.
	return max(1, min(f.cfg.MaxBuffered, f.cfg.MaxBufferedBytes/4*3/largest))
}

// limits returns those of a pull that is being sent, and the messages that they reserve for a partition or key.
func (f *flow) limits() (_ call.FlowControl, reserved int) {
	if f.limitsKeys() {
		handlers := min(f.prefetch.speed.Handlers(), f.cfg.MaxBuffered)
		limits := call.FlowControl{Buffer: uint32(f.keyLimit() * handlers), Concurrency: uint32(handlers)}
		return limits, max(1, f.keyLimit()/2)
	}
	if !f.cfg.controlsFlow() {
		return call.FlowControl{}, 0
	}
	messages := f.fittingMessages()
	limits := call.FlowControl{Buffer: uint32(messages), Concurrency: uint32(min(f.reservedParts(), f.cfg.MaxBuffered))}
	return limits, f.reservedMessages(messages)
}
