package call

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// This file has the facts from which core/diagnosis judges a consumer group. A new leader knows only when the whole
// group last changed.

// GroupHealth describes a whole consumer group.
type GroupHealth struct {
	Now            model.Wall    // by the coordinator's clock
	RebalancingFor time.Duration // since it was last stable or empty
	Awaited        string        // the first member that the rebalance waits for, if any
	Restarts       GroupRestarts
}

// GroupRestarts describes a group without any offset whose members keep leaving soon and being replaced. It is zero
// until that has happened Repeated times.
type GroupRestarts struct {
	Count uint32
	For   time.Duration // since the first of those members left
}

// Known reports whether the coordinator has filled in the facts.
func (h *GroupHealth) Known() bool { return h.Now != 0 }

// CommitProgress describes a group's commits in one partition.
type CommitProgress struct {
	// UnchangedFor is the time since the offset changed, or since a consumer returned after a long absence. Without
	// an offset, it is the time for which the group is expected to commit there, or 0 if it is not.
	UnchangedFor time.Duration
	// UnattendedFor is the time since the partition was last assigned or committed. It is 0 while it is assigned.
	UnattendedFor time.Duration
	// SelfAssigned means that the last commit was not a member's.
	SelfAssigned bool
	// The offset has advanced by Advanced during Window, which starts with a commit of the partition's consumer, in any
	// of its partitions, and ends with its last one. Window is 0 until the leader has measured long enough.
	Window   time.Duration
	Advanced uint64
	Long     Advance // it ends with Window, and covers about LongWindow at most
}

// OffsetProgress is the CommitProgress of one of GroupDescription.Offsets or of another
// partition of a topic that the group has read.
type OffsetProgress struct {
	TopicID   model.TopicID
	Partition model.Partition
	CommitProgress
}

// GroupBacklog describes the messages from a committed offset on. Only the node that serves a diagnosis looks it up.
type GroupBacklog struct {
	OldestTime model.Wall // the append time of the first one; 0: unknown
	// Start is set with OldestTime if there is no committed offset. It is the first message that the group is expected
	// to commit.
	Start model.Offset
	// RecentPublishes and TrendPublishes are as in SubscriptionPartition, but end with CommitProgress.Window.
	RecentPublishes, TrendPublishes Advance
	// Unreadable is looked up only if the offset has not changed for some time.
	Unreadable ReadProblem
}

func codeGroupHealth(c *wire.Codec, v *GroupHealth) {
	wire.Int(c, &v.Now)
	c.Duration(&v.RebalancingFor)
	wire.String(c, &v.Awaited)
}

func codeGroupRestarts(c *wire.Codec, v *GroupRestarts) {
	wire.Uint(c, &v.Count)
	c.Duration(&v.For)
}

func codeOffsetProgress(c *wire.Codec, list *[]OffsetProgress) {
	wire.Slice(c, list, func(c *wire.Codec, v *OffsetProgress) {
		wire.Uint(c, &v.TopicID)
		wire.Uint(c, &v.Partition)
		c.Duration(&v.UnchangedFor)
		c.Duration(&v.UnattendedFor)
		c.Bool(&v.SelfAssigned)
		c.Duration(&v.Window)
		wire.Uint(c, &v.Advanced)
	})
}
