package call

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// withCleanupKind is the kind of a WithOptions that has a Cleanup.
const withCleanupKind Kind = 238

// CodeCleanup codes a topic's compaction settings.
func CodeCleanup(c *wire.Codec, v *model.Cleanup) {
	wire.Uint(c, &v.Policy)
	c.Duration(&v.TombstoneRetention)
	c.Duration(&v.MinLag)
	c.Duration(&v.MaxLag)
}

// RollSegment asks a partition's leader to close its open segment. The response, a *Done, does not wait for that.
type RollSegment struct{}

// Kind implements Request.
func (m *RollSegment) Kind() Kind { return kindOf(m) }

// Code implements wire.Coder.
func (*RollSegment) Code(*wire.Codec) {}

// EvictChunks tells the leader of a chunk topic's partition that the chunks below an offset need not stay
// on disk, however recently they were written. The response, a *Done, does not wait for the eviction.
type EvictChunks struct{ Before model.Offset }

// Kind implements Request.
func (m *EvictChunks) Kind() Kind { return kindOf(m) }

// Code implements wire.Coder.
func (m *EvictChunks) Code(c *wire.Codec) { wire.Uint(c, &m.Before) }

// DescribeCompaction asks a partition's leader for its CompactionStatus.
type DescribeCompaction struct{}

// Kind implements Request.
func (m *DescribeCompaction) Kind() Kind { return kindOf(m) }

// Code implements wire.Coder.
func (*DescribeCompaction) Code(*wire.Codec) {}

// CompactionStatus describes a partition's compaction.
type CompactionStatus struct {
	End          model.Offset // the messages below it are compacted
	Bytes        uint64       // of those messages
	BacklogBytes uint64       // of the closed segments that follow them
	Running      bool
	Percent      uint32        // of the running pass
	StalledFor   time.Duration // how long a pass has been due without any progress
	Problem      string        // why
}

// Kind implements Response.
func (m *CompactionStatus) Kind() Kind { return kindOf(m) }

// Code implements wire.Coder.
func (m *CompactionStatus) Code(c *wire.Codec) {
	wire.Uint(c, &m.End)
	wire.Uint(c, &m.Bytes)
	wire.Uint(c, &m.BacklogBytes)
	c.Bool(&m.Running)
	wire.Uint(c, &m.Percent)
	c.Duration(&m.StalledFor)
	wire.String(c, &m.Problem)
}
