package kafkaapi

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/kafka/sharegroup"
	"github.com/tapedeck/tapedeck/core/model"
)

// Clients drop their acknowledgements for a former leader, and with key order the keys of those records then wait until
// the locks expire. Any node's metadata can tell them of the new leader. A node therefore lets its share consumers
// finish before the Kafka leader changes: for all partitions when it stops, and for those whose raft leader has moved.
//
//	servesAll -> servesQuick   the release begins; consumers with key order get records only if they are quick
//	servesQuick -> servesNone  the others have finished, or their time is up; the quick ones finish too
const (
	servesAll int32 = iota
	servesQuick
	servesNone
)

// MaxKeyWait is half of the time that Kubernetes gives a pod to stop by default. kafkaleader.HandoverWait exceeds it.
const MaxKeyWait = 15 * time.Second

// keyRelease is the state of a release. The zero value has not begun.
type keyRelease struct{ service atomic.Int32 }

// consumerTest reports whether a consumer of a topic has some property.
type consumerTest = func(topic uuid, c *sharegroup.Consumer) bool

// ReleaseKeys stops acquiring records with key order, and waits up to limit for the acknowledgements of the acquired
// ones. It must precede the transfer of the node's leaderships. Only its first call has an effect.
func (s *Server) ReleaseKeys(ctx context.Context, limit time.Duration) {
	if !s.stop.service.CompareAndSwap(servesAll, servesQuick) {
		return
	}
	holdsKeys := func(_ uuid, c *sharegroup.Consumer) bool { return c.HoldsKeys(s.monotonic()) }
	if !s.finishRelease(ctx, &s.stop, limit, holdsKeys) {
		s.node.Log.Warn("stopping while share consumers hold records; their keys wait until the locks expire")
	}
}

// finishRelease takes a release from servesQuick on, and reports whether the consumers have finished in time.
func (s *Server) finishRelease(ctx context.Context, r *keyRelease, limit time.Duration, holdsKeys consumerTest) bool {
	quickWait := min(sharegroup.QuickHold, limit/2)
	isSlowHolder := func(topic uuid, c *sharegroup.Consumer) bool {
		return holdsKeys(topic, c) && !c.IsQuick(s.monotonic())
	}
	s.awaitNone(ctx, limit-quickWait, isSlowHolder)
	r.service.Store(servesNone)
	return s.awaitNone(ctx, quickWait, holdsKeys)
}

// awaitNone reports whether a moment came in time at which no share consumer matched.
func (s *Server) awaitNone(ctx context.Context, limit time.Duration, matches consumerTest) bool {
	const checkEvery = 10 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for s.shareSessions.HasConsumer(matches) {
		if !sleep(ctx, checkEvery) {
			return false
		}
	}
	return true
}

// acquirable returns those of a topic's partitions whose records the node still gives to a consumer.
func (s *Server) acquirable(c *sharegroup.Consumer, topic uuid, partitions []model.Partition) []model.Partition {
	if !c.KeyOrdered() {
		return partitions
	}
	isQuick := c.IsQuick(s.monotonic())
	withholds := func(r *keyRelease) bool {
		service := r.service.Load()
		return service == servesNone || (service == servesQuick && !isQuick)
	}
	if withholds(&s.stop) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(partitions), func(p model.Partition) bool {
		h := s.handovers.get(topic, p)
		return h != nil && withholds(&h.keyRelease)
	})
}

// handover releases the keys of some partitions of a topic, and then proposes their raft leaders as Kafka leaders.
type handover struct {
	keyRelease
	proposedAt atomic.Int64 // a model.Mono; 0: the release is not over
}

// hasHadItsTime reports whether the proposal should be in the catalog by now.
func (h *handover) hasHadItsTime(now model.Mono) bool {
	proposedAt := model.Mono(h.proposedAt.Load())
	return proposedAt != 0 && now.Sub(proposedAt) >= leaderCheckInterval
}

// handovers has the handovers of a node. It is safe for concurrent use, and its zero value is ready.
type handovers struct {
	mu          sync.Mutex
	byPartition map[handoverKey]*handover
}

type handoverKey struct {
	topic     uuid
	partition model.Partition
}

// get returns nil unless a partition has a handover.
func (hs *handovers) get(topic uuid, p model.Partition) *handover {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	return hs.byPartition[handoverKey{topic, p}]
}

// add reports whether the partition had no handover yet.
func (hs *handovers) add(topic uuid, p model.Partition, h *handover) bool {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	key := handoverKey{topic, p}
	if hs.byPartition[key] != nil {
		return false
	}
	if hs.byPartition == nil {
		hs.byPartition = map[handoverKey]*handover{}
	}
	hs.byPartition[key] = h
	return true
}

// remove ends a partition's handover, unless another one has replaced it.
func (hs *handovers) remove(topic uuid, p model.Partition, h *handover) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	if key := (handoverKey{topic, p}); hs.byPartition[key] == h {
		delete(hs.byPartition, key)
	}
}

// hasProposed reports whether one of a topic's partitions is about to get another Kafka leader, or has just got one.
func (hs *handovers) hasProposed(topic uuid, partitions []model.Partition) bool {
	return slices.ContainsFunc(partitions, func(p model.Partition) bool {
		h := hs.get(topic, p)
		return h != nil && h.proposedAt.Load() != 0
	})
}

// updateHandovers starts and ends the handovers of those partitions of a topic whose Kafka leader is this node.
func (s *Server) updateHandovers(topic uuid, t *call.TopicRouting, routing *call.GetRoutingResult, b *kafka.Brokers) {
	next := &handover{}
	next.service.Store(servesQuick)
	successors := map[model.Partition]call.PartitionLeader{}
	for i := range t.Partitions {
		p, route := model.Partition(i), &t.Partitions[i]
		if route.KafkaLeader.Node != routing.Self {
			continue
		}
		// The proposal has failed, or the partition has come back.
		if h := s.handovers.get(topic, p); h != nil && h.hasHadItsTime(s.monotonic()) {
			s.handovers.remove(topic, p, h)
		}
		hasMoved := route.Leader != routing.Self && b.ByNode[route.Leader].Reachable
		if !hasMoved || !routing.Current { // without a metadata leader, the record cannot change
			continue
		}
		if s.handovers.add(topic, p, next) {
			successors[p] = call.PartitionLeader{Group: route.Group, Node: route.Leader}
		}
	}
	if len(successors) > 0 {
		go s.handOver(topic, next, successors)
	}
}

func (s *Server) handOver(topic uuid, h *handover, successors map[model.Partition]call.PartitionLeader) {
	partitions := slices.Sorted(maps.Keys(successors))
	holdsKeys := func(id uuid, c *sharegroup.Consumer) bool {
		return id == topic && c.HoldsKeysOf(partitions, s.monotonic())
	}
	s.finishRelease(s.accepting, &h.keyRelease, MaxKeyWait, holdsKeys)
	h.proposedAt.Store(int64(s.monotonic()))
	s.node.Engine.Event(core.KeysReleased{Leaders: slices.Collect(maps.Values(successors))})

	// A fetch that has begun before the change must not acquire records after it.
	sleep(s.accepting, maxFetchWait+shareCallTimeout)
	for _, p := range partitions {
		s.handovers.remove(topic, p, h)
	}
}
