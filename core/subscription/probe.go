package subscription

import (
	"math"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// This file chooses the probes of an open breaker in shared mode. A grant lists candidates of one message each, and the
// pull gets the first that it can read:
//
//	newest   the last untried message, unless a later one has failed; good messages most likely follow the bad ones
//	sample   an untried message from anywhere, because good ones may also lie between two bursts
//	retry    a failed message from anywhere, if possible one that has not been a probe in this round
//
// The grant also lists the ends of the logs. Reading there leases nothing, but shows newer messages and their keys.

// probeCandidates has at most one range of each kind for each partition.
type probeCandidates struct {
	ends, newest, samples, retries, repeats []offered
}

// offerProbe returns the ranges of a grant while the breaker is open.
func (d *sharedDelivery) offerProbe(h group.Host, c *competing, t *terms) []offered {
	found := d.findProbes(h, t)
	untriedProbes, _ := d.ls.gate.ProbeCounts()
	// Under heavy traffic, a read at the end always finds more.
	newest := slices.Concat(found.ends, found.newest)
	if c.overtaken >= maxLookAheads {
		newest = slices.Concat(found.newest, found.ends)
	}
	untried := slices.Concat(newest, found.samples)
	if isSampleNext := untriedProbes%2 == 1 || c.overtaken > maxLookAheads; isSampleNext {
		untried = slices.Concat(found.samples, newest)
	}
	failed := slices.Concat(found.retries, found.repeats)
	if t.admits.FailedFirst {
		return slices.Concat(failed, untried)
	}
	return slices.Concat(untried, failed)
}

func (d *sharedDelivery) findProbes(h group.Host, t *terms) (found probeCandidates) {
	untriedProbes, failedProbes := d.ls.gate.ProbeCounts()
	// A random start passes over partitions that cannot be read, and cannot fall into step with the kinds of probes.
	first := int(h.Rand() % uint64(len(d.st.Partitions())))
	for i := range d.st.Partitions() {
		p := model.Partition((first + i) % len(d.st.Partitions()))
		if !t.scope.Has(p) {
			continue
		}
		failed := d.retriable(h, p, t)
		if unprobed := d.unprobed(p, failed); len(unprobed) > 0 {
			found.retries = append(found.retries, single(p, sample(unprobed, failedProbes)))
		} else if len(failed) > 0 {
			found.repeats = append(found.repeats, single(p, sample(failed, failedProbes)))
		}
		if !t.admits.Untried {
			continue
		}
		part, untried := d.st.Partition(p), d.untried(h, p, t)
		if t.windowRoom(part) > 0 {
			end := call.Range{Partition: p, From: d.knownEnd(p), Attempt: 1}
			if d.st.Keyed() { // keys are recorded without a gap
				end.From = part.Edge()
			}
			found.ends = append(found.ends, offered{Range: end})
		}
		if len(untried) == 0 {
			continue
		}
		newest, sampled := untried[len(untried)-1].To-1, sample(untried, untriedProbes)
		isNewest := part.FailedAt(newest) == len(part.Failed())
		if isNewest {
			found.newest = append(found.newest, single(p, newest))
		}
		if !isNewest || sampled != newest {
			found.samples = append(found.samples, single(p, sampled))
		}
	}
	return found
}

// sample returns the nth sample of a set. Multiples of the golden ratio spread evenly, however many there are.
func sample(set state.Intervals, n uint64) model.Offset {
	_, fraction := math.Modf(float64(n) * math.Phi)
	return set.AtFraction(fraction)
}

func single(p model.Partition, o model.Offset) offered {
	return offered{Range: call.Range{Partition: p, From: o, To: o + 1, Attempt: 1}}
}

// untried returns the known messages of a partition that have never failed, and that any member could take.
func (d *sharedDelivery) untried(h group.Host, p model.Partition, t *terms) state.Intervals {
	part, withoutRetries := d.noted(p), t.withoutRetries()
	pb := &d.backlog(h, &withoutRetries).partitions[p]
	if d.st.Keyed() {
		return pb.heads
	}
	if t.windowRoom(part.Partition) == 0 {
		return nil
	}
	shut := pb.unavailable(part, 0, h.Now(), &withoutRetries)
	shut.AddAll(part.Acked(), 0)
	return shut.Holes(part.Cursor(), d.knownEnd(p))
}

// retriable returns the failed messages of a partition that any member could take.
func (d *sharedDelivery) retriable(h group.Host, p model.Partition, t *terms) (ready state.Intervals) {
	if !t.admits.Failed {
		return nil
	}
	part, heads := d.noted(p), d.backlog(h, t).partitions[p].heads
	for i := range part.Failed() {
		o := part.Failed()[i].Offset()
		awaitsKey := d.st.Keyed() && !heads.Has(o)
		if !awaitsKey && !part.Leases().IsLeased(o) && !part.withheld(o, h.Now(), t) {
			ready.Push(o)
		}
	}
	return ready
}

// unprobed returns those failed messages that have not been a probe in this round.
func (d *sharedDelivery) unprobed(p model.Partition, failed state.Intervals) (out state.Intervals) {
	notes, round := d.noted(p).notes, d.ls.gate.Round()
	for _, x := range failed {
		for o := x.From; o < x.To; o++ {
			if notes.find(o).probedIn != round {
				out.Push(o)
			}
		}
	}
	return out
}

// hasUntried implements delivery.
func (d *sharedDelivery) hasUntried(h group.Host) bool {
	all := d.m.terms(h, d.st.ID())
	t := all.withoutRetries()
	return d.supply(d.backlog(h, &t), &t).known > 0
}

// hasUntried implements delivery. Probes reach the first message of every partition, so no search is needed.
func (*orderedDelivery) hasUntried(group.Host) bool { return false }

// chooseProbe reduces a pull to its first candidate that is still allowed.
func (l *leasePlan) chooseProbe(p *state.LeasePull) {
	l.scanKeys(p)
	i := slices.IndexFunc(p.Spans, func(span state.LeaseSpan) bool {
		part := l.noted(span.Partition)
		isAllowed := l.terms.admits.Untried || part.Failure(span.From) != nil
		return span.To == span.From+1 && isAllowed && l.eligible(part, span.From)
	})
	if i < 0 {
		p.Spans = nil
		return
	}
	p.Spans = p.Spans[i : i+1]
}
