package call

import (
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// The grants of an ordered member can be incremental, so that a pull costs nothing for
// partitions that have not changed. A partition is idle while its grant is simply "from the cursor on": no message is
// out, acked ahead of the cursor or has failed, and it is not moving. The gateway remembers the idle ranges from one
// pull to the next, and the coordinator lists only their changes:
//
//	gateway                                         coordinator
//	Grant{Base: 0}                              ->
//	                                            <-  ID: 7, Idle: partitions 0 to 9999
//	Deliver: partition 5; the pull ends         ->
//	Grant{Base: 7}                              ->
//	                                            <-  ID: 8, Base: 7, Busy: 5, and its range in Granted.Ranges
//	                                                the member acks partition 5
//	Grant{Base: 8}                              ->
//	                                            <-  ID: 9, Base: 8, Idle: partition 5
//
// If Base is not the member's latest grant, for example after a lost response or a failover, the grant is complete.

const incrementalGrant = "an incremental grant"

// GrantID names one incremental grant. It is random, and never 0.
type GrantID uint64

// Incremental is a Grant's request for an IdleGrant.
type Incremental struct {
	On   bool
	Base GrantID // the grant whose idle ranges the gateway has; 0: none
}

// IdleGrant has the idle ranges of a grant, which Granted.Ranges then leaves out.
type IdleGrant struct {
	ID    GrantID
	Base  GrantID           // the ranges of that grant stay valid unless they are listed here; 0: none does
	First model.Partition   // the partitions take their turns from this one on
	Idle  []Range           // new or changed
	Busy  []model.Partition // that are not idle
}

func codeIncremental(c *wire.Codec, v *Incremental) {
	c.Bool(&v.On)
	wire.Uint(c, &v.Base)
}

func codeIdleGrant(c *wire.Codec, p **IdleGrant) {
	if c.Decoding {
		*p = &IdleGrant{}
	}
	g := *p
	wire.Uint(c, &g.ID)
	wire.Uint(c, &g.Base)
	wire.Uint(c, &g.First)
	wire.Slice(c, &g.Idle, codeRange)
	wire.Slice(c, &g.Busy, func(c *wire.Codec, p *model.Partition) { wire.Uint(c, p) })
}

func watchGrantFields() tagged.Fields[any] {
	idle := from(func(m *WatchGrant) *GrantID { return &m.Idle })
	return tagged.Of(
		tagged.Value(1, incrementalGrant, compat.V6, idle, wire.Uint[GrantID]),
		scopeField(2, func(m *WatchGrant) **Scope { return &m.Scope }))
}
