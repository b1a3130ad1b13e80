package subscription

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/group"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/core/internal/shareflow"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file applies package shareflow to the pulls of share consumers.

func isSharePull(consumer call.Consumer, scope *call.Scope) bool {
	return consumer == call.ConsumerShare && scope != nil
}

// isShareConsumer is false for a nil member.
func (mb *member) isShareConsumer() bool { return mb != nil && mb.consumer == call.ConsumerShare }

func (mb memberBacklog) held() shareflow.Held {
	return shareflow.Held{Messages: mb.leased, Since: mb.since, LatestDelivery: mb.latestDelivery}
}

// holdsBackGrant reports whether a share consumer's pull must wait before it reads, and then sets its wait limit.
func (d *sharedDelivery) holdsBackGrant(now model.Mono, req *call.Grant, resp *call.Granted, b *backlog, t *terms,
) bool {
	if !isSharePull(req.Consumer, req.Scope) {
		return false
	}
	c, session := d.worker(req.Member), d.ls.sessions[req.Member].joined
	var race shareflow.Race
	for i := range d.reservations {
		if r := &d.reservations[i]; r.session == session && r.expires > now && !r.scope.Equal(req.Scope) {
			race.Reserved += r.messages
		}
	}
	race.HasMessages = race.Reserved > 0 && d.supply(b, t).known > 0
	verdict := c.flow.Ask(now, req, b.member(session).held(), race)
	if !verdict.Waits {
		return false
	}
	resp.WaitLimit = verdict.Limit
	if verdict.Limit == 0 && req.Prefetches {
		resp.WaitLimit = prefetchWaitLimit(now.Sub(c.deliveredAt))
	}
	return true
}

// prefetchWaitLimit returns the wait limit of a busy member's prefetch. franz-go sends its acks only after that fetch,
// and is idle until then.
func prefetchWaitLimit(busyFor time.Duration) time.Duration {
	const busyPerIdle = 8
	return min(max(minWaitLimit, busyFor/busyPerIdle), maxLinger)
}

// refusesLease reports whether a share consumer has become busy since a pull's grant, and then responds to the pull.
// entry has the pulls that precede it in the next lease entry.
func (d *sharedDelivery) refusesLease(h group.Host, w *wait, mb *member, entry []leasePull) bool {
	req := w.req.(*call.Deliver)
	if !isSharePull(req.Consumer, req.Scope) || len(req.Ranges) == 0 {
		return false
	}
	isRepeated := len(d.st.given(mb.joined, mb.deliveryOf(req.Token))) > 0
	var proposed uint64
	for i := range entry {
		if p := &entry[i]; p.id == d.st.id && p.session == mb.joined {
			proposed += p.maxMessages()
			isRepeated = isRepeated || (req.Token != 0 && p.token == req.Token)
		}
	}
	if isRepeated {
		// The member is busy with the first try, whose response was lost. Only this one can hand it those messages.
		return false
	}
	t := d.m.terms(h, d.st.id)
	if d.worker(mb.id).flow.Admit(h.Now(), req.Scope, d.backlog(h, &t).member(mb.joined).held(), proposed) {
		return false
	}
	d.m.finish(h, w, &call.Delivered{Generation: d.st.generation}, nil)
	d.release(mb.joined, req.Scope)
	d.m.wake(h, d.st.id) // other members may have queued behind its reservation
	return true
}

// maxMessages returns how many messages a pull can get.
func (p *leasePull) maxMessages() (n uint64) {
	for i := range p.spans {
		n += uint64(p.spans[i].to - p.spans[i].from)
	}
	return min(n, p.messages)
}

// keepFewPartitions trims a share consumer's pull to its first partitions.
func (d *sharedDelivery) keepFewPartitions(p *leasePull, c *competing, plan *leasePlan) {
	if p.consumer != call.ConsumerShare || len(p.spans) <= 1 || c.flow.HasCredit(p.maxMessages()) {
		return
	}
	waiting := 0
	for i := range d.st.partitions {
		if d.known(plan.backlog, model.Partition(i), &plan.terms) > 0 {
			waiting++
		}
	}
	limit := c.flow.MaxPartitions(waiting, len(d.st.members))
	kept := map[model.Partition]bool{}
	p.spans = slices.DeleteFunc(p.spans, func(s leaseSpan) bool {
		if len(kept) < limit {
			kept[s.partition] = true
		}
		return !kept[s.partition]
	})
}

// keepFewKeys limits a share consumer's pull to its share of the keys that it has read. It settles a whole poll before
// it asks again, so it would otherwise take every key, and leave the other members idle.
func (d *sharedDelivery) keepFewKeys(p *leasePull, c *competing) {
	if p.consumer != call.ConsumerShare || !d.st.keyed {
		return
	}
	var deliverable uint64 // at a time
	seen := map[partitionKey]bool{}
	for _, span := range p.spans {
		for _, key := range span.keys {
			if id := (partitionKey{span.partition, key}); key == lease.NoKey || !seen[id] {
				seen[id] = true
				deliverable++
			}
		}
	}
	if !c.flow.HasCredit(deliverable) {
		members := uint64(len(d.st.members))
		p.messages = min(p.messages, (deliverable+members-1)/members)
	}
}
