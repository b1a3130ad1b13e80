package contract

import (
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// drainInto consumes sub, checks the result and deletes the subscription.
func (r *compactionRun) drainInto(v *view, m *member, check bool) {
	r.eventually("the subscription drains", func() bool {
		for got := m.pull(); len(got) > 0; got = m.pull() {
			for _, part := range m.last.Ranges {
				r.apply(v, part.Batches)
			}
			m.ack(got)
		}
		return r.subscription().Partitions[0].Lag == 0
	})
	if check {
		r.checkView(v)
	}
	r.admin(&call.DeleteSubscription{Subscription: sub})
}

// checkSubscription reads the log in any mode, and seeks to a time.
func (r *compactionRun) checkSubscription() {
	s := settings{Mode: r.anyMode(), Filter: random.Pick(r.rand, "", "", `!has(attributes.absent)`)}
	s.KeyOrdered = s.Mode == model.ModeShared && r.coin()
	r.subscribe("s", s)
	m := r.member(sub)
	m.request.MaxMessages = random.Pick[uint32](r.rand, 0, 7)
	r.drainInto(r.newView(), m, true)

	from := r.start + model.Offset(r.rand.IntN(int(r.end()-r.start)))
	first := r.must(&call.Fetch{Topic: "t", Offset: from}).(*call.FetchResult).Batches[0]
	found := r.must(&call.LocatePartitions{Positions: []call.Position{{Topic: "t",
		Locate: call.Locate{Where: model.Start{Kind: model.StartTime, Time: first.AppendTime()}}}}})
	at := found.(*call.LocatePartitionsResult).Positions[0]
	r.require(at.Err != nil || at.OldestTime >= first.AppendTime() && at.Offset >= r.start &&
		(at.Offset <= first.Base() || !r.checkFetch().seen[first.Base()]),
		"the time of offset %d is located at %+v", first.Base(), at.Located)
}

// vanishingDelivery lets compaction remove messages that are delivered. Their pull is then repeated, or
// they use up their attempts.
func (r *compactionRun) vanishingDelivery() {
	r.admin(&call.CreateTopic{Name: "letters"})
	r.subscribe("s", settings{Mode: r.anyMode(), MaxAttempts: 1, DeadLetterTopic: "letters"})
	m, v := r.member(sub), r.newView()
	var got positions
	r.eventually("a delivery", func() bool { got = m.pull(); return len(got) > 0 })
	r.replaceAll()
	r.awaitCompacted()
	repeats := r.coin()
	if repeats {
		m.request.PullSequence--
	} else {
		r.must(m.nack(got, call.AtOnce))
	}
	r.drainInto(v, m, repeats)
	r.admin(&call.DeleteTopic{Name: "letters"})
}

// restoreInPass loses the cluster during a compaction. The backup must have each key's latest message
// below the end that it restores.
func (r *compactionRun) restoreInPass() {
	r.awaitCompacted()
	r.wait(3 * time.Second) // for the backup of the catalog and the log's start
	r.replaceAll()
	r.write(3)
	r.awaitPass()
	if r.coin() {
		// The backup of the partition's index stops, but not that of its chunks.
		r.failUploads(fmt.Sprintf("/%012d/manifest/", r.topic("t").Topic.Partitions[0]))
		r.wait(6 * time.Second)
	}
	r.restoreFrom(r.Objects.Store.Clone())
	r.Deletable = r.start
	for _, p := range r.must(&call.Restore{}).(*call.RestoreStatus).Partitions {
		if r.require(p.Warning == "", "the restore of %s warns: %s", p.Topic, p.Warning); p.Topic == "t" {
			r.equal("restored start", p.Start, r.start)
			r.written = r.written[:p.End]
		}
	}
	r.checkFetch()
	r.watchTombstones()
	r.producer, r.sequence = r.openProducer("p"), 0
	r.write(2)
}

// watchTombstones requires that a tombstone stays for its retention after it is compacted, for as long as the current
// world runs. A reader may have got the deleted value until then. Reads alone would rarely fall into a short lapse.
func (r *compactionRun) watchTombstones() {
	w, group := r.World, r.topic("t").Topic.Partitions[0]
	var applied uint64
	var compacted model.Offset
	var look func()
	look = func() {
		for _, n := range w.Nodes {
			if !n.Up || n.Host.Shard().Replica(group) == nil {
				continue
			}
			v := n.Host.Shard().Replica(group).View()
			if v.Applied > applied {
				log := v.Machine.(*partition.Machine)
				applied, compacted = v.Applied, max(compacted, log.CompactedEnd())
				r.checkTombstones(log)
			}
		}
		for o := compacted; o < r.end(); o++ {
			r.written[o].uncompacted = w.Loop.Now
		}
		w.Loop.After(watchInterval, look)
	}
	look()
}

func (r *compactionRun) checkTombstones(log *partition.Machine) {
	if log.Next() > r.end() { // a publish without a response yet may have replaced any tombstone
		return
	}
	chunks, _ := log.Chunks()
	replaced := map[string]bool{}
	for o := r.end(); o > log.ReadStart(); o-- {
		offset, m := o-1, &r.written[o-1]
		mustStay := m.IsTombstone() && !replaced[string(m.Key)] && r.Loop.Now < m.uncompacted+tombstoneRetention
		replaced[string(m.Key)] = true
		if !mustStay || offset >= log.CompactedEnd() {
			continue
		}
		// A chunk records its first tombstone, and they expire in the order of their offsets.
		i := 0
		for chunks[i].End <= offset {
			i++
		}
		if first := chunks[i].Tombstone; first == 0 || first-1 > offset {
			r.Violate(r.name, "the tombstone at offset %d is gone %v after its compaction", offset, r.Loop.Now-m.uncompacted)
		}
	}
}

// checkSettled requires that replaced messages, expired tombstones and unused chunks disappear.
func (r *compactionRun) checkSettled() {
	for range 4 { // no later write replaces these tombstones, so they expire, and at different times
		r.write(2)
		r.wait(r.rand.Between(0, 2*time.Second))
	}
	r.awaitCompacted()
	r.wait(tombstoneRetention)
	r.eventually("only live keys remain", func() bool {
		v := r.checkFetch()
		for o := range v.seen { // order: any match gives the same result
			if v.values[string(r.written[o].Key)] != o || r.written[o].IsTombstone() && o != r.end()-1 {
				return false
			}
		}
		return true
	})
	r.eventually("the replaced segments and chunks are deleted", func() bool {
		log, chunks := r.log("t"), r.log(model.ChunkTopicName("t"))
		return log != nil && chunks != nil && log.LogStart() == r.end() &&
			chunks.Bytes() <= 2*log.Bytes()+2*uint64(r.options.Limits.SegmentBytes)
	})
	if r.Objects.Store != nil && !r.Objects.Restored {
		r.resolves(r.Objects.Unfinished)
	}
}

// checkRetention adds deletion to the policy. Old keys must expire although new ones keep arriving.
func (r *compactionRun) checkRetention() {
	const retention = 8 * time.Second
	r.admin(&call.UpdateTopic{Name: "t", Settings: model.TopicSettings{RetentionTime: retention}})
	r.wait(2 * time.Second)
	r.checkFetch() // retention does not apply yet
	r.configure(model.Cleanup{Policy: random.Pick(r.rand, model.CleanupCompactDelete, model.CleanupDelete)})
	r.write(1)
	old := r.end()
	r.eventually("retention deletes the compacted messages", func() bool {
		messages := r.messages(1)
		messages[0].Key = messages[0].Payload
		r.append(messages)
		r.start = r.topic("t").Partitions[0].LogStart
		young := slices.IndexFunc(r.written, func(w written) bool { return r.Loop.Now-w.sent < retention-time.Second })
		r.require(int(r.start) <= young, "retention deleted offset %d early", young)
		return r.start >= old
	})
	r.admin(&call.DeleteTopic{Name: "t"})
	r.equal("topics", len(r.anyNode().Host.Shard().Catalog().Topics()), 0)
}
