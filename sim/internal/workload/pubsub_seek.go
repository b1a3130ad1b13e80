package workload

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

const (
	pubsubSeekWaits = "a seek waits for buffered messages"

	probeSeekWithBuffered = "seek while a subscriber holds keys"
)

// pubsubSeek is a seek of all partitions to their start. Its generation delivers every message again.
type pubsubSeek struct {
	sent       time.Duration
	term       uint64           // of the coordinator's leader when it was sent; 0: there was none
	generation model.Generation // 0: the outcome is unknown
}

// seekLater seeks every few seconds, until the cluster is healed.
func (p *pubsubLoad) seekLater() {
	w := p.run.World
	w.Loop.After(p.rand.Between(pubsubLease/4, 3*pubsubLease), func() {
		if p.run.healed {
			return
		}
		p.seek()
		p.seekLater()
	})
}

func (p *pubsubLoad) seek() {
	w := p.run.World
	seek := &pubsubSeek{sent: w.Loop.Now, term: p.leaderTerm()}
	p.seeks = append(p.seeks, seek)
	q := &call.Seek{Subscription: p.sub.Ref(), To: model.Start{Kind: model.StartEarliest}}
	w.Call(random.Pick(p.rand, w.Nodes...), "pubsub", q, time.Second, func(result call.ClientResult, err *model.Error) {
		w.CheckError(q, err)
		if err != nil {
			return
		}
		seek.generation = result.(*call.SeekResult).Generation
		if slices.ContainsFunc(p.subscribers, (*subscriber).holdsKey) {
			w.Probe(probeSeekWithBuffered)
		}
	})
}

func (s *subscriber) holdsKey() bool {
	return slices.ContainsFunc(s.Held, func(d *received) bool { return d.Key != 0 })
}

// leaderTerm returns the term of the coordinator's leader, or 0 if it has none.
func (p *pubsubLoad) leaderTerm() uint64 {
	leader := p.run.World.LeaderOf(p.sub.Coordinator)
	if leader == nil {
		return 0
	}
	return leader.Host.Shard().Replica(p.sub.Coordinator).View().Term
}

// firstSeekAfter returns the earliest seek that may have ended a generation, or nil.
func (p *pubsubLoad) firstSeekAfter(generation model.Generation) *pubsubSeek {
	for _, seek := range p.seeks {
		if seek.generation == 0 || seek.generation > generation {
			return seek
		}
	}
	return nil
}

// checkSeekWaited judges a delivery after a seek, while a subscriber holds one whose lease had lasted until the seek.
func (p *pubsubLoad) checkSeekWaited(by *subscriber, d *received, holder *subscriber, old *received) {
	w := p.run.World
	seek := p.firstSeekAfter(old.Generation)
	if seek == nil || old.Key == 0 || p.mayBeDeleted(old.At) {
		return
	}
	// docs/reference/pubsub.md: "It resumes earlier if none is acked or nacked within the ack deadline (at most a
	// minute), or after a failover".
	if w.Loop.Now >= leaseFrom(seek.sent) {
		return
	}
	hasSameLeader := seek.term != 0 && seek.term == p.leaderTerm() && seek.term == w.HighestTerms()[p.sub.Coordinator]
	if hasSameLeader {
		w.Violate(pubsubSeekWaits, "%s received %d@%d of generation %d while %s holds %d@%d of generation %d", by.name,
			d.At.Partition, d.At.Offset, d.Generation, holder.name, old.At.Partition, old.At.Offset, old.Generation)
	}
}

// isFenced reports whether an ack has failed because of a seek.
func isFenced(result call.ClientResult, err *model.Error, d *received) bool {
	if err != nil {
		return err.Reason == model.ReasonFenced
	}
	return slices.ContainsFunc(result.(*call.AckCallResult).Results, func(r call.AckResult) bool {
		return r.Partition == d.At.Partition && r.Err != nil && r.Err.Reason == model.ReasonFenced
	})
}
