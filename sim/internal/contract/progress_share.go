package contract

import (
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/kafka/sharegroup"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/clientlib"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// The progress run of some seeds has Kafka share consumers as its workers (progress_share_worker.go).

// The invariants that such a run adds to those of package progress.
const (
	keyHasOneConsumer = "a locked key has one share consumer"
	locksLast         = "no lock expires in a share consumer's buffer"
	pollHasOneNode    = "a share consumer holds the records of one node"
)

// pollTime is the work in a full response. Two of them fit into a lock, as Kafka needs for a client that prefetches.
const pollTime = 12 * time.Second

func hasShareWorkers(seed uint64) bool { return seed%7 == 3 }

// shareRun has brokers of its own, which only decide how the clients divide the partitions among their sessions.
type shareRun struct {
	*progressRun
	brokers []int // the running ones
	workers []*shareWorker
	started int
	// stoppedAt is when a broker last stopped. Its records may still be in buffers, before those of the others.
	stoppedAt time.Duration
}

func drawSharePlan(s *random.Stream) progressPlan {
	p := progressPlan{
		nodes:      1,
		partitions: random.Pick(s, 1, 3, 3, 4),
		keys:       random.Pick(s, 4, 10, 1000),
		job:        random.Pick(s, 200*time.Millisecond, 2*time.Second, pollTime),
		handlers:   1,
		settings:   drawProgressSettings(s),
	}
	p.backlog = random.Pick(s, 1, 4, 8) * int(pollTime/p.job)
	p.settings.Mode = model.ModeShared
	p.settings.KeyOrdered = s.IntN(3) > 0
	p.settings.AckDeadline = model.DefaultShareAckDeadline
	if p.settings.KeyOrdered {
		p.job = max(p.job, 2*time.Second) // a response has one record of each key, and quick ones would cost many events
		// An isolated last attempt would also wait for the locks of a stopped node.
		p.settings.MaxAttempts = 0
		p.settings.DeadLetterTopic = ""
	}
	return p
}

func drawnShareProgress(c *cluster) {
	r := &shareRun{progressRun: c.startProgressRun(drawSharePlan(c.rand)), brokers: []int{0, 1, 2}}
	for range random.Pick(r.events, 1, 2, 3) {
		r.addShareWorker()
	}
	events := []struct {
		name string
		run  func()
	}{
		{"a node stops or returns", r.stopOrStartBroker},
		{"a share consumer joins", r.addShareWorker},
		{"a share consumer is killed", r.killShareWorker},
		{"a share consumer hangs", func() { random.Pick(r.events, r.workers...).hangs = true }},
		{"a backlog arrives", func() { r.publishMixed(r.plan.backlog) }},
	}
	for i := range 5 {
		r.observe(r.events.Between(tick, 10*tick))
		event := random.Pick(r.events, events...)
		if i == 0 && r.plan.settings.KeyOrdered {
			event = events[0]
		}
		r.Trace.Say(r.Loop.Now, "all", world.KindPhase, "%s", event.name)
		event.run()
	}
	r.finishRun()
	for _, w := range r.workers {
		w.isDead = true
	}
}

func (r *shareRun) addShareWorker() {
	r.started++
	w := r.newShareWorker(fmt.Sprint("share-", r.started))
	r.workers = append(r.workers, w)
	w.step()
}

// killShareWorker replaces the last worker.
func (r *shareRun) killShareWorker() {
	i := r.events.IntN(len(r.workers))
	r.workers[i].kill()
	r.workers = slices.Delete(r.workers, i, i+1)
	if len(r.workers) == 0 {
		r.addShareWorker()
	}
}

// stopOrStartBroker stops the broker that holds a worker's oldest records, or starts the stopped one.
func (r *shareRun) stopOrStartBroker() {
	if len(r.brokers) < shareBrokers {
		r.brokers = []int{0, 1, 2}
	} else {
		stopped := 0
		if w := random.Pick(r.events, r.workers...); len(w.buffer) > 0 {
			stopped = w.buffer[0].session.broker
		}
		r.brokers = slices.Delete(r.brokers, stopped, stopped+1)
		r.stoppedAt = r.Loop.Now
		for _, w := range r.workers {
			w.endSession(stopped, sharegroup.NodeStopped)
		}
	}
	for _, w := range r.workers {
		w.step()
	}
}

// ledBy returns the partitions that clients fetch from a broker.
func (r *shareRun) ledBy(broker int) (partitions []model.Partition) {
	for p := range r.plan.partitions {
		leader := p % shareBrokers
		if !slices.Contains(r.brokers, leader) {
			leader = r.brokers[p%len(r.brokers)]
		}
		if leader == broker {
			partitions = append(partitions, model.Partition(p))
		}
	}
	return partitions
}

// checkResponse judges records that are about to enter a worker's buffer.
func (r *shareRun) checkResponse(w *shareWorker, got *shareResponse) {
	isOfOtherNode := func(held *shareResponse) bool { return held.session != got.session && !held.session.isClosed }
	if !w.prefetches && !w.hangs && !r.hasStoppedLately() && slices.ContainsFunc(w.buffer, isOfOtherNode) {
		r.Violate(pollHasOneNode, "%s got %v while it held records of another node (%v)", w.member.ID, got.messages[0],
			&r.plan)
	}
	if !r.plan.settings.KeyOrdered {
		return
	}
	for _, other := range r.workers {
		for _, held := range other.buffer {
			at := slices.IndexFunc(got.records, func(m *clientlib.Message) bool {
				return slices.ContainsFunc(held.records, func(h *clientlib.Message) bool { return h.Key == m.Key })
			})
			if at >= 0 && r.isLocked(held) {
				r.Violate(keyHasOneConsumer, "%s got %v while %s had a record of its key, locked for another %v (%v)",
					w.member.ID, got.messages[at], other.member.ID, held.expires-r.Loop.Now, &r.plan)
			}
		}
	}
}

// checkFinished judges records that a worker has just handled.
func (r *shareRun) checkFinished(w *shareWorker, done *shareResponse) {
	if !r.isLocked(done) && !r.hasStoppedLately() {
		r.Violate(locksLast, "%s finished %v after its lock had expired (%v)", w.member.ID, done.messages[0], &r.plan)
	}
}

// isLocked allows for the time that the response has taken.
func (r *shareRun) isLocked(held *shareResponse) bool { return r.Loop.Now < held.expires-tick }

func (r *shareRun) hasStoppedLately() bool {
	return r.stoppedAt != 0 && r.Loop.Now-r.stoppedAt < 2*r.plan.settings.AckDeadline
}
