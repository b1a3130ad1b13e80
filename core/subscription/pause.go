package subscription

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/group"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// pause is an operator's pause. It ends only by an entry, which the leader proposes when its time is up.
type pause struct {
	on           bool
	since, until model.Wall // by the age clock; until 0: it has no end
	by           string
}

func (p *pause) code(c *wire.Codec) {
	if c.Bool(&p.on); p.on {
		wire.Int(c, &p.since)
		wire.Int(c, &p.until)
		wire.String(c, &p.by)
	}
}

// pauseCommand starts or ends a pause.
type pauseCommand struct {
	id       model.SubscriptionID
	resume   bool
	duration time.Duration
	by       string
	// until, if set, limits a resume to the pause with this end. An operator may have replaced it meanwhile.
	until model.Wall
}

func (*pauseCommand) kind() kind { return kindPause }

// Code implements wire.Coder.
func (v *pauseCommand) Code(c *wire.Codec) {
	wire.Uint(c, &v.id)
	c.Bool(&v.resume)
	c.Duration(&v.duration)
	wire.String(c, &v.by)
	wire.Int(c, &v.until)
}

func (v *pauseCommand) apply(s *state) outcome {
	sub := s.use(v.id)
	if sub == nil {
		return outcome{err: gone(v.id)}
	}
	out := outcome{wasPaused: sub.pause.on}
	if v.resume {
		if v.until == 0 || v.until == sub.pause.until {
			sub.pause = pause{}
		}
		if out.wasPaused && !sub.pause.on {
			out.changes = changes{id: v.id, resumedAt: s.clock.Aged}
		}
		return out
	}
	next := pause{on: true, since: s.clock.Aged, by: v.by}
	if sub.pause.on {
		next.since = sub.pause.since
	}
	if v.duration > 0 {
		next.until = s.clock.Aged + model.Wall(v.duration)
	}
	sub.pause = next
	return out
}

func (m *Machine) servePause(h group.Host, w *wait, st *subscription, req *call.PauseDelivery) {
	m.hold(w)
	m.proposeFor(h, &pauseCommand{id: st.id, resume: req.Resume, duration: req.For, by: req.By}, w)
}

func (m *Machine) pauseApplied(h group.Host, p *proposal, c *pauseCommand, out outcome) {
	if st := m.state.subscriptions[c.id]; st != nil {
		m.lead.subscription(c.id).resumeAt = m.pauseEnd(h, st)
		if st.pause.on && !out.wasPaused {
			m.lead.subscription(c.id).health.Paused(h.Now())
			h.Info(fmt.Sprintf("subscription %s is paused", st.ref))
		} else if !st.pause.on && out.wasPaused {
			m.lead.subscription(c.id).health.Unpaused(h.Now())
			h.Info(fmt.Sprintf("subscription %s is resumed", st.ref))
		}
	}
	if len(p.waits) == 0 {
		m.structuralApplied(h, c.id)
		return
	}
	m.finish(h, p.waits[0], &call.DeliveryPaused{WasPaused: out.wasPaused}, out.err)
	m.advance(h, c.id)
}

// pauseEnd returns when a pause ends by itself, or model.Never.
func (m *Machine) pauseEnd(h group.Host, st *subscription) model.Mono {
	if st.pause.until == 0 {
		return model.Never
	}
	return m.untilAge(h, st.pause.until)
}

func (m *Machine) describePause(h group.Host, st *subscription, ls *leadSubscription) call.Pause {
	if !st.pause.on {
		return call.Pause{}
	}
	out := call.Pause{Paused: true, For: time.Duration(m.age(h) - st.pause.since), By: st.pause.by}
	if ls.resumeAt != model.Never {
		out.Remaining = max(1, ls.resumeAt.Sub(h.Now()))
	}
	return out
}
