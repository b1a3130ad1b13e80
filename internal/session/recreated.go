package session

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/model"
)

// A topic can be deleted and created again under a producer, with another partition count. Requests
// carry the topic's ID, so nodes refuse them. The refused partition pauses until the topic has been
// read again. If the ID has changed, the producer waits for its requests in flight and then assigns
// all pending messages to the new topic's partitions.

// suggestsRecreation reports whether a batch's error may come from another topic with the same name.
func suggestsRecreation(err *model.Error) bool {
	lacksPartition := err.Code == model.InvalidArgument && err.Field == "partition"
	return err.Code == model.NotFound || lacksPartition
}

// pause stops a partition until a GetTopic request that starts later has succeeded.
func (p *Producer) pause(q *partition) {
	q.pausedAt = p.lastID
	p.stale = true
}

// resume ends the pauses that began before the GetTopic request with the given ID.
func (p *Producer) resume(request uint64) {
	for _, q := range p.order {
		if q.pausedAt < request {
			q.pausedAt = 0
		} else {
			p.stale = true
		}
	}
}

// failPaused fails the batches that wait for a topic which cannot be read.
func (p *Producer) failPaused(q *partition, err *model.Error) {
	if q.pausedAt == 0 {
		return
	}
	for _, b := range slices.Clone(q.queue) {
		if b.id == 0 {
			q.remove(b)
			p.drop(q, b, err)
			q.resetting = !p.cfg.NoProducer
		}
	}
}

// switchTopic moves the pending messages to the recreated topic, once no request is in flight.
func (p *Producer) switchTopic() {
	if p.recreated == nil || len(p.flights) > 0 {
		return
	}
	for _, q := range p.order {
		for _, b := range q.all() {
			if b.open {
				p.drop(q, b, model.Reasoned(model.Unavailable, model.ReasonUnknownOutcome, 0,
					"an attempt got no response, and topic %q has been deleted and created again", p.cfg.Topic))
				continue
			}
			for _, m := range b.messages {
				m.named = m.named && !m.pinned
				m.pinned = false
				p.waiting = append(p.waiting, m)
			}
		}
		// The sequences begin at 0 again, which needs a new epoch.
		*q = partition{number: q.number, identity: q.identity, window: p.cfg.InFlight, resetting: !p.cfg.NoProducer}
		p.settle(q)
	}
	topic := p.recreated
	p.recreated = nil
	p.known = false
	p.useTopic(topic)
}
