package subscription

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// This file applies the rules in shareflow*.go to the pulls of share consumers.

func isSharePull(consumer call.Consumer, scope *call.Scope) bool {
	return consumer == call.ConsumerShare && scope != nil
}

func (mb memberBacklog) held() shareHeld {
	return shareHeld{Messages: mb.leased, Since: mb.since, LatestDelivery: mb.latestDelivery}
}

// yieldsToOwnPull reports whether a share consumer's pull must let another of its pulls read first, and then sets its
// wait limit.
func (d *sharedDelivery) yieldsToOwnPull(now model.Mono, req *call.Grant, resp *call.Granted, b *backlog, t *terms,
) bool {
	if !isSharePull(req.Consumer, req.Scope) {
		return false
	}
	c, session := d.worker(req.Member), d.ls.sessions[req.Member].joined
	var race shareRace
	for i := range d.reservations {
		if r := &d.reservations[i]; r.session == session && r.expires > now && !r.scope.Equal(req.Scope) {
			race.Reserved += r.messages
		}
	}
	race.HasMessages = race.Reserved > 0 && d.supply(b, t).known > 0
	verdict := c.flow.Race(now, req.Scope, race)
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
func (d *sharedDelivery) refusesLease(h group.Host, w *wait, mb *state.Member, entry []state.LeasePull) bool {
	req := w.req.(*call.Deliver)
	if !isSharePull(req.Consumer, req.Scope) || len(req.Ranges) == 0 {
		return false
	}
	isRepeated := len(d.st.Given(mb.Joined(), mb.DeliveryOf(req.Token))) > 0
	var proposed uint64
	for i := range entry {
		if p := &entry[i]; p.ID == d.st.ID() && p.Session == mb.Joined() {
			proposed += p.MaxMessages()
			isRepeated = isRepeated || (req.Token != 0 && p.Token == req.Token)
		}
	}
	if isRepeated {
		// The member is busy with the first try, whose response was lost. Only this one can hand it those messages.
		return false
	}
	t := d.m.terms(h, d.st.ID())
	if d.worker(mb.ID()).flow.Admit(h.Now(), req.Scope, d.backlog(h, &t).member(mb.Joined()).held(), proposed) {
		return false
	}
	d.m.finish(h, w, &call.Delivered{Generation: d.st.Generation()}, nil)
	d.release(mb.Joined(), req.Scope)
	d.m.wake(h, d.st.ID()) // other members may have queued behind its reservation
	return true
}

// keepFewPartitions trims a share consumer's pull to its first partitions.
func (d *sharedDelivery) keepFewPartitions(p *state.LeasePull, c *competing, plan *leasePlan) {
	if p.Consumer != call.ConsumerShare || len(p.Spans) <= 1 || c.flow.hasCredit(p.MaxMessages()) {
		return
	}
	waiting := 0
	for i := range d.st.Partitions() {
		if d.known(plan.backlog, model.Partition(i), &plan.terms) > 0 {
			waiting++
		}
	}
	limit := c.flow.maxPartitions(waiting, len(d.st.Members()))
	kept := map[model.Partition]bool{}
	p.Spans = slices.DeleteFunc(p.Spans, func(s state.LeaseSpan) bool {
		if len(kept) < limit {
			kept[s.Partition] = true
		}
		return !kept[s.Partition]
	})
}

// keepFewKeys limits a share consumer's pull to its share of the keys that it has read. It settles a whole poll before
// it asks again, so it would otherwise take every key, and leave the other members idle.
func (d *sharedDelivery) keepFewKeys(p *state.LeasePull, c *competing) {
	if p.Consumer != call.ConsumerShare || !d.st.Keyed() {
		return
	}
	var deliverable uint64 // at a time
	seen := map[partitionKey]bool{}
	for _, span := range p.Spans {
		for _, key := range span.Keys {
			if id := (partitionKey{span.Partition, key}); key == lease.NoKey || !seen[id] {
				seen[id] = true
				deliverable++
			}
		}
	}
	if !c.flow.hasCredit(deliverable) {
		members := uint64(len(d.st.Members()))
		p.Messages = min(p.Messages, (deliverable+members-1)/members)
	}
}
