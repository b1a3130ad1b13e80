package contract

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// awaitPass returns at some point of a compaction, if one starts soon.
func (r *compactionRun) awaitPass() {
	r.Run(5*time.Second, func() bool {
		log := r.log("t")
		return log != nil && log.CompactionStatus() != nil && log.CompactionStatus().Running
	})
	r.Run(r.rand.Between(0, random.Pick(r.rand, 30*time.Millisecond, 3*time.Second)), r.checkChunksUploaded)
}

// checkChunksUploaded requires that the index names only uploaded chunks. A restore would show
// a mistake only if it came within a moment of it.
func (r *compactionRun) checkChunksUploaded() (done bool) {
	log, stored := r.log("t"), r.log(model.ChunkTopicName("t"))
	if r.Objects.Store != nil && log != nil && stored != nil {
		chunks, _ := log.Chunks()
		for _, c := range chunks {
			r.require(c.Position < stored.TieredEnd() || c.Position >= stored.Next(), "chunk %d is not uploaded", c.Position)
		}
	}
	return false
}

func (r *compactionRun) failInPass() {
	r.awaitPass()
	r.failLeader(random.Pick(r.rand, "t", model.ChunkTopicName("t")))
}

// slowReader reads old values, and their tombstones only after compactions, but within the retention.
func (r *compactionRun) slowReader() {
	v, deadline := r.newView(), r.Loop.Now+tombstoneRetention
	r.fetchUpTo(v, r.end())
	r.replaceAll()
	for r.Loop.Now < deadline-3*time.Second {
		r.write(1)
		r.wait(time.Second)
	}
	if r.fetchUpTo(v, r.end()); r.Loop.Now < deadline {
		r.checkView(v)
	}
}

// laggingReplica pulls at a node whose replica has missed deletions and the removal of their tombstones.
// By then the node is cut off from the partition's leader only, so that it may reach the coordinator. That cut alone
// would not keep it behind, because the leadership moves away from a cut link.
func (r *compactionRun) laggingReplica() {
	r.settle()
	leader, _ := r.leaderOf("t")
	chunkLeader, _ := r.leaderOf(model.ChunkTopicName("t"))
	n := r.Nodes[slices.IndexFunc(r.Nodes, func(n *world.Node) bool { return n != leader && n != chunkLeader })]
	r.must(&call.CreateSubscriptionCall{Topic: "t", Name: "s", Start: model.Start{Kind: model.StartLatest}})
	r.write(2)
	r.wait(100 * time.Millisecond)
	r.eachLink(n, r.CutBoth)
	r.avoid = n
	r.wait(4 * time.Second)
	r.replaceAll()
	r.wait(tombstoneRetention + 12*time.Second)
	r.eachLink(n, r.HealBoth)
	if current, _ := r.leaderOf("t"); current != nil && current != n {
		leader = current
	}
	r.CutBoth(n.ID, leader.ID)
	v := r.newView()
	if got := r.await(r.send(n, &call.Pull{Subscription: sub, Member: "m"})); got.err == nil {
		for _, part := range got.result.(*call.PullResult).Ranges {
			r.apply(v, part.Batches)
		}
	}
	r.HealBoth(n.ID, leader.ID)
	r.avoid = nil
	r.settle()
	r.fetchUpTo(v, r.end())
	r.checkView(v)
	r.admin(&call.DeleteSubscription{Subscription: sub})
}

func (r *compactionRun) deleteRecords() {
	r.awaitPass()
	r.start += model.Offset(r.rand.IntN(int(r.end()-r.start)/2 + 1))
	r.Deletable = r.start
	r.must(&call.DeleteRecords{Topic: "t", Before: r.start})
}

// readUnderWrongClocks steps the leader's wall clock, or all of them. No tombstone may expire early.
func (r *compactionRun) readUnderWrongClocks() {
	r.settle()
	leader, _ := r.leaderOf("t")
	nodes, by := random.Pick(r.rand, []*world.Node{leader}, r.Nodes), random.Pick(r.rand, clockStep, -clockStep)
	step := func(by time.Duration) {
		for _, n := range nodes {
			n.JumpClock(by)
		}
	}
	r.Loop.After(r.rand.Between(0, 8*time.Second), func() { step(by) })
	r.slowReader()
	step(-by)
	r.wait(3 * time.Second) // the nodes report their clocks
}
