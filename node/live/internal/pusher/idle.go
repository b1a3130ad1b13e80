package pusher

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription"
)

const (
	// watchWait is the length of a topic's long poll, and so the longest delay after its response is lost.
	watchWait = 15 * time.Second
	// watchRetry separates the polls of a topic while one of its partitions is unavailable.
	watchRetry = 500 * time.Millisecond
)

// idleSet holds the workers that have found no message. A worker stays in it while its subscription's
// cursors are at the ends of their partitions. All workers of a topic share one long poll for those ends.
// A needless wake costs only a pull, so every doubt is resolved toward one.
type idleSet struct {
	ctx   context.Context
	cfg   *Config
	spawn func(func()) // starts a goroutine that the Pusher waits for

	mu      sync.Mutex
	watches map[watchKey]*watch
	policy  uint64         // the version at the last review
	scratch []model.Offset // reused by review
}

// watchKey includes the number of partitions, so that a topic that has grown gets a new watch.
type watchKey struct {
	topic      model.TopicID
	partitions int
}

// watch follows the ends of one topic's partitions. It stops after a poll at whose end nobody sleeps.
type watch struct {
	ends     []model.Offset // the partitions reach at least this far
	sleepers map[*sleeper]struct{}
}

// sleeper is one idle worker.
type sleeper struct {
	sub     *model.Subscription
	cursors []model.Offset
	watch   *watch
	woken   chan struct{} // closed when it leaves the set
}

// cursorsOf appends a subscription's cursors, unless the coordinator lacks some of the topic's partitions.
func cursorsOf(to []model.Offset, shard *core.Shard, sub *model.Subscription) []model.Offset {
	catalog, replica := shard.Catalog(), shard.Replica(sub.Coordinator)
	if catalog == nil || replica == nil {
		return nil
	}
	topic, exists := catalog.TopicByID(sub.Topic)
	coordinator, isCoordinator := replica.Machine().(*subscription.Machine)
	if !exists || !isCoordinator {
		return nil
	}
	to = coordinator.AppendCursors(to, sub.ID)
	if len(to) != len(topic.Partitions) {
		return nil
	}
	return to
}

// add returns a sleeper, which the caller must wake in the end. It may be awake already.
func (s *idleSet) add(sub *model.Subscription, cursors []model.Offset) *sleeper {
	k := &sleeper{sub: sub, cursors: cursors, woken: make(chan struct{})}
	if len(cursors) == 0 {
		close(k.woken)
		return k
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	key := watchKey{sub.Topic, len(cursors)}
	w := s.watches[key]
	if w == nil {
		w = &watch{ends: slices.Clone(cursors), sleepers: map[*sleeper]struct{}{}}
		s.watches[key] = w
		s.spawn(func() { s.follow(key, sub.TopicName, w) })
	}
	k.watch = w
	w.sleepers[k] = struct{}{}
	if k.hasBacklog() {
		k.wakeLocked()
	}
	return k
}

func (k *sleeper) hasBacklog() bool {
	for p, cursor := range k.cursors {
		if cursor < k.watch.ends[p] {
			return true
		}
	}
	return false
}

func (k *sleeper) wakeLocked() {
	if k.watch != nil {
		delete(k.watch.sleepers, k)
		k.watch = nil
		close(k.woken)
	}
}

func (s *idleSet) wake(k *sleeper) {
	s.mu.Lock()
	defer s.mu.Unlock()
	k.wakeLocked()
}

// review wakes the workers whose cursors have changed, as after a seek. After a change of permissions it
// wakes all, so that their status shows whether they may still read. It runs on the shard's goroutine.
func (s *idleSet) review(shard *core.Shard) {
	s.mu.Lock()
	defer s.mu.Unlock()
	policy := auth.PolicyOf(shard.Catalog()).Version
	policyChanged := policy != s.policy
	s.policy = policy
	for _, w := range s.watches {
		for k := range w.sleepers {
			s.scratch = cursorsOf(s.scratch[:0], shard, k.sub)
			if policyChanged || !slices.Equal(s.scratch, k.cursors) {
				k.wakeLocked()
			}
		}
	}
}

// count returns the number of idle workers.
func (s *idleSet) count() (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.watches {
		n += len(w.sleepers)
	}
	return n
}

// follow polls a topic. It is the only writer of w.ends, and so reads them without the lock.
func (s *idleSet) follow(key watchKey, topic string, w *watch) {
	for {
		poll := &call.LocatePartitions{Poll: true, Wait: watchWait}
		for p, end := range w.ends {
			poll.Positions = append(poll.Positions, call.Position{Topic: topic, Partition: model.Partition(p),
				Locate: call.Locate{Where: model.Start{Kind: model.StartLatest}, Offset: end}})
		}
		// The ends are only hints. The pulls that follow have the permissions of their subscriptions.
		result, err := s.cfg.Ask(s.ctx, "", poll, watchWait)
		located, _ := result.(*call.LocatePartitionsResult)
		if !s.update(key, w, located, err) {
			return
		}
		if slices.ContainsFunc(located.Positions, func(p call.LocatedPosition) bool { return p.Err != nil }) {
			select {
			case <-time.After(watchRetry):
			case <-s.ctx.Done():
			}
		}
	}
}

// update takes the outcome of a poll, and reports whether the watch goes on.
func (s *idleSet) update(key watchKey, w *watch, located *call.LocatePartitionsResult, err *model.Error) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		for p, position := range located.Positions {
			if position.Located != nil {
				w.ends[p] = position.HighWatermark
			}
		}
	}
	for k := range w.sleepers {
		if err != nil || k.hasBacklog() {
			k.wakeLocked()
		}
	}
	if len(w.sleepers) == 0 {
		delete(s.watches, key)
	}
	return len(w.sleepers) > 0
}
