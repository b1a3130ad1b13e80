package session

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// ackSchedule decides when to send an ack. orderedMessages or sharedMessages knows what it acknowledges.
type ackSchedule struct {
	cfg     *ConsumerConfig
	request task
	due     model.Mono // Never: nothing to ack
	unacked int        // processed since the last ack was made
	hasMore bool       // something ackable did not fit into the last ack
	// reserved is the flow control's messages per partition or key, as of the last pull, or 0.
	reserved int

	isFinishing bool // the consumer leaves
	gaveUp      bool // while finishing
}

// add follows the processing of messages that can now be acked.
func (a *ackSchedule) add(now model.Mono, messages int) {
	a.unacked += messages
	a.due = min(a.due, now.Add(a.cfg.AckInterval))
	if a.unacked >= a.threshold() {
		a.due = now
	}
}

// threshold is the number of processed messages that make an ack due at once.
func (a *ackSchedule) threshold() int {
	if a.reserved == 0 {
		return a.cfg.AckMessages
	}
	return min(a.cfg.AckMessages, a.reserved) // a partition or key gets more only when its messages are acked
}

// flush makes the ack of what was processed due at once.
func (a *ackSchedule) flush(now model.Mono) {
	if a.due != model.Never {
		a.due = min(a.due, now)
	}
}

// finish is flush for a consumer that leaves. From now on, an ack has few attempts.
func (a *ackSchedule) finish(now model.Mono) {
	a.isFinishing = true
	a.flush(now)
}

func (a *ackSchedule) readyAt() model.Mono {
	if a.request.id != 0 || a.due == model.Never {
		return model.Never
	}
	return max(a.due, a.request.at)
}

// begin notes an ack that is being sent.
func (a *ackSchedule) begin(id uint64) {
	a.request.id = id
	a.unacked = 0
	a.due = model.Never
}

func (a *ackSchedule) isIdle() bool { return a.request.id == 0 && a.due == model.Never }

// givesUp reports whether a consumer that leaves has tried an ack often enough.
func (a *ackSchedule) givesUp() bool {
	const attemptsWhileLeaving = 3
	if !a.isFinishing || a.request.failures < attemptsWhileLeaving {
		return false
	}
	a.gaveUp = true
	return true
}

// HasUnconfirmedAcks reports whether an ack has no response yet, or was given up by a consumer that leaves.
func (c *Consumer) HasUnconfirmedAcks() bool { return c.acks.gaveUp || !c.acks.isIdle() }

func (c *Consumer) sendAck(now model.Mono) Send {
	id := c.nextID()
	c.acks.begin(id)
	c.heartbeat.renewed(now)
	r := &call.Ack{Subscription: c.cfg.Subscription, Member: c.member}
	if c.cfg.Shared {
		c.shared.fillAck(r)
	} else {
		c.ordered.fillAck(r)
	}
	return c.send(id, c.cfg.TryTimeout, r)
}

// acked handles an ack's response.
func (c *Consumer) acked(now model.Mono, result call.ClientResult, err *model.Error) {
	r, ok := result.(*call.AckCallResult)
	if err == nil && !ok {
		err = answered(nil)
	}
	if c.cfg.Shared {
		c.shared.ackedShared(now, &c.backoff, r, err)
	} else {
		c.ordered.acked(now, &c.backoff, r, err)
	}
}

func partitionResult(r *call.AckCallResult, n model.Partition) *model.Error {
	at := slices.IndexFunc(r.Results, func(x call.AckResult) bool { return x.Partition == n })
	if at < 0 {
		return answered(nil)
	}
	return r.Results[at].Err
}
