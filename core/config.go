package core

import (
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/choice"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
	"github.com/tapedeck/tapedeck/core/replica"
)

// Config is one shard's: fixed for the run. Nothing in it is read by apply.
type Config struct {
	Self  model.NodeID
	Peers []model.Node // every node of the cluster as configured, this one too
	// Bootstrap founds a cluster without asking the peers: for the first start
	// of a cluster some of whose nodes are known to be gone for good.
	Bootstrap bool
	Seed      uint64 // of this node's random choices
	Timing    Timing
	Limits    Limits
	// Unpack decompresses batches for verification, filters and dead letters. If it is nil,
	// compressed batches are stored unverified, pass every filter and are never dead-lettered.
	Unpack batch.Unpack
	// Pack appends raw to dst in the format batch.Zstd. It needs Unpack on every node. If it is nil,
	// compaction stores what remains of a compressed batch uncompressed.
	Pack func(dst, raw []byte) []byte
	// TakeTurn, if set, is called by the Compute effects that expand more than 8 MiB. It must call run before it
	// returns, and may first wait for other such work of the host.
	TakeTurn func(run func())
	// Workers is how many Compute effects the host runs at once. With 0, the shard emits
	// none and does that work in its steps, without a budget.
	Workers int
	// Coordinators is the number of coordinator groups at founding.
	Coordinators uint32
	// Choice takes the rarer of two right ways now and then; nil: never.
	Choice choice.Func
	// Probe counts the points that are passed; nil: nobody does.
	Probe probe.Func
	// ObserveRead lets the simulator check linearizable reads; nil: nobody does.
	ObserveRead replica.ReadObserver
	// MaxVersion is the highest cluster version that the node supports; 0: compat.Latest.
	// Tests and the simulator set it to compat.Floor to model the previous release.
	MaxVersion compat.Version
	// ObjectStore says that the host has an object store and runs ObjectIO effects.
	ObjectStore bool
	// Join means that the node never creates a cluster. The host names nodes to join with PeerFound.
	Join      bool
	Placement Placement
	// AwaitCluster makes one or two empty nodes wait two seconds before they create a cluster. If they
	// have lost their data, nodes that joined them earlier make contact in that time.
	AwaitCluster bool
	// CheckpointInPieces says that the host takes a Checkpoint's state from Pieces, so that no step has to copy it.
	CheckpointInPieces bool
}

// Timing is the protocol's clock.
type Timing struct {
	Heartbeat       time.Duration // 75 ms
	Election        time.Duration // 300 ms; jitter up to the same is added
	MaxSkew         time.Duration // 5 s
	ReadIndexWait   time.Duration // 2 s: then NO_LEADER
	TryTimeout      time.Duration // 1 s: a gateway's patience with one forwarded call
	LeaderWait      time.Duration // 5 s: a gateway's patience with a group without leader
	MarkAfter       time.Duration // 50 ms idle: then a sync mark goes to the journal
	Tell            time.Duration // 5 ms that a commit index waits for a packet, with racks; negative: it never waits
	ScrubEvery      time.Duration // 1 h between two readings of all that is stored
	CheckpointAfter time.Duration // 60 s between a node's turns to checkpoint, if there is something new
	BackupEvery     time.Duration // 10 s between a changing group's manifests in the object store
}

// Limits bound memory and files. Zero fields take the default.
type Limits struct {
	WindowEntries     int           // applied raft entries kept per group, 4096
	WindowBytes       int           // … and their bytes, 4 MiB
	InflightMessages  int           // raft packets in flight per follower, 64
	InflightBytes     int           // … and their bytes, 8 MiB
	UncommittedBytes  int           // proposals not yet committed per group, 16 MiB
	HotBytes          int           // recent batches kept for readers per partition, 4 MiB
	RecentBytes       int           // applied entries and recent batches of all groups together, 256 MiB; see recent
	Requests          int           // client requests under way per shard, 10,000
	Waiting           int           // requests waiting per group, 4,096
	MaxAhead          int           // ranges acked ahead of a cursor, 100,000
	StateBytes        int           // of a coordinator's state, 32 MiB, then little more is kept ahead of cursors
	CheckpointBytes   int64         // journal bytes after which a checkpoint starts, 64 MiB; see journalLimit
	SegmentBytes      int64         // size at which the leader rolls a segment, 64 MiB
	SegmentAge        time.Duration // age at which it does, 1 h
	StraightBytes     int           // size from which a batch is written to its segment at once, 64 KiB; negative: none
	FreeLow, FreeHigh uint64        // bytes free below which publishes are refused, above which taken again
	SegmentQueueBytes int64         // batches that wait to be written to segments, 64 MiB, then nothing new is taken
	JournalQueueBytes int           // records that wait for the journal, 128 MiB, then nothing new is taken
	ScrubBytes        int           // stored bytes read over for damage per second, 4 MiB
	MaxBatchBytes     int           // 11 MiB
	MaxMembers        int           // per subscription, 1,000
	MaxProducers      int           // remembered per partition, 10,000
	StepBytes         int           // message bytes that one step handles before it postpones the rest, 16 MiB
	MaxSegments       int           // entries of a partition's segment list, 4,096, then adjacent ones are merged
	ObjectCacheBytes  int           // downloads from the object store, 128 MiB
	ObjectBlockBytes  int           // the smallest download, 256 KiB; repair of lost objects expects a power of two
	ObjectPageEntries int           // objects that one page lists, 256
	CompactionKeys    int           // of one compaction pass, 3,145,728
	CompactionRate    int           // bytes per second that a pass reads and writes, 32 MiB
	ScheduleBytes     int           // a topic's scheduled messages that their leader keeps in memory, 16 MiB
	MaxScheduled      int           // pending messages of a topic, 2,000,000
	GroupBytes        int           // of a coordinator's consumer groups, half of StateBytes
	MaxScheduledBytes int64         // pending messages of a topic, 2 GiB
	NodeScheduleBytes int           // ScheduleBytes of all topics together, 256 MiB
	TransferBytes     int           // scheduled messages that are being released or copied, 64 MiB
	BackgroundReads   int           // concurrent reads of scheduled messages and, apart from them, redrive steps, 32 each
	MaxIDs            int           // message IDs that a partition remembers, 2,000,000
	NodeIDs           int           // those of all replicas on a node, 16,777,216
	AppendWindowBytes int           // large batches in flight from this node's clients, 16 MiB, then others wait

	// MaxProducerNames is for tests; 0 means 1,000,000. Replicas diverge unless it is the same on all nodes for good.
	MaxProducerNames int
}

// ownAddress returns the address at which the node is configured to serve.
func (c *Config) ownAddress() (address string) {
	for _, p := range c.Peers {
		if p.ID == c.Self {
			address = p.Address
		}
	}
	return address
}

// WithDefaults fills zero fields.
func (c Config) WithDefaults() Config {
	def(&c.Timing.Heartbeat, 75*time.Millisecond)
	def(&c.Timing.Election, 300*time.Millisecond)
	def(&c.Timing.MaxSkew, model.DefaultMaxSkew)
	def(&c.Timing.ReadIndexWait, 2*time.Second)
	def(&c.Timing.TryTimeout, time.Second)
	def(&c.Timing.LeaderWait, model.MaxLeaderWait)
	def(&c.Timing.MarkAfter, 50*time.Millisecond)
	def(&c.Timing.CheckpointAfter, 60*time.Second)
	def(&c.Timing.Tell, 5*time.Millisecond)
	def(&c.Timing.ScrubEvery, time.Hour)
	def(&c.Timing.BackupEvery, 10*time.Second)
	c.Limits = c.Limits.withDefaults()
	def(&c.Coordinators, 4)
	def(&c.MaxVersion, compat.Latest())
	return c
}

func (l Limits) withDefaults() Limits {
	def(&l.WindowEntries, 4096)
	def(&l.WindowBytes, 4<<20)
	def(&l.InflightMessages, 64)
	def(&l.InflightBytes, 8<<20)
	def(&l.UncommittedBytes, 16<<20)
	def(&l.HotBytes, 4<<20)
	def(&l.RecentBytes, 256<<20)
	def(&l.Requests, 10_000)
	def(&l.Waiting, 4096)
	def(&l.MaxAhead, 100_000)
	def(&l.StateBytes, 32<<20)
	def(&l.CheckpointBytes, 64<<20)
	def(&l.SegmentBytes, 64<<20)
	def(&l.SegmentAge, time.Hour)
	def(&l.StraightBytes, 64<<10)
	def(&l.FreeLow, 256<<20)
	def(&l.FreeHigh, 384<<20)
	def(&l.SegmentQueueBytes, 64<<20)
	def(&l.JournalQueueBytes, journalQueueBytes)
	def(&l.ScrubBytes, 4<<20)
	def(&l.MaxBatchBytes, model.MaxLargeRequestBytes)
	def(&l.StepBytes, 16<<20)
	def(&l.MaxMembers, 1000)
	def(&l.MaxSegments, 4096)
	def(&l.ObjectCacheBytes, 128<<20)
	def(&l.ObjectBlockBytes, 256<<10)
	def(&l.ObjectPageEntries, 256)
	def(&l.MaxProducers, 10_000)
	def(&l.NodeScheduleBytes, 256<<20)
	def(&l.NodeIDs, 16<<20)
	def(&l.TransferBytes, 64<<20)
	def(&l.BackgroundReads, 32)
	def(&l.AppendWindowBytes, 16<<20)
	return l
}

func def[T comparable](v *T, to T) {
	var zero T
	if *v == zero {
		*v = to
	}
}
