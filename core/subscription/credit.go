package subscription

import (
	"math"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// credit is what a member may get now. Grants, watches and deliveries of both modes all ask creditOf. Which messages
// the member gets within its credit is up to the mode.
type credit struct {
	// isSuspended withholds even the messages that the member holds and asks for again.
	isSuspended bool
	messages    uint64
	bytes       uint64 // the last message may exceed them
	retries     uint64 // the part of messages that may have failed before
}

const unlimited = math.MaxUint64

var unlimitedCredit = credit{messages: unlimited, bytes: unlimited, retries: unlimited}

// isPaced reports whether an open breaker limits the retries.
func (c *credit) isPaced() bool { return c.retries != unlimited }

// keyLimit returns how many messages of one key a member may hold, or 0 for any number. A paced retry comes alone,
// because Google's libraries run a key's later messages even after a nack.
func (c *credit) keyLimit(own call.FlowControl) int {
	if c.isPaced() {
		return 1
	}
	return int(own.PerKey())
}

// pullLimits are those that a pull states itself.
type pullLimits struct {
	inFlight uint32         // 0: none
	detached *call.Detached // may be nil
	scope    *call.Scope
}

func limitsOfGrant(req *call.Grant) pullLimits {
	return pullLimits{req.MaxInFlight, req.Detached, req.Scope}
}

func limitsOfDelivery(req *call.Deliver) pullLimits {
	return pullLimits{req.MaxInFlight, req.Detached, req.Scope}
}

// memberTerms returns the terms of a member's pull, with its credit.
func (s scope) memberTerms(h group.Host, mb *state.Member, own pullLimits) terms {
	t := s.m.terms(h, s.st.ID())
	t.scope = own.scope
	if own.inFlight > 0 {
		// A client's own limit is for the messages that it has.
		t.member = min(t.member, uint64(own.inFlight)+s.m.delivery(s.st).unreceived(h, mb, &t))
	}
	t.credit = s.creditOf(h, mb, own, &t)
	return t
}

// creditOf decides what a member may get now. Each step can only lower the credit.
func (s scope) creditOf(h group.Host, mb *state.Member, own pullLimits, t *terms) credit {
	now, c := h.Now(), unlimitedCredit

	isDraining := s.ls.sessions[mb.ID()].drain != nil
	if s.st.Pause().On || isDraining {
		return credit{isSuspended: true}
	}

	if record := s.pullerRecord(mb); t.breaker && (s.isBreakerOpen() || s.ls.breaker.isOpenFor(record)) {
		c.retries = 1
		if now < record.retryAt {
			c.retries = 0
		}
	}

	switch d := s.m.delivery(s.st).(type) {
	case *orderedDelivery:
		c.messages = d.room(mb.ID(), t)
	case *sharedDelivery:
		b, worker := d.backlog(h, t), d.worker(mb.ID())
		held := b.member(mb.Joined())
		c.messages = b.room(mb.Joined(), t)
		c.bytes = worker.byteRoom(now, held, own.detached) // its own limit, and Pub/Sub's send window
		isBusyShareConsumer := own.scope != nil && worker.flow.IsBusy(now, held.held())
		if c.bytes == 0 || isBusyShareConsumer || d.seekWait.blocksDelivery(h) {
			c.messages = 0
		}
	}
	return c
}

// withoutRetries returns the terms for untried messages alone.
func (t *terms) withoutRetries() terms {
	untried := *t
	untried.credit.retries = 0
	return untried
}

// keepRetries trims a shared pull to the retries that its credit allows. Pulls of one entry get different ones.
func (l *leasePlan) keepRetries(p *state.LeasePull, left uint64) {
	var kept []state.LeaseSpan
	for _, span := range p.Spans {
		part, from := l.noted(span.Partition), span.From
		for i := part.FailedAt(span.From); i < len(part.Failed()) && part.Failed()[i].Offset() < span.To; i++ {
			at := state.Place{Partition: span.Partition, Offset: part.Failed()[i].Offset()}
			if left > 0 && l.mayRetry(part, at) {
				left--
				continue
			}
			if from < at.Offset {
				kept = append(kept, span.Slice(from, at.Offset))
			}
			from = at.Offset + 1
		}
		if from < span.To {
			kept = append(kept, span.Slice(from, span.To))
		}
	}
	p.Spans = kept
}

// mayRetry reports whether a failed message is ready, and no earlier pull of the entry names it.
func (l *leasePlan) mayRetry(part notedPartition, at state.Place) bool {
	for _, span := range l.spans {
		if span.Partition == at.Partition && span.From <= at.Offset && at.Offset < span.To {
			return false
		}
	}
	if l.st.Keyed() {
		return l.backlog.partitions[at.Partition].heads.Has(at.Offset) || l.backlog.isolated[at] != notIsolated
	}
	return !part.Leases().IsLeased(at.Offset) && !part.withheld(at.Offset, l.now, &l.terms)
}

// hasRetry reports whether a pull names a message that has failed.
func (l *leasePlan) hasRetry(p *state.LeasePull) bool {
	for _, span := range p.Spans {
		part := l.st.Partition(span.Partition)
		if i := part.FailedAt(span.From); i < len(part.Failed()) && part.Failed()[i].Offset() < span.To {
			return true
		}
	}
	return false
}

// retryEnd returns where the retries that a credit allows end a range of an ordered partition, or state.NoEnd.
func (mem *partitionMemory) retryEnd(part *state.Partition, from model.Offset, c *credit) model.Offset {
	i := part.FailedAt(max(from, mem.leased))
	if !c.isPaced() || i == len(part.Failed()) {
		return state.NoEnd
	}
	retry := part.Failed()[i].Offset()
	if retry == from && c.retries > 0 {
		return retry + 1
	}
	return retry
}

// nextToRetry returns the partition of an ordered delivery whose retry has waited longest. The order of the pulls alone
// could pass over one for ever.
func (d *orderedDelivery) nextToRetry(ranges []call.Range) (next model.Partition, isAny bool) {
	for _, r := range ranges {
		mem := d.at(r.Partition)
		isRetry := r.From >= mem.leased && d.st.Partition(r.Partition).Failure(r.From) != nil
		if isRetry && (!isAny || mem.deliveredAt < d.at(next).deliveredAt) {
			next, isAny = r.Partition, true
		}
	}
	return next, isAny
}
