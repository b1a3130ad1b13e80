package core

import (
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/audit"
	"github.com/tapedeck/tapedeck/core/internal/link"
	"github.com/tapedeck/tapedeck/core/internal/liveness"
	"github.com/tapedeck/tapedeck/core/meta"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/core/replica"
	"github.com/tapedeck/tapedeck/core/subscription"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Touched lists the groups that the last step worked on, possibly repeated.
func (s *Shard) Touched() []model.GroupID { return s.runQueue.touched }

// Replica is the replica of a group here; nil if there is none.
func (s *Shard) Replica(g model.GroupID) *replica.Replica {
	if m := s.byGroup[g]; m != nil {
		return m.r
	}
	return nil
}

// Replicas lists the groups with a replica here, by id.
func (s *Shard) Replicas() []model.GroupID {
	out := make([]model.GroupID, len(s.members))
	for i, m := range s.members {
		out[i] = m.id
	}
	return out
}

// Catalog is the cluster's map as applied here; nil before the founding.
func (s *Shard) Catalog() call.Catalog {
	if s.meta == nil {
		return nil
	}
	return s.meta.Catalog()
}

// Ready says that this node knows a leader of the meta group, and that the cluster version has reached the floor.
func (s *Shard) Ready() bool {
	r := s.Replica(model.MetaGroup)
	if r == nil {
		return false
	}
	_, ok := r.LeaderNode()
	return ok && s.Catalog().ClusterVersion() >= compat.Floor
}

// Incarnation is this start of this node's data folder.
func (s *Shard) Incarnation() model.Incarnation { return s.self }

// JournalEnd is the sequence of the newest record that went to the journal, counted
// over all starts of the folder.
func (s *Shard) JournalEnd() uint64 { return s.journal.base + s.journal.sequence }

// Remembers says that an earlier state of a peer's folder would be known for one
// here: that with which the given start was made and whose journal ends at end.
func (s *Shard) Remembers(start model.Incarnation, end uint64) bool {
	return s.fencing.lives.Find(start.Disk).Beats(model.Incarnation{Disk: start.Disk, Boot: start.NextBoot(0)}, end)
}

// Load is what waits in the shard, for metrics and bounds.
type Load struct {
	Groups, Leading int
	Calls           int // groups' requests not answered yet
	Reads           int // stored reads under way
	JournalQueue    int // records not reported durable yet
	Checkpoints     uint64
	DeadLetters     int // messages that wait for their dead-letter topic, of groups that lead here
	Copies          int // snapshots whose messages are being copied here first
	RecentBytes     int // see Shard.RecentBytes
	// Stored ranges that were found damaged, and of those the ones that were put
	// right and that could not be; bytes read over for damage. Since the start.
	Damaged, Repaired, Unrepaired, Scrubbed uint64
	PacketsDamaged                          uint64 // arrived so from other nodes, and were dropped; since the start
	DiskLow                                 bool   // publishes are refused
	DiskHangs                               bool   // it completes nothing: others are to lead
	ClockUntrusted                          bool   // the wall clock stepped or differs from the peers', so nothing ages
	Unfit                                   bool   // it cannot use the cluster's object store, and avoids leadership
	Behind                                  bool   // … since segments are not written fast enough

	PacketsTooNew  uint64         // dropped since the start because they need a newer release
	ClusterVersion compat.Version // as applied here; 0: the node has not joined a cluster
	// The highest cluster version that this node supports, and the one that its data directory requires.
	SupportedVersion, PreparedVersion compat.Version

	DeadLettersWritten subscription.DeadLetterCounts // by the coordinators here, since the start

	UnrepairedRanges int           // of DamagedRanges, those that Unrepaired has counted
	DamagedRanges    int           // that wait for their repair
	ScrubAge         time.Duration // since the last complete pass ended

	WatchedPartitions int // that other nodes lead, and that requests here have lately waited for

	PiecesSent uint64 // of large snapshots and entries, since the start
	// The used shares of two limits: the size of a snapshot, for the largest one here at the last checkpoint,
	// and the size of all subscriptions' filters and start offsets.
	SnapshotRoomUsed, SubscriptionRoomUsed float64

	ProducerNames   meta.NameCounts
	Producers       partition.ProducerCounts // of the replicas here
	MessageIDs      int                      // that the replicas here remember
	CheckpointBytes int64                    // of the state in the last checkpoint
}

// Load describes what waits.
func (s *Shard) Load() Load {
	l := Load{Groups: len(s.members), Calls: len(s.calls.refs), Reads: len(s.reader.reads),
		JournalQueue: len(s.journal.queue),
		Checkpoints:  s.checkpointer.count, Damaged: s.reader.damage.found, Repaired: s.reader.damage.repaired,
		Unrepaired: s.reader.damage.unrepaired, Scrubbed: s.reader.scrub.bytes, PacketsDamaged: s.peers.packetsDamaged,
		DiskLow: s.disks.diskLow, DiskHangs: s.journal.disk.Hangs, Unfit: s.fitness.unfit, Behind: s.disks.behind}
	l.RecentBytes, l.ClockUntrusted = s.RecentBytes(), !s.clock.awaitsPeerClocks() && !s.clock.trusted()
	l.DamagedRanges, l.ScrubAge = len(s.reader.ranges), s.now.Mono.Sub(s.reader.scrub.checkedAt)
	l.UnrepairedRanges = audit.Sum(s.reader.ranges, func(r *damagedRange) int { return audit.Count(r.unrepaired) })
	l.WatchedPartitions = s.watermarks.Watched()
	l.PacketsTooNew = s.peers.packetsTooNew
	l.PiecesSent = s.peers.piecesSent
	l.SupportedVersion, l.PreparedVersion = s.cfg.MaxVersion, s.upgrader.upgrade.Advertisement().Prepared
	if s.meta != nil {
		l.ClusterVersion = s.Catalog().ClusterVersion()
		l.SubscriptionRoomUsed = s.meta.SubscriptionRoomUsed()
		l.ProducerNames = s.meta.ProducerNames()
	}
	l.CheckpointBytes = s.checkpointer.stateBytes
	for _, m := range s.members {
		if p, ok := m.machine.(*partition.Machine); ok {
			partition.CountProducers(p, &l.Producers)
			ids, _ := partition.RememberedIDs(p)
			l.MessageIDs += ids
		}
		if m.r.Leading() {
			l.Leading++
			if c, ok := m.machine.(coordinator); ok {
				l.DeadLetters += c.DeadLettersWaiting(m)
			}
		}
		if c, ok := m.machine.(coordinator); ok {
			c.CountDeadLetters(&l.DeadLettersWritten)
		}
		if m.copying != nil {
			l.Copies++
		}
		l.SnapshotRoomUsed = max(l.SnapshotRoomUsed, m.snapshotRoomUsed())
	}
	return l
}

// DeliveryLimits counts the partitions in which a limit stops delivery, for the
// coordinators that lead here.
func (s *Shard) DeliveryLimits() (counts subscription.LimitCounts) {
	for _, m := range s.members {
		if c, ok := m.machine.(coordinator); ok {
			c.CountLimits(m, &counts)
		}
	}
	return counts
}

// PacketView is what a packet says to an observer of the network.
type PacketView struct {
	From, To model.Incarnation
	Raft     []RaftView
	Hellos   int
	Requests int
	Answers  int

	Version     compat.Version // that the header declares
	CallVersion compat.Version // that the requests, responses and pieces need
	Prepared    compat.Version // that a hello advertises; 0: none
}

// RaftView is a raft message in a packet.
type RaftView struct {
	Group   model.GroupID
	Message *pb.Message
}

// RaftHead is what a raft message in a packet says of itself.
type RaftHead struct {
	Group model.GroupID
	replica.Head
}

// unsealed decodes a packet; it has failed already if that is not what was sent.
func unsealed(data []byte) wire.Codec {
	body, whole := wire.Unseal(data)
	c := wire.Codec{Buf: body, Decoding: true}
	if !whole {
		c.Fail(errors.New("checksum mismatch"))
	}
	return c
}

// DecodePacket reads a packet's raft messages, for observers. The bytes are
// aliased, not changed.
func DecodePacket(data []byte) (PacketView, error) {
	var raft []RaftView
	c := unsealed(data)
	v, err := scanPacket(&c, func(c *wire.Codec, g model.GroupID) {
		var m replica.Message
		m.Code(c)
		raft = append(raft, RaftView{g, m.Message})
	}, func([]byte) {})
	v.Raft = raft
	return v, err
}

// Skimmer reads over packets and keeps its room for the next: an observer of every
// packet can afford it.
type Skimmer struct {
	c     wire.Codec
	heads []RaftHead
	calls [][]byte
	view  PacketView
}

// View describes the last packet, without its raft messages.
func (k *Skimmer) View() PacketView { return k.view }

// Calls returns the encoded requests and responses of the last packet. That of a failure is empty.
func (k *Skimmer) Calls() [][]byte { return k.calls }

// Packet reads over a packet as DecodePacket does, refuses what that refuses, and
// returns what its raft messages say of themselves, valid until the next call.
func (k *Skimmer) Packet(data []byte) ([]RaftHead, error) {
	k.c, k.heads, k.calls = unsealed(data), k.heads[:0], k.calls[:0]
	var err error
	k.view, err = scanPacket(&k.c, func(c *wire.Codec, g model.GroupID) {
		k.heads = append(k.heads, RaftHead{g, replica.Skim(c)})
	}, func(body []byte) { k.calls = append(k.calls, body) })
	return k.heads, err
}

// scanPacket reads a packet's items; raft takes over where a raft message begins.
func scanPacket(c *wire.Codec, raft func(c *wire.Codec, g model.GroupID), called func([]byte)) (PacketView, error) {
	var h header
	h.Code(c)
	v := PacketView{From: h.from, To: h.to, Version: h.version}
	for c.Err == nil && len(c.Buf) > 0 {
		kind := c.Buf[0]
		c.Buf = c.Buf[1:]
		var n uint64
		var body []byte
		switch kind {
		case itemHello:
			var h hello
			h.Code(c)
			v.Hellos++
			v.Prepared = h.versions.Prepared
		case itemRaft:
			var g model.GroupID
			wire.Uint(c, &g)
			raft(c, g)
		case itemRequest:
			wire.Uint(c, &n)
			wire.Uint(c, &n)
			c.Bytes(&body)
			v.Requests++
			called(body)
		case itemResponse:
			wire.Uint(c, &n)
			skipError(c)
			c.Bytes(&body)
			v.Answers++
			called(body)
		case itemCancel, itemRemoved:
			wire.Uint(c, &n)
		case itemPiece:
			(&link.Piece{}).Code(c)
			v.CallVersion = max(v.CallVersion, compat.V5)
		case itemPieceAck:
			(&link.PieceAck{}).Code(c)
			v.CallVersion = max(v.CallVersion, compat.V5)
		case itemLost:
			v.CallVersion = max(v.CallVersion, compat.V5)
		case itemHeartbeat:
			(&liveness.Heartbeat{}).Code(c)
			v.CallVersion = max(v.CallVersion, compat.V6)
		case itemFollowed, itemReleased:
			liveness.CodeClaims(c, new([]liveness.Claim))
			v.CallVersion = max(v.CallVersion, compat.V6)
		case itemStalledHeartbeat:
			(&liveness.Heartbeat{}).Code(c)
			v.CallVersion = max(v.CallVersion, compat.V7)
		case itemProbe, itemProbeAck:
			codeProbe(c, new(lane), new([]byte))
			v.CallVersion = max(v.CallVersion, compat.V7)
		case itemLinks:
			(&liveness.Report{}).Code(c)
			v.CallVersion = max(v.CallVersion, compat.V7)
		case itemSetBack:
			(&life{}).Code(c)
		default:
			c.Fail(fmt.Errorf("packet item %d is unknown", kind))
		}
		if compat.PlansRecovery(body) {
			continue
		}
		needed, err := compat.OfCall(body)
		if v.CallVersion = max(v.CallVersion, needed); err != nil {
			c.Fail(err)
		}
	}
	if c.Err != nil {
		return v, fmt.Errorf("decode packet: %w", c.Err)
	}
	return v, nil
}

func skipError(c *wire.Codec) {
	var err *model.Error
	call.CodeError(c, &err)
}

// MayDelayFailover reports whether the node would wait longer than usual for its disk, because that has lately
// been slow with bulk data.
func (s *Shard) MayDelayFailover() bool { return s.journal.disk.saturated(s.now.Mono) }

// ClusterID returns the id of this node's cluster, or false if the node has not
// created or joined one yet. The id never changes afterwards.
func (s *Shard) ClusterID() (uint64, bool) {
	if s.founding == nil {
		return 0, false
	}
	return s.founding.Cluster, true
}

// RecentBytes is what the groups keep in memory of what they have applied, added up
// afresh.
func (s *Shard) RecentBytes() (sum int) {
	for _, m := range s.members {
		sum += m.CachedBytes()
	}
	return sum
}

// WorkStats describes the computation of a shard.
type WorkStats struct {
	// StepBytes is the size of the messages that the last step read, encoded or verified.
	// LastBytes is the part of its last operation, the only one that may cross Limits.StepBytes.
	StepBytes, LastBytes int
	Waiting              int    // jobs that wait for a worker
	Started              uint64 // jobs passed to workers since the start
}

// Work returns the current WorkStats.
func (s *Shard) Work() (w WorkStats) {
	w.StepBytes, w.LastBytes = s.work.Spent()
	w.Waiting, w.Started = s.work.Jobs()
	return w
}
