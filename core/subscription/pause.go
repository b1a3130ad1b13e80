package subscription

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

func (m *Machine) servePause(h group.Host, w *wait, st *state.Subscription, req *call.PauseDelivery) {
	m.hold(w)
	m.proposeFor(h, &state.PauseCommand{ID: st.ID(), Resume: req.Resume, Duration: req.For, By: req.By}, w)
}

func (m *Machine) pauseApplied(h group.Host, p *proposal, c *state.PauseCommand, out state.Outcome) {
	if st := m.state.Subscription(c.ID); st != nil {
		m.lead.subscription(c.ID).resumeAt = m.pauseEnd(h, st)
		if st.Pause().On && !out.WasPaused {
			m.lead.subscription(c.ID).health.Paused(h.Now())
			h.Info(fmt.Sprintf("subscription %s is paused", st.Ref()))
		} else if !st.Pause().On && out.WasPaused {
			m.lead.subscription(c.ID).health.unpaused(h.Now())
			h.Info(fmt.Sprintf("subscription %s is resumed", st.Ref()))
		}
	}
	if len(p.waits) == 0 {
		m.structuralApplied(h, c.ID)
		return
	}
	m.finish(h, p.waits[0], &call.DeliveryPaused{WasPaused: out.WasPaused}, out.Err)
	m.advance(h, c.ID)
}

// pauseEnd returns when a pause ends by itself, or model.Never.
func (m *Machine) pauseEnd(h group.Host, st *state.Subscription) model.Mono {
	if st.Pause().Until == 0 {
		return model.Never
	}
	return m.untilAge(h, st.Pause().Until)
}

func (m *Machine) describePause(h group.Host, st *state.Subscription, ls *leadSubscription) call.Pause {
	if !st.Pause().On {
		return call.Pause{}
	}
	out := call.Pause{Paused: true, For: time.Duration(m.age(h) - st.Pause().Since), By: st.Pause().By}
	if ls.resumeAt != model.Never {
		out.Remaining = max(1, ls.resumeAt.Sub(h.Now()))
	}
	return out
}
