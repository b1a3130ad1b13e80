package subscription

import (
	"maps"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/host"
	"github.com/tapedeck/tapedeck/core/model"
)

// maxUnreadTime frees the messages of a consumer that stays connected and never reads. Google's libraries stop their
// own extensions after the same time.
const maxUnreadTime = time.Hour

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
	unread := st.extendUnread(setOf(req.Deliveries), h.Now(), req.Extension)
	// The caller forgets the other deliveries, so a leader that was replaced must not answer.
	m.confirm(h, w, &call.UnreadExtended{Deliveries: slices.Sorted(maps.Keys(unread))}, nil)
}

// extendUnread returns the deliveries of which it has extended a lease.
func (s *subscription) extendUnread(deliveries map[uint64]bool, now model.Mono, by time.Duration) map[uint64]bool {
	unread := map[uint64]bool{}
	for p := range s.partitions {
		for i := range s.partitions[p].slots {
			sl := &s.partitions[p].slots[i]
			isUnread := sl.detached && sl.expires() && !sl.wasRead && deliveries[sl.delivery]
			if isUnread && now.Sub(sl.since) < maxUnreadTime {
				sl.deadline = max(sl.deadline, now.Add(by))
				unread[sl.delivery] = true
			}
		}
	}
	return unread
}
