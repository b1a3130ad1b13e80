package subscription

import (
	"maps"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/host"
	"github.com/tapedeck/tapedeck/core/model"
)

// serveExtendUnread implements call.ExtendUnread.
func (m *Machine) serveExtendUnread(h host.Group, w *wait, st *subscription, req *call.ExtendUnreadLeases) {
	err := checkExtension(req.Extension)
	if len(req.Deliveries) > call.MaxUnreadDeliveries {
		err = model.Invalid("deliveries", "has %d entries; at most %d are allowed", len(req.Deliveries),
			call.MaxUnreadDeliveries)
	}
	if err != nil {
		m.finish(h, w, nil, err)
		return
	}
	m.lead.subscription(st.id).renew(req.Member, h.Now())
	named, unread := setOf(req.Deliveries), map[uint64]bool{}
	for p := range st.partitions {
		part := m.noted(st, model.Partition(p))
		part.notes.timers.ExtendUnread(&part.leases, named, unread, h.Now(), h.Now().Add(req.Extension))
	}
	// The caller forgets the other deliveries, so a leader that was replaced must not answer.
	m.confirm(h, w, &call.UnreadExtended{Deliveries: slices.Sorted(maps.Keys(unread))}, nil)
}
