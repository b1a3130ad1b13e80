package core

import (
	"fmt"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/diskspace"
	"github.com/tapedeck/tapedeck/core/internal/outbox"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/core/probe"
	"github.com/tapedeck/tapedeck/core/replica"
)

// A disk is low below Limits.FreeLow, and until it has FreeHigh again; each node says so in its
// packets, along with its room for batches. A leader takes a batch only if it and a quorum have room
// for it on disks that are not low. A replica takes no batches that the disk budget has no room for.
// All else goes on: acks and deletes are small, and retention makes room. So do compaction and the
// trimming of scheduled messages, whose copies need only room in the disk budget.

// spaceAdvice lists the ways to make room. The topic that fails need not be the one that fills the disk.
const spaceAdvice = "enlarge the disk, delete a topic, cancel scheduled messages, " +
	"or shorten the retention of a topic that is not compacted"

// sizeText writes a number of bytes for people.
func sizeText(n uint64) string {
	if n < 1<<20 {
		return fmt.Sprintf("%d bytes", n)
	}
	return fmt.Sprintf("%d MiB", n>>20)
}

// diskGuard refuses or delays writes while a disk is nearly full or behind, here or on a needed follower.
type diskGuard struct {
	*env
	s       *Shard
	space   diskspace.Budget
	diskLow bool // as last logged
	behind  bool // with writing segments

	onlyBulkBehind bool // see SegmentsBehind
}

func (dg *diskGuard) diskSpace(ev DiskSpace) {
	s := dg.s
	unwritten := ev.Queued + uint64(s.journal.waiting)
	for _, m := range s.members {
		if m.g.group.Kind == model.GroupPartition {
			unwritten += 2 * uint64(m.r.UnappliedBytes()) // for a checkpoint and a segment
		}
	}
	dg.space.Measure(dg.now.Mono, ev.Free, unwritten)
	s.placement.measureCapacity()
	dg.updateDiskLow()
	dg.reclaimSpace()
}

// reclaimSpace tells the partitions that free space by copying how far low disks restrict them.
func (dg *diskGuard) reclaimSpace() {
	for _, m := range dg.s.members {
		p, ok := m.partition()
		if !ok || !p.LeadsCompaction() {
			continue
		}
		if changed := p.SetDiskPressure(m, dg.diskPressure(m)); changed {
			dg.s.runQueue.touch(m)
		}
	}
}

func (dg *diskGuard) diskPressure(m *member) diskspace.Pressure {
	switch {
	case dg.quorumNeeds(m, dg.lowDisk) == nil:
		return diskspace.NoPressure
	case dg.quorumNeeds(m, dg.lowDiskWithout(dg.space.MayStartRelease)) == nil:
		return diskspace.LowPressure
	}
	return diskspace.HighPressure
}

// lowDiskWithout returns a test for the nodes whose disk is low and lacks enough room.
func (dg *diskGuard) lowDiskWithout(enough func(diskspace.Room) bool) func(model.NodeID) bool {
	return func(n model.NodeID) bool {
		switch {
		case !dg.lowDisk(n):
			return false
		case n == dg.cfg.Self:
			return !enough(dg.space.Room())
		}
		return !enough(dg.s.peers.get(n).room)
	}
}

// refusesBatch returns a test for the nodes whose disk is too low for a batch.
func (dg *diskGuard) refusesBatch(m *member, b []byte) func(model.NodeID) bool {
	t, ok := m.Catalog().TopicByID(m.g.group.Topic)
	if !ok {
		return dg.lowDisk
	}
	fromStaging := sentByStaging(m.Catalog(), t, b)
	switch {
	case t.HoldsChunks(), fromStaging && t.IsStaging():
		return noNode // the originals of these copies are deleted next
	case fromStaging:
		return dg.lowDiskWithout(dg.space.MayStoreRelease)
	}
	return dg.lowDisk
}

// sentByStaging reports whether a batch for a topic comes from the log of that topic's scheduled messages.
func sentByStaging(c call.Catalog, t *model.Topic, b []byte) bool {
	v, err := batch.ParseHeader(b)
	if err != nil {
		return false
	}
	staging, ok := c.Topic(model.StagingName(t.StagedTopic()))
	return ok && v.Producer() == outbox.Producer(staging.Partitions[0])
}

func (dg *diskGuard) updateDiskLow() {
	was, free := dg.diskLow, sizeText(dg.space.Free())
	switch dg.diskLow = dg.space.Low(); {
	case dg.diskLow && !was:
		dg.cfg.Probe.Hit(probe.DiskLow)
		dg.note("the disk is nearly full (%s free; see --disk-low and --disk-high): publishes that need this node are "+
			"rejected, and its replicas fall behind when no more messages fit: %s; "+
			"too few free inodes count as 0 bytes", free, spaceAdvice)
		dg.makeRoom()
	case was && !dg.diskLow:
		dg.cfg.Probe.Hit(probe.DiskRoom)
		dg.info("disk space has recovered (%s free): accepting publishes again", free)
	}
}

// reserveReplicated takes disk space for batches from another replica.
func (dg *diskGuard) reserveReplicated(bytes uint64) bool {
	if bytes == 0 || dg.space.ReserveReplicated(dg.now.Mono, bytes) {
		return true
	}
	dg.cfg.Probe.Hit(probe.BatchesRefused)
	dg.checkpointSoon()
	dg.updateDiskLow()
	return false
}

// appendCost is the disk space that the new batches in a partition's append need.
func appendCost(r *replica.Replica, msg *pb.Message) (bytes uint64) {
	for _, e := range msg.GetEntries() {
		if r.Stores(e) {
			continue
		}
		if size := partition.BatchBytes(e.GetData()); size > 0 { // other commands are small
			bytes += diskspace.EntryCost(size)
		}
	}
	return bytes
}

// snapshotLowFollowers makes followers that are behind on a low disk catch up from a snapshot.
// In the log, the entries that delete old messages come after batches for which they have no room.
// A snapshot tells them at once what they can delete.
func (dg *diskGuard) snapshotLowFollowers(m *member) {
	if !m.r.Leading() || m.g.group.Kind != model.GroupPartition || len(nodesOf(m, dg.lowDisk)) == 0 {
		return
	}
	m.r.Followers(func(r model.Replica, lag uint64, current bool) {
		if lag > 0 && !current && dg.lowDisk(r.Node) {
			m.r.Forget(m.r.Applied() - lag + 1)
		}
	})
}

// A node that is behind with writing its segments takes no more until it has
// caught up: its leaders refuse messages with THROTTLED, and it lets go of what
// other leaders send, who send it again. So a slow disk fills no memory, and a
// slow follower slows nobody else. So it is, for all groups, while too much waits
// for the journal.

// segmentsFull reports whether too much waits for the segments to accept batches of the given size.
func (dg *diskGuard) segmentsFull(size int) bool {
	return dg.behind && (size >= BulkBytes || !dg.onlyBulkBehind)
}

// overfull says that a raft message is better sent again later.
func (dg *diskGuard) overfull(m *member, msg *pb.Message) bool {
	entries := msg.GetType() == pb.MsgApp && len(msg.GetEntries()) > 0
	batches := entries && m.g.group.Kind == model.GroupPartition
	size := 0
	for _, e := range msg.GetEntries() {
		size += len(e.GetData())
	}
	journaled := entries || msg.GetType() == pb.MsgVote
	if (batches && dg.segmentsFull(size)) || (journaled && dg.s.journal.full(size)) {
		dg.cfg.Probe.Hit(probe.AppendsHeldBack)
		return true
	}
	return batches && !dg.reserveReplicated(appendCost(m.r, msg))
}

// roomAfter gathers what retention drops before a checkpoint lets it go.
const roomAfter = time.Second

// makeRoom brings the next checkpoint forward on a full disk: files of segments
// that were dropped, and of the journal, go with it and not before.
func (dg *diskGuard) makeRoom() {
	dg.s.checkpointer.releases = true
	if dg.diskLow {
		dg.s.journal.records++ // a checkpoint is owed even if nothing was written
		dg.checkpointSoon()
	}
}

// checkpointSoon releases the journal's space, if anything was written since the last checkpoint.
func (dg *diskGuard) checkpointSoon() {
	dg.s.checkpointer.dueAt = min(dg.s.checkpointer.dueAt, dg.now.Mono.Add(roomAfter))
}

// nodesOf returns the sorted names of the group's nodes that match.
func nodesOf(m *member, match func(model.NodeID) bool) []string {
	return replicaNodes(m.r.Group().Replicas, match)
}

func replicaNodes(replicas []model.Replica, match func(model.NodeID) bool) (names []string) {
	for _, r := range replicas {
		if match(r.Node) {
			names = append(names, string(r.Node))
		}
	}
	slices.Sort(names)
	return names
}

// quorumNeeds returns the nodes that lack space, if the leader cannot commit without them.
func (dg *diskGuard) quorumNeeds(m *member, lacksSpace func(model.NodeID) bool) []string {
	lacking := nodesOf(m, lacksSpace)
	if len(lacking) == 0 {
		return nil
	}
	if !lacksSpace(dg.cfg.Self) && dg.quorumHasSpace(m, lacksSpace) {
		return nil
	}
	return lacking
}

// quorumHasSpace reports whether a majority of the replicas are in sync and have space.
func (dg *diskGuard) quorumHasSpace(m *member, lacksSpace func(model.NodeID) bool) bool {
	usable := []model.ReplicaID{m.r.Self()}
	m.r.Followers(func(r model.Replica, lag uint64, current bool) {
		inSync := current || lag == 0
		if inSync && dg.s.peers.replicaIsUp(r) {
			usable = append(usable, r.ID)
		}
	})
	g := m.r.Group()
	hasSpace := func(r model.Replica) bool { return slices.Contains(usable, r.ID) && !lacksSpace(r.Node) }
	return g.GoesOnWithout(0, hasSpace) || m.hasQuorumAfterMove(hasSpace)
}

// hasQuorumAfterMove reports whether a move is complete in raft, and a majority of the new voters pass a test.
// The catalog lists the old ones for a moment longer.
func (m *member) hasQuorumAfterMove(test func(model.Replica) bool) bool {
	g := m.r.Group()
	c := g.Change
	if c.Add.ID == 0 || c.Remove == 0 || m.r.Has(c.Remove) || !slices.Contains(m.r.Voters(), uint64(c.Add.ID)) {
		return false
	}
	g.Replicas = append(slices.Clone(g.Replicas), c.Add)
	return g.GoesOnWithout(c.Remove, test)
}

// disksAre begins a sentence about the disks of one or more nodes.
func disksAre(nodes []string) string {
	if len(nodes) == 1 {
		return "the disk of node " + nodes[0] + " is"
	}
	return "the disks of nodes " + strings.Join(nodes, ", ") + " are"
}

// room says why a group does not take a batch; nil if it does, and then the space is reserved.
func (dg *diskGuard) room(m *member, b []byte) *model.Error {
	batchBytes := len(b)
	if dg.segmentsFull(batchBytes) {
		return model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, retryHint,
			"the disk of node %s cannot keep up with segment writes", dg.cfg.Self)
	}
	tooLow := dg.lowDisk
	if len(nodesOf(m, dg.lowDisk)) > 0 { // spares other publishes the look-ups
		tooLow = dg.refusesBatch(m, b)
	}
	if low := dg.quorumNeeds(m, tooLow); low != nil {
		if !dg.diskLow {
			dg.cfg.Probe.Hit(probe.OthersDisksLow)
		}
		return nearlyFull(low)
	}
	return dg.reserveBatch(m, batchBytes, tooLow)
}

func nearlyFull(nodes []string) *model.Error {
	return model.Reasoned(model.ResourceExhausted, model.ReasonDiskFull, time.Second,
		"%s nearly full: %s; publishing resumes automatically", disksAre(nodes), spaceAdvice)
}

// checkDestinations refuses a redrive whose batches would be refused for low disks. Its letters then keep waiting,
// instead of counting as passed before their copies are stored.
func (m *member) checkDestinations(t *call.Transfer) *model.Error {
	hasSpace := func(r model.Replica) bool { return !m.s.disks.lowDisk(r.Node) }
	for _, out := range t.Batches {
		topic, ok := m.Catalog().TopicByID(out.Topic)
		if !ok || int(out.Partition) >= len(topic.Partitions) {
			continue // this node's catalog is behind
		}
		g, ok := m.Catalog().Group(topic.Partitions[out.Partition])
		if ok && !g.GoesOnWithout(0, hasSpace) {
			return nearlyFull(replicaNodes(g.Replicas, m.s.disks.lowDisk))
		}
	}
	return nil
}

// ReserveDisk implements group.Host. Whether a disk is low is for the batches' destinations to decide.
func (m *member) ReserveDisk(batchBytes int) *model.Error {
	return m.s.disks.reserveBatch(m, batchBytes, noNode)
}

func noNode(model.NodeID) bool { return false }

// reserveBatch takes space for a batch, if it also fits on a quorum of nodes that are not too low.
func (dg *diskGuard) reserveBatch(m *member, batchBytes int, tooLow func(model.NodeID) bool) *model.Error {
	cost := diskspace.EntryCost(batchBytes)
	for _, verdict := range [...]diskspace.Verdict{diskspace.Full, diskspace.Later} {
		short := dg.quorumNeeds(m, func(n model.NodeID) bool {
			p := dg.s.peers.get(n)
			if p == nil || !dg.s.peers.reachable(p) {
				return false
			}
			return tooLow(n) || dg.space.Fits(cost, p.room) >= verdict
		})
		if short != nil {
			return noRoom(verdict, short, batchBytes)
		}
	}
	if verdict := dg.space.Reserve(cost); verdict != diskspace.Reserved {
		dg.checkpointSoon()
		// A large batch or checkpoint uses up the room before the free space falls below the threshold.
		if !dg.diskLow && dg.othersHaveRoom(m, cost) {
			dg.space.RefusedAlone(dg.now.Mono, cost)
			dg.updateDiskLow()
		}
		return noRoom(verdict, []string{string(dg.cfg.Self)}, batchBytes)
	}
	return nil
}

// othersHaveRoom reports whether a group could commit a write under another leader, without this node.
func (dg *diskGuard) othersHaveRoom(m *member, bytes uint64) bool {
	return dg.quorumHasSpace(m, func(n model.NodeID) bool {
		return n == dg.cfg.Self || dg.lowDisk(n) || dg.space.Fits(bytes, dg.s.peers.get(n).room) != diskspace.Reserved
	})
}

func noRoom(verdict diskspace.Verdict, nodes []string, batchBytes int) *model.Error {
	if verdict == diskspace.Full {
		return model.Reasoned(model.ResourceExhausted, model.ReasonDiskFull, time.Second,
			"%s too full for a batch of %s: free space, or publish smaller batches",
			disksAre(nodes), sizeText(uint64(batchBytes)))
	}
	return model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, retryHint, "%s close to full", disksAre(nodes))
}

// isRetry reports whether an append repeats a batch, and so needs no room. Refusing it would hide from its producer
// that the batch is stored.
func (m *member) isRetry(a *call.Append) bool {
	p, ok := m.partition()
	return ok && p.IsRetry(a.Batch)
}

// lowDisk says that a node's disk is nearly full, as far as is known here.
func (dg *diskGuard) lowDisk(n model.NodeID) bool {
	if n == dg.cfg.Self {
		return dg.diskLow
	}
	p := dg.s.peers.get(n)
	return p != nil && p.diskLow && dg.s.peers.reachable(p)
}
