package world

import (
	"slices"

	"github.com/cespare/xxhash/v2"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/meta"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/core/replica"
	"github.com/tapedeck/tapedeck/core/subscription"
)

// stateEvery is the distance of applied indexes at which the replicas' states
// are compared; at the end of a run they are compared whatever the index.
const stateEvery = 16

// Invariants feed the checker what an event changed: only the groups that it
// touched are looked at, and of their logs only what is new.
type Invariants struct {
	w       *World
	watch   *checker.Invariants
	leaders map[leadership]bool // already checked
	// seen is each live node's replicas as last looked at, by node and group.
	seen []map[model.GroupID]*lastLook
	// window is how many applied entries a replica may keep in memory.
	window uint64
	// recent is the memory that all replicas of a node may take for such entries.
	recent int
	// stepBytes is the work budget of one step.
	stepBytes int
	// maxBytes is the largest max_bytes used so far, by subscription and member.
	maxBytes map[[2]string]uint32
	// Limits are the messages of a shared subscription that may be out.
	Limits map[string]OutLimits
	// ends is where the durable log of each replica ended when its node stopped.
	ends map[logOf]logEnd
	skim core.Skimmer
	// subscriptions has the newest state that any replica has applied, by reference.
	subscriptions map[string]appliedSubscription

	retention  retention
	readiness  readiness
	losses     *lossChecks
	powerLoss  powerLossChecks
	compaction compactionChecks
	transfers  map[model.GroupID]transferProgress
	histories  map[model.GroupID]uint64 // see forgetLostHistory
	restored   map[model.GroupID]uint64 // the last index of checkSnapshot
	// AuditEvery is the number of steps between audits; 0: defaultAuditEvery.
	AuditEvery int
	steps      int // since the last audit
	breakers   breakerChecks
}

type appliedSubscription struct {
	id         model.SubscriptionID
	index      uint64
	partitions []subscription.PartitionView
	failed     []subscription.FailedView
	givenUp    []call.GivenUp
	discarded  uint64
	generation model.Generation
	lastSeeks  []model.Generation // by partition; see LastSeek
}

func (v *Invariants) noteSubscription(id model.SubscriptionID, index uint64, s *subscription.View) {
	known := v.subscriptions[s.Ref]
	newer := id > known.id || (id == known.id && index > known.index)
	if !newer {
		return
	}
	if id == known.id && !v.losses.isOff {
		v.checkGivenUp(&known, s)
	}
	v.subscriptions[s.Ref] = appliedSubscription{id: id, index: index, partitions: s.Partitions, failed: s.Failed,
		givenUp: s.GivenUp, discarded: s.Discarded, generation: s.Generation, lastSeeks: known.seeksUntil(id, s)}
}

// SubscriptionPartition returns the newest state of a subscription's partition that any replica has applied.
func (v *Invariants) SubscriptionPartition(ref string, p model.Partition) (subscription.PartitionView, bool) {
	partitions := v.subscriptions[ref].partitions
	if int(p) >= len(partitions) {
		return subscription.PartitionView{}, false
	}
	return partitions[p], true
}

// OutLimits bound what one member has, and all together; 0: no limit.
type OutLimits struct{ Member, All uint64 }

type logOf struct {
	group   model.GroupID
	replica model.ReplicaID
}

type leadership struct {
	group model.GroupID
	term  uint64
	at    model.ReplicaID
}

// lastLook is one replica as last seen in this boot.
type lastLook struct {
	replica                 model.ReplicaID
	term, commit, applied   uint64
	durableTerm, durableFor uint64
	led                     uint64            // the last term in which it led
	checked                 uint64            // applied entries up to it were compared
	terms                   map[uint64]uint64 // terms of its log by index, up to last
	last                    uint64
	view                    replica.View // as of the last look
	end                     logEnd       // of the durable log; known after a first look
}

func newInvariants(w *World) *Invariants {
	limits := core.Config{Limits: w.Opts.Limits}.WithDefaults().Limits
	return &Invariants{w: w, window: uint64(limits.WindowEntries), recent: limits.RecentBytes,
		stepBytes: limits.StepBytes, maxBytes: map[[2]string]uint32{},
		watch: checker.NewInvariants(), leaders: map[leadership]bool{}, subscriptions: map[string]appliedSubscription{},
		breakers: breakerChecks{},
		ends:     map[logOf]logEnd{}, Limits: map[string]OutLimits{}, retention: retention{},
		powerLoss: newPowerLossChecks(w.Opts.Seed), compaction: newCompactionChecks(), losses: newLossChecks(w),
		transfers: map[model.GroupID]transferProgress{},
		histories: map[model.GroupID]uint64{},
		restored:  map[model.GroupID]uint64{},
		seen:      make([]map[model.GroupID]*lastLook, w.Opts.Nodes)}
}

// started and stopped begin and end a boot.
func (v *Invariants) started(n *Node) {
	v.seen[n.Index] = map[model.GroupID]*lastLook{}
	v.readiness.started(n, v.w.Loop.Now)
}
func (v *Invariants) stopped(n *Node) {
	for group, look := range v.seen[n.Index] { // order: each has an entry of its own
		v.ends[logOf{group, look.replica}] = look.end
	}
	v.seen[n.Index] = nil
	if f := v.w.Trace.film; f != nil {
		f.Stopped(n)
	}
}

// judge passes a violation on.
func (v *Invariants) judge(n *Node, broken *checker.Violation) {
	if broken != nil {
		v.w.Violate(broken.Invariant, "%s: %s", n.ID, broken.Detail)
	}
}

// after judges a node after a step.
func (v *Invariants) after(n *Node) {
	touched := n.touched
	n.touched = touched[:0]
	if n.Harm.Unchecked {
		return
	}
	shard := n.Host.Shard()
	for _, id := range touched {
		if r := shard.Replica(id); r != nil {
			v.replica(n, r)
		}
	}
	v.checkStepWork(n)
	v.checkReadiness(n)
	v.sampleAudit(n)
	if kept := shard.RecentBytes(); kept > v.recent {
		v.w.Violate("memory within bounds", "%s caches %d bytes of applied entries; its limit is %d",
			n.ID, kept, v.recent)
	}
}

func (v *Invariants) replica(n *Node, r *replica.Replica) {
	view := r.View()
	look := v.seen[n.Index][view.Group]
	if look != nil && look.view == view {
		return // nothing that is judged here has changed
	}
	if look == nil || look.replica != view.Replica { // a node's replica may be replaced while it runs
		if look != nil {
			v.ends[logOf{view.Group, look.replica}] = look.end
		}
		look = &lastLook{replica: view.Replica, terms: map[uint64]uint64{}}
		v.seen[n.Index][view.Group] = look
		v.kept(n, &view)
		v.judge(n, v.watch.Started(view.Group, view.Replica, view.DurableTerm, model.ReplicaID(view.DurableVote)))
		look.durableTerm, look.durableFor = view.DurableTerm, view.DurableVote
	}
	look.view = view
	v.forgetLostHistory(&view)
	v.progress(n, &view, look)
	v.bounds(n, &view)
	v.log(n, r, &view, look)
	if f := v.w.Trace.film; f != nil {
		f.Replica(n, &look.view) // &view would move view to the heap in every run
	}
	if view.Role == raft.StateLeader {
		v.leader(n, r, &look.view)
		if m, isCoordinator := view.Machine.(*subscription.Machine); isCoordinator {
			v.breakers.observeSuccesses(&view, m)
		}
	}
	if view.Applied != look.applied {
		look.applied = view.Applied
		v.readiness.noteApplied(v.w.Loop.Now, &view)
		v.machine(n, &look.view)
	}
}

// logEnd is a log's last entry. Of two ends of one replica's log the later one has
// the higher term, or of one term the higher index (raft, §5.4.1).
type logEnd struct{ term, index uint64 }

func (e logEnd) before(o logEnd) bool {
	return e.term < o.term || e.term == o.term && e.index < o.index
}

// kept: a restart finds the log that was durable, or one in which a newer leader's
// entries, written and not yet known to be durable, took the place of its tail.
// Damage makes it refuse the folder, or leaves it all; only a folder set back has
// forgotten.
func (v *Invariants) kept(n *Node, view *replica.View) {
	key := logOf{view.Group, view.Replica}
	end, known := v.ends[key]
	switch {
	case n.Harm.Past:
		v.watch.Damaged(view.Group, view.Replica)
	case known && (logEnd{view.LastTerm, view.Last}).before(end):
		v.w.Violate("durable log kept over a restart", "%s group %d: its log ends at entry %d of term %d; "+
			"entry %d of term %d was durable", n.ID, view.Group, view.Last, view.LastTerm, end.index, end.term)
	}
	delete(v.ends, key)
}

// progress: term, commit and applied never go back within a boot, nothing is
// applied before it is committed, and a durable vote is not taken back.
func (v *Invariants) progress(n *Node, view *replica.View, look *lastLook) {
	if view.Term < look.term || view.Commit < look.commit || view.Applied < look.applied || view.Applied > view.Commit {
		v.w.Violate("progress", "%s group %d: term, commit, applied went from %d, %d, %d to %d, %d, %d", n.ID, view.Group,
			look.term, look.commit, look.applied, view.Term, view.Commit, view.Applied)
	}
	look.term, look.commit = view.Term, view.Commit
	if view.DurableTerm != look.durableTerm || view.DurableVote != look.durableFor {
		look.durableTerm, look.durableFor = view.DurableTerm, view.DurableVote
		v.judge(n, v.watch.Durable(view.Group, view.Replica, view.DurableTerm, model.ReplicaID(view.DurableVote)))
	}
}

// bounds: of the entries that it has applied a replica keeps no more in memory than
// it may, however far behind another one is.
func (v *Invariants) bounds(n *Node, view *replica.View) {
	if view.Applied >= view.First && view.Applied-view.First >= v.window {
		v.w.Violate("memory within bounds", "%s group %d keeps the applied entries %d to %d in memory; its limit is %d",
			n.ID, view.Group, view.First, view.Applied, v.window)
	}
}

// log feeds the durable entries that are new since the last look, and those
// newly applied. Between commit and apply the durable log may still hold what a
// newer leader's entry, on its way to the disk, replaces. With the smallest
// windows an entry may be gone within the step that applied it; then what was
// made of it is compared (machine), not the entry.
func (v *Invariants) log(n *Node, r *replica.Replica, view *replica.View, look *lastLook) {
	for i := view.Last; i >= max(view.First, 1); i-- {
		term, data, ok := r.Entry(i)
		if !ok || i <= look.last && look.terms[i] == term {
			break
		}
		look.terms[i] = term
		n.checkStored(r.EntryVersion(i))
		if look.last > 0 { // otherwise the entry was recovered
			n.reportEntry(view, data)
		}
		if !batch.IsPlaceholder(data) { // reads and the final logs show whether it is repaired
			v.judge(n, v.watch.Entry(view.Group, view.Replica, i, term, xxhash.Sum64(data)))
		}
	}
	for i := view.Last + 1; i <= look.last; i++ {
		delete(look.terms, i)
	}
	look.last = view.Last
	look.end = logEnd{view.LastTerm, view.Last}
	for i := max(look.checked+1, view.First); i <= min(view.Applied, view.Last); i++ {
		term, data, ok := r.Entry(i)
		if !ok {
			return
		}
		look.checked = i
		hash := xxhash.Sum64(data)
		v.judge(n, v.watch.Committed(view.Group, view.Replica, view.Term, i, term, hash))
		v.powerLoss.noteCommitted(view, data, hash)
		v.compaction.noteCommitted(view.Group, data)
	}
}

// leader: one leader per term, and it has every entry committed in an earlier one.
func (v *Invariants) leader(n *Node, r *replica.Replica, view *replica.View) {
	if term, _, ok := r.Entry(view.Applied + 1); view.Leading && ok && term < view.Term {
		v.w.Violate("a leader applies earlier terms first", "%s group %d serves requests in term %d before applying "+
			"entry %d of term %d", n.ID, view.Group, view.Term, view.Applied+1, term)
	}
	k := leadership{view.Group, view.Term, view.Replica}
	if v.leaders[k] {
		return
	}
	v.leaders[k] = true
	v.w.Probe("leader elected")
	v.w.elected(n, view)
	n.report(ClassStep, "elected", groupKind(view.Group), nil)
	look := v.seen[n.Index][view.Group]
	if look.led != 0 && view.Term > look.led+1 {
		v.w.Probe(probeLeadsAgain + groupKind(view.Group))
	}
	look.led = view.Term
	v.judge(n, v.watch.Leader(view.Group, view.Term, view.Replica))
	v.judge(n, v.watch.NewLeader(view.Group, view.Term, view.Replica, view.Last, func(i uint64) (uint64, bool) {
		term, _, ok := r.Entry(i)
		return term, ok
	}))
}

// machine: what the replicas made of the log. Machines that applied the same
// entries are equal, whether they applied them live or after a restart.
func (v *Invariants) machine(n *Node, view *replica.View) {
	if view.Applied%stateEvery == 0 {
		snapshot := view.Machine.Snapshot()
		n.checkStored(compat.OfSnapshot(view.Group, snapshot))
		hash := xxhash.Sum64(snapshot)
		v.judge(n, v.watch.Applied(view.Group, view.Replica, view.Applied, hash))
	}
	v.checkSnapshot(n, view)
	switch m := view.Machine.(type) {
	case *meta.Machine:
		v.w.observeFounding(m.Catalog())
		v.w.Objects.observeCatalog(m)
		v.w.checkPlacement(m.Cluster(), m.Catalog())
		for _, t := range m.Catalog().Topics() {
			v.retention.observeTopic(t)
			v.w.KeyHashes[t.Name] = t.KeyHash
		}
		v.losses.observeCatalog(m.Catalog())
		v.breakers.observeCatalog(m.Catalog())
		v.compaction.observeCatalog(m.Catalog(), view.Applied)
	case *partition.Machine:
		v.retention.check(n, view.Group, view.Applied, m)
		v.losses.observeStart(view.Group, m.ReadStart())
		v.w.Objects.checkPartition(n, view.Group, view.Applied, m)
		v.compaction.check(n, view, m)
		v.checkTransfers(n, view, m)
		v.judge(n, v.watch.HighWatermark(view.Group, view.Replica, m.HighWatermark()))
	case *subscription.Machine:
		v.losses.observeCoordinator(view.Group, view.Applied, m)
		if v.w.OnCoordinator != nil {
			v.w.OnCoordinator(view, m.Groups())
		}
		m.Each(func(id model.SubscriptionID, s subscription.View) {
			v.noteSubscription(id, view.Applied, &s)
			if !v.losses.isOff {
				v.breakers[id].observe(v.w, view.Applied, &s)
			}
			if s.Shared {
				v.holding(n, &s, v.Limits[s.Ref])
			}
			for p := range s.Partitions {
				o := &s.Partitions[p]
				v.judge(n, v.watch.Owner(id, model.Partition(p), o.Fence, o.Owner))
				v.judge(n, v.watch.Cursor(id, model.Partition(p), view.Applied, o.Cursor, o.Fence))
			}
		})
	}
}

// holding: no more is out than the limits say, whatever was restarted.
func (v *Invariants) holding(n *Node, s *subscription.View, limit OutLimits) {
	all := uint64(0)
	for _, m := range s.Members {
		if all += m.Leased; limit.Member > 0 && m.Leased > limit.Member {
			v.w.Violate("in-flight limit", "%s: %s holds %d messages of %s; its limit is %d", n.ID, m.ID, m.Leased, s.Ref,
				limit.Member)
		}
	}
	if limit.All > 0 && all > limit.All {
		v.w.Violate("in-flight limit", "%s: %d messages of %s are in flight; its limit is %d", n.ID, all, s.Ref, limit.All)
	}
}

// sending: a vote, asked for or granted, leaves only when the term and the vote
// it speaks for are durable: a lost term would be campaigned in twice. And an
// append is acknowledged only when it is durable.
func (v *Invariants) sending(n *Node, to model.NodeID, packet []byte) []core.RaftHead {
	heads, err := v.skim.Packet(packet)
	if err != nil {
		v.w.Violate("packet", "%s sends %s a packet that does not decode: %v", n.ID, to, err)
		return nil
	}
	n.checkPacketVersion(v.skim.View(), packet, slices.ContainsFunc(heads, carriesData))
	for _, m := range heads {
		r := n.Host.Shard().Replica(m.Group)
		if r == nil || uint64(r.Self()) != m.From {
			continue // its replica ended in this step; one that took its place cannot be asked
		}
		switch {
		case m.Type == pb.MsgVote:
			v.durable(n, r)
			v.judge(n, v.watch.VoteRequest(m.Group, r.Self(), m.Term))
		case m.Type == pb.MsgVoteResp && !m.Reject:
			v.durable(n, r)
			v.judge(n, v.watch.VoteGrant(m.Group, r.Self(), m.Term, model.ReplicaID(m.To)))
		case m.Type == pb.MsgAppResp && !m.Reject:
			// What a response of an earlier term speaks of may have been replaced, durably,
			// by a newer leader's entries that the same sync covered: it was true, and only
			// the leader of its term hears it.
			view := r.View()
			if last := view.Last; m.Term == view.Term && m.Index > last {
				v.w.Violate("append durable before it is acknowledged",
					"%s acknowledged entry %d of group %d, but its log is durable only up to %d", n.ID, m.Index, m.Group, last)
			}
		}
	}
	return heads
}

func carriesData(m core.RaftHead) bool { return m.Type == pb.MsgApp || m.Type == pb.MsgSnap }

// durable brings the watch up to date with what the step under way found durable.
func (v *Invariants) durable(n *Node, r *replica.Replica) {
	view := r.View()
	look := v.seen[n.Index][view.Group]
	if look == nil || look.replica != view.Replica {
		v.replica(n, r)
		return
	}
	v.progress(n, &view, look)
}
