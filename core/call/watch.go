package call

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// WatchGrant waits until a member can read messages that its grant does not cover, such as
// redeliveries. It changes nothing and does not renew the session.
type WatchGrant struct {
	Target
	Member      model.MemberID
	Generation  model.Generation // of the grant
	Ranges      []Range          // of the grant
	MaxInFlight uint32           // as in Grant
	Wait        time.Duration
	Idle        GrantID // of the grant's idle ranges, if any
	Scope       *Scope
}

// GrantWatched is the response to WatchGrant.
type GrantWatched struct{ Outdated bool }

// Kind implements Request.
func (m *WatchGrant) Kind() Kind { return kindOf(m) }

// Kind implements Response.
func (m *GrantWatched) Kind() Kind { return kindOf(m) }

// Code implements wire.Coder.
func (m *WatchGrant) Code(c *wire.Codec) {
	m.code(c)
	wire.String(c, &m.Member)
	wire.Uint(c, &m.Generation)
	wire.Slice(c, &m.Ranges, codeRange)
	wire.Uint(c, &m.MaxInFlight)
	c.Duration(&m.Wait)
}

// Code implements wire.Coder.
func (m *GrantWatched) Code(c *wire.Codec) { c.Bool(&m.Outdated) }
