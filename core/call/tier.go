package call

import (
	"time"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// EnableTiering is the metadata command that records that the cluster has an object store.
type EnableTiering struct {
	Marked bool // the cluster's marker object exists
}

// DescribeTier asks a partition's leader for its TierStatus. The metadata leader
// responds too, with BackupEnd alone: the saved catalog has all groups below that ID.
type DescribeTier struct{}

// TierStatus describes where a partition's messages are stored.
type TierStatus struct {
	LocalStart   model.Offset // the first offset on disk
	TieredEnd    model.Offset // the first offset that is not in the object store
	BackupEnd    model.Offset // the end of the leader's newest manifest
	LocalBytes   uint64
	TieredBytes  uint64
	PendingBytes uint64    // of closed segments that are not uploaded yet
	Problem      string    // why the leader cannot use the store; empty if it can
	Reads        TierReads // set with Problem
}

// TierReads says which reads a TierStatus.Problem concerns. One that concerns only writes holds up no consumer.
type TierReads struct {
	Known      bool
	StoreFails bool         // no evicted message can be read
	LostEnd    model.Offset // the end of the last offsets that a read has found lost; 0: none
}

// ReadProblem is why evicted messages cannot be read.
type ReadProblem uint8

// Values of ReadProblem.
const (
	NoReadProblem ReadProblem = iota
	StoreFails
	ObjectLost
)

// ReadProblemFrom returns what stops a consumer that continues at an offset. m may be nil.
func (m *TierStatus) ReadProblemFrom(next model.Offset) ReadProblem {
	switch {
	case m == nil || m.Problem == "" || next >= m.LocalStart:
		return NoReadProblem
	case m.Reads.StoreFails || !m.Reads.Known:
		return StoreFails
	case next < m.Reads.LostEnd:
		return ObjectLost
	}
	return NoReadProblem
}

func tierStatusFields() tagged.Fields[any] {
	reads := from(func(m *TierStatus) *TierReads { return &m.Reads })
	code := func(c *wire.Codec, v *TierReads) {
		c.Bool(&v.Known)
		c.Bool(&v.StoreFails)
		wire.Uint(c, &v.LostEnd)
	}
	return tagged.Of(tagged.Value(1, "the failing reads of an object store", compat.V7, reads, code))
}

// TopicTiering describes a topic's use of the object store.
type TopicTiering struct {
	Enabled        bool
	LocalRetention time.Duration // in effect; 0: nothing is evicted
	Warning        string        // why the topic's local retention has no effect
}

// Kind implements Request.
func (m *EnableTiering) Kind() Kind { return kindOf(m) }

// Kind implements Request.
func (m *DescribeTier) Kind() Kind { return kindOf(m) }

// Kind implements Response.
func (m *TierStatus) Kind() Kind { return kindOf(m) }

// Code implements wire.Coder.
func (m *EnableTiering) Code(c *wire.Codec) { c.Bool(&m.Marked) }

// Code implements wire.Coder.
func (*DescribeTier) Code(*wire.Codec) {}

// Code implements wire.Coder.
func (m *TierStatus) Code(c *wire.Codec) {
	wire.Uint(c, &m.LocalStart)
	wire.Uint(c, &m.TieredEnd)
	wire.Uint(c, &m.BackupEnd)
	wire.Uint(c, &m.LocalBytes)
	wire.Uint(c, &m.TieredBytes)
	wire.Uint(c, &m.PendingBytes)
	wire.String(c, &m.Problem)
}
