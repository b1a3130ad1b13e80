package subscription

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// checksDeliveries reports whether the deliveries that an ack names can matter when its entry is applied.
func (m *Machine) checksDeliveries(id model.SubscriptionID) bool {
	st := m.state.Subscription(id)
	if st == nil {
		return false
	}
	return st.Keyed() || st.ExactlyOnce().On || m.lead.subscription(id).settings.ExactlyOnce == model.On
}

// appendAckedLeases adds the deliveries of a request, ordered by partition.
func appendAckedLeases(leases []state.AckedLease, index int, req *call.AckCursors) []state.AckedLease {
	first := len(leases)
	for i, delivery := range req.Deliveries[:min(len(req.Deliveries), len(req.Offsets))] {
		o := req.Offsets[i]
		if last := len(leases) - 1; last >= first {
			if l := &leases[last]; l.Partition == o.Partition && l.To == o.Offset && l.Delivery == delivery {
				l.To++
				continue
			}
		}
		leases = append(leases, state.AckedLease{Ack: uint32(index), Partition: o.Partition,
			Interval: state.Interval{From: o.Offset, To: o.Offset + 1}, Delivery: delivery, WhileLeased: req.WhileLeased})
	}
	slices.SortStableFunc(leases[first:], state.CompareAckedLeases)
	return leases
}
