package subscription

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// maxKept bounds the snapshots of cursors of one subscription.
const maxKept = 32

func (m *Machine) serveKeep(h group.Host, w *wait, st *state.Subscription, req *call.KeepCursors) {
	if err := model.ValidateName("name", req.Name); err != nil {
		m.finish(h, w, nil, err)
		return
	}
	var c state.Command = &state.KeepCommand{ID: st.ID(), Name: req.Name, Created: h.Wall(), Limit: maxKept}
	if req.Forget {
		c = &state.ForgetCommand{ID: st.ID(), Name: req.Name}
	} else if m.full(h) {
		m.finish(h, w, nil, m.tooFull())
		return
	}
	m.hold(w)
	m.proposeFor(h, c, w)
}

func (m *Machine) keepApplied(h group.Host, p *proposal, out state.Outcome) {
	for _, w := range p.waits {
		m.finish(h, w, &call.KeptCursors{Snapshots: []call.CursorSnapshot{out.Kept}}, out.Err)
	}
}

func (m *Machine) finishList(h group.Host, w *wait, st *state.Subscription) {
	resp := &call.KeptCursors{}
	for i := range st.Kept() {
		resp.Snapshots = append(resp.Snapshots, st.Kept()[i].Shown())
	}
	m.finish(h, w, resp, nil)
}

func (m *Machine) serveRestore(h group.Host, w *wait, st *state.Subscription, req *call.MoveCursors) {
	for _, p := range req.Only {
		if err := st.InRange(p); err != nil {
			m.confirm(h, w, nil, err)
			return
		}
	}
	m.hold(w)
	m.proposeFor(h, &state.RestoreCommand{ID: st.ID(), Name: req.Snapshot, Only: req.Only}, w)
}
