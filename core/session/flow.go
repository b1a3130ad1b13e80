package session

import "github.com/tapedeck/tapedeck/core/call"

// An ordered consumer with several handlers has the coordinator reserve a part of its buffer for each of them. A stuck
// partition then cannot fill the buffer, and the consumer must keep pulling for the others while most of it is in use.

func (c *ConsumerConfig) controlsFlow() bool { return c.Handover && !c.Shared && c.Concurrency > 1 }

// reservedMessages is the least that the coordinator reserves for a partition, unless messages are large.
func (c *ConsumerConfig) reservedMessages() int { return max(1, c.MaxBuffered/(2*c.Concurrency)) }

// isBufferLow reports whether the free part of the buffer is worth a pull.
func (c *Consumer) isBufferLow() bool {
	if c.cfg.controlsFlow() {
		return c.cfg.MaxBuffered-c.held >= c.cfg.reservedMessages()
	}
	return c.held < c.cfg.LowMark
}

// noteMessageSizes precedes the arrival of a response.
func (c *Consumer) noteMessageSizes(r *decodedPull) {
	if !c.cfg.controlsFlow() || len(r.all) == 0 {
		return
	}
	if c.held == 0 {
		c.messageBytes = 0
	}
	for _, ds := range r.ranges {
		bytes := 0
		for i := range ds {
			bytes += ds[i].Message.Size()
		}
		c.messageBytes = max(c.messageBytes, bytes/max(len(ds), 1))
	}
}

func (c *Consumer) flowControl() call.FlowControl {
	if !c.cfg.controlsFlow() {
		return call.FlowControl{}
	}
	// The last quarter of the bytes is the room that a pull needs for its response.
	fitting := c.cfg.MaxBufferedBytes / 4 * 3 / max(c.messageBytes, 1)
	buffer := max(1, min(c.cfg.MaxBuffered, fitting))
	return call.FlowControl{Buffer: uint32(buffer), Concurrency: uint32(min(c.cfg.Concurrency, c.cfg.MaxBuffered))}
}
