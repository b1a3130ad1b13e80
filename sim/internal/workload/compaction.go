package workload

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// The invariants of compaction that the history cannot show. The checker finds removals that are not allowed.
const (
	compactionRemoves = "compaction removes replaced messages"

	probeCompactedGap = "final log has gaps from compaction"
)

// compactionLoad sets the cleanup policy of the first topic, which all other clients use as usual.
type compactionLoad struct {
	*Client
	topic   string
	cleanup model.Cleanup
	busy    bool // a change of the policy is being retried
	active  bool // the last change was to compaction, and has succeeded

	complete bool // the whole topic was compacted after the last publish
}

func (r *Runner) startCompaction() {
	o := &r.World.Opts
	if o.Load.Compact == 0 {
		return
	}
	k := &compactionLoad{Client: r.NewClient("compaction"), topic: o.Topics[0].Name}
	r.compaction = k
	k.cleanup = model.Cleanup{Policy: model.CleanupCompact, MaxLag: 3 * time.Second,
		MinLag: random.Pick(k.rand, 0, 0, 2*time.Second)}
	if lag := o.Load.MinLag; lag > 0 {
		k.cleanup.MinLag, k.cleanup.MaxLag = lag, lag+2*time.Second
	}
	if r.retains() {
		k.cleanup.Policy = model.CleanupCompactDelete
	}
	// Without good clocks the run cannot wait for compaction, and a tombstone could expire while the final log is read.
	if !r.World.UnsupportedClocks {
		k.cleanup.TombstoneRetention = random.Pick(k.rand, 0, 2*time.Second, 2*time.Second)
	}
	r.expiresTombstones = k.cleanup.TombstoneRetention > 0
	switch o.Load.Compact {
	case config.CompactFromStart:
		k.setPolicy(true)
	case config.CompactLater:
		k.later(k.rand.Between(0, o.Safety*3/4), func() { k.setPolicy(true) })
	default:
		k.repeat(2*time.Second, func() { k.setPolicy(!k.active) })
	}
}

// setPolicy retries until the change succeeds.
func (k *compactionLoad) setPolicy(compact bool) {
	if k.busy {
		return
	}
	cleanup := k.cleanup
	if !compact {
		cleanup = model.Cleanup{Policy: model.CleanupDelete}
	}
	q := &call.Admin{Request: &call.WithOptions{Request: &call.UpdateTopic{Name: k.topic},
		Options: call.Options{Cleanup: cleanup}}, Force: true}
	k.busy = true
	k.Ask(q, 3*time.Second, func(_ call.ClientResult, err *model.Error) {
		if err == nil {
			k.busy, k.active = false, compact
			return
		}
		k.later(300*time.Millisecond, func() {
			k.busy = false
			k.setPolicy(compact)
		})
	})
}

// awaitCompacted makes the topic compacted, if it is not, and requires that the maximum lag is kept.
func (r *Runner) awaitCompacted() string {
	k := r.compaction
	if k == nil {
		return ""
	}
	defer func() { k.dead = true }()
	stuck := r.awaitCompaction(k.backlog)
	if r.World.LacksGoodClocks() {
		return ""
	}
	return stuck
}

// compactUnderWrites requires that the first partition's messages are compacted while newer ones keep arriving,
// which are too young for it.
func (r *Runner) compactUnderWrites() string {
	k := r.compaction
	if k == nil || r.World.Opts.Load.MinLag == 0 || r.World.LacksGoodClocks() {
		return ""
	}
	writer := r.NewClient("steady writer")
	written, due := 0, model.Offset(math.MaxUint64)
	over := false
	var write func()
	write = func() {
		if over {
			return
		}
		written++
		m := r.value(writer, written)
		m.Key = r.keyIn(k.topic, 0, "steady")
		q := &call.Publish{Topic: k.topic, HasPartition: true, Messages: []batch.Message{m}}
		writer.Ask(q, 3*time.Second, func(result call.ClientResult, err *model.Error) {
			if err == nil && result.(*call.PublishResult).Results[0].Err == nil {
				due = min(due, result.(*call.PublishResult).Results[0].Offset)
			}
			writer.later(500*time.Millisecond, write)
		})
	}
	write()
	stuck := r.awaitCompaction(func() string { return k.backlogBelow(1, due) })
	over = true
	return stuck
}

// awaitCompaction is Eventually with more time in total if the key map is tiny. Each pass then advances by a few
// messages but rewrites the whole log, so the time grows with the square of the log's length.
func (r *Runner) awaitCompaction(missing func() string) string {
	within := r.World.Opts.Liveness
	if hasTinyKeyMap := r.World.Opts.Limits.CompactionKeys > 0; hasTinyKeyMap {
		return r.eventuallyBy(within, 16*within, missing)
	}
	return r.Eventually(within, missing)
}

func (k *compactionLoad) backlog() string {
	why := k.backlogBelow(math.MaxInt, math.MaxUint64)
	k.complete = why == ""
	return why
}

// backlogBelow names one of the first partitions that has messages to compact below an offset.
func (k *compactionLoad) backlogBelow(partitions int, due model.Offset) string {
	catalog, why := k.run.World.Catalog()
	if why != "" {
		return why
	}
	// A request that timed out may have taken effect after its successor, so only the catalog tells.
	t, _ := catalog.Topic(k.topic)
	if k.busy || !t.Cleanup.Compacts() {
		k.setPolicy(true)
		return "compaction: the policy is not set"
	}
	for p, g := range t.Partitions[:min(partitions, len(t.Partitions))] {
		leader := k.run.World.LeaderOf(g)
		if leader == nil {
			return fmt.Sprintf("compaction: %s/%d has no leader", t.Name, p)
		}
		log := leader.Host.Shard().Replica(g).Machine().(*partition.Machine)
		if end := max(log.CompactedEnd(), log.ReadStart()); end < min(due, log.Next()) {
			return fmt.Sprintf("compaction: %s/%d is compacted up to %d instead of %d%s",
				t.Name, p, end, min(due, log.Next()), compactionProgress(leader))
		}
	}
	return ""
}

// compactionProgress describes a node's running passes. With tiny segments and an object store a pass can take
// minutes, and a wait goes on for longer while its text changes.
func compactionProgress(n *world.Node) (text string) {
	if !n.Up {
		return ""
	}
	for _, g := range n.Host.Shard().Replicas() {
		log, ok := n.Host.Shard().Replica(g).Machine().(*partition.Machine)
		if ok && log.CompactionStatus() != nil && log.CompactionStatus().Running {
			text += fmt.Sprintf("; a pass of group %d is at %d%%", g, log.CompactionStatus().Percent)
		}
	}
	return text
}

// checkCompacted requires that the final logs of a completely compacted topic have each key once.
func (r *Runner) checkCompacted() {
	if r.compaction == nil || !r.compaction.complete {
		return
	}
	for _, log := range r.finalLogs(r.compaction.topic) {
		if len(log.Messages) < int(log.HighWatermark-log.LogStart) {
			r.probe(probeCompactedGap)
		}
		earlier := map[string]model.Offset{}
		for _, m := range log.Messages {
			key := r.keys[m.Payload]
			if offset, ok := earlier[key]; ok && m.Only == "" {
				r.World.Violate(compactionRemoves, "%s/%d has key %q at offsets %d and %d", log.Topic, log.Partition,
					key, offset, m.Offset)
			}
			earlier[key] = m.Offset
		}
	}
}

// noteKeys remembers the keys of a batch of a final log.
func (r *Runner) noteKeys(v batch.View) {
	if r.World.Opts.Load.Compact == 0 {
		return
	}
	messages, _ := v.Messages(world.Decompress) // the history's checks report a batch that is missing
	for i := range messages {
		r.keys[world.MessageID(&messages[i])] = string(messages[i].Key)
	}
}

// checkLatestValues requires that a restored log has each key's latest message below its end, or a later one. The
// source's final log is not enough for that: messages that the backup lacks may have replaced it there.
func (d *drill) checkLatestValues(old, got *checker.FinalLog, end model.Offset) {
	latest := map[string]model.Offset{}
	for _, m := range got.Messages {
		latest[d.keys[m.Payload]] = m.Offset
	}
	require := func(key string, offset model.Offset) {
		found, ok := latest[key]
		mayBeDeleted := !ok && d.expiresTombstones && tombstoneKey(key)
		if offset >= got.LogStart && offset < end && (!ok || found < offset) && !mayBeDeleted {
			d.World.Violate(restoredMessages, "%s/%d lacks offset %d, and no later message has its key %q",
				got.Topic, got.Partition, offset, key)
		}
	}
	for _, m := range old.Messages {
		// A private copy of a tombstone expires too, but deletes no earlier value.
		mayBePrivate := m.Producer >= world.FirstOutboxProducer && m.Sequence > math.MaxUint32
		if key := d.keys[m.Payload]; !mayBePrivate || !tombstoneKey(key) {
			require(key, m.Offset)
		}
	}
	for _, op := range d.source.Recorder.History.Ops {
		p := op.Publish
		if p == nil || op.Outcome != checker.OutcomeOK || p.Topic != got.Topic || p.Partition != got.Partition {
			continue
		}
		for i, m := range p.Messages {
			require(m.Key, p.Offset+model.Offset(i))
		}
	}
}

// tombstoneKey reports whether clients publish tombstones for a key. They never delete most of their keys, so
// that the loss of those cannot pass for an expired tombstone.
func tombstoneKey(key string) bool { return key == "k1" || key == "k2" }

func (r *Runner) finalLogs(topic string) []checker.FinalLog {
	return slices.DeleteFunc(slices.Clone(r.Final.Logs), func(log checker.FinalLog) bool { return log.Topic != topic })
}

// keyIn returns a key for a message that is sent to a given partition: none, unless compaction requires one.
func (r *Runner) keyIn(topic string, p model.Partition, name string) []byte {
	if !r.World.Opts.Compacts(topic) {
		return nil
	}
	partitions := max(r.partitions(topic), uint32(p)+1)
	for i := 0; ; i++ {
		key := fmt.Appendf(nil, "%s-%d", name, i)
		if batch.PartitionFor(key, partitions, r.World.KeyHashes[topic]) == p {
			return key
		}
	}
}
