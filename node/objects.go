package node

import (
	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/model"
)

// objectIO runs a request to the object store on its own lane, so that a slow store never
// occupies the workers of local reads.
func (h *Host) objectIO(e core.ObjectIO) {
	local := func(model.Offset, int) ([]byte, error) { return nil, nil }
	st := h.stores[e.Group]
	if st != nil {
		local = queueReader{stored: st.Store, group: e.Group, writing: st.writing, queued: st.ops}.Read
	}
	h.env.Run(Lane{Kind: LaneObject}, func() func() {
		result, err := e.Run(h.cfg.ObjectStore, local)
		return func() {
			if st != nil {
				h.noticeRebuilt(st)
			}
			h.Step(core.ObjectDone{ID: e.ID, Result: result, Err: err})
		}
	})
}
