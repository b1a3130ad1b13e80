package call

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// UpdateWatch changes the set of partitions that a node watches at another one. The next PollWatch reports
// each added partition. Both calls go to a node, whatever group they name.
type UpdateWatch struct {
	Session     uint64
	Open        bool // the session starts empty, and replaces the sender's previous one
	Add, Remove []model.GroupID
	// Sync is a number that the sender raises to get a WatchChanges at once, even without changes.
	Sync uint64
}

// PollWatch waits until a partition of a session has changed since its last report.
type PollWatch struct {
	Session uint64
	Wait    time.Duration
}

// WatchChanges is the response to PollWatch.
type WatchChanges struct {
	Partitions []WatchedPartition
	Synced     uint64 // all changes before the UpdateWatch with this Sync have now been reported
}

// WatchedPartition has a partition's bounds, which no quorum has confirmed. If the node does not lead it, the
// partition has left the session.
type WatchedPartition struct {
	Group      model.GroupID
	Led        bool
	Start, End model.Offset // if Led
	Leader     model.NodeID // otherwise; empty if it is unknown
}

// Kind implements Request.
func (m *UpdateWatch) Kind() Kind { return kindOf(m) }

// Kind implements Request.
func (m *PollWatch) Kind() Kind { return kindOf(m) }

// Kind implements Response.
func (m *WatchChanges) Kind() Kind { return kindOf(m) }

// Code implements wire.Coder.
func (m *UpdateWatch) Code(c *wire.Codec) {
	wire.Uint(c, &m.Session)
	c.Bool(&m.Open)
	wire.Slice(c, &m.Add, wire.Uint[model.GroupID])
	wire.Slice(c, &m.Remove, wire.Uint[model.GroupID])
	wire.Uint(c, &m.Sync)
}

// Code implements wire.Coder.
func (m *PollWatch) Code(c *wire.Codec) {
	wire.Uint(c, &m.Session)
	c.Duration(&m.Wait)
}

// Code implements wire.Coder.
func (m *WatchChanges) Code(c *wire.Codec) {
	wire.Slice(c, &m.Partitions, func(c *wire.Codec, p *WatchedPartition) {
		wire.Uint(c, &p.Group)
		c.Bool(&p.Led)
		wire.Uint(c, &p.Start)
		wire.Uint(c, &p.End)
		wire.String(c, &p.Leader)
	})
	wire.Uint(c, &m.Synced)
}
