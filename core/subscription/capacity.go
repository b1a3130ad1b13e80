package subscription

import (
	"cmp"

	"github.com/tapedeck/tapedeck/core/capacity"
	"github.com/tapedeck/tapedeck/core/expiry"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/dlq"
	"github.com/tapedeck/tapedeck/core/kafka/consumergroup"
)

// NoteUsage reports how full a coordinator is, and its subscriptions that expire soon. Only the leader reports.
// snapshotBytes is the size of its state at the last checkpoint, or 0.
func NoteUsage(m *Machine, h group.Host, snapshotBytes int, usage *capacity.Usage, expiring *expiry.Notices) {
	if m.lead == nil {
		return
	}
	consumergroup.NoteUsage(m.groups, usage)
	// Only requests that need room renew the weight, so it can outlast deleted subscriptions. The snapshot is current,
	// but includes the consumer groups.
	stateBytes := min(m.weight.bytes, cmp.Or(snapshotBytes, m.weight.bytes))
	usage.Note(capacity.CoordinatorBytes, "", int64(stateBytes), int64(m.config.StateBytes))
	age := m.age(h)
	for st := range m.state.All() { // order: neither list depends on it
		usage.Note(capacity.SubscriptionMembers, st.Ref(), int64(len(st.Members())), int64(m.config.MaxMembers))
		usage.Note(capacity.SubscriptionSnapshots, st.Ref(), int64(len(st.Kept())), maxKept)
		for p := range st.Partitions() {
			usage.Note(capacity.AckedRanges, st.Ref(), int64(len(st.Partitions()[p].Acked())), int64(m.config.MaxAhead))
		}
		def, known := h.Catalog().Subscription(st.Ref())
		if !known || def.ID != st.ID() || dlq.IsSnapshot(def) { // a Pub/Sub snapshot's life cannot be extended
			continue
		}
		lifetime := def.Settings.ExpireWhenUnusedIn
		if left := lifetime - st.UnusedAt(age); expiry.IsNear(lifetime, left) {
			expiring.Add(st.Ref(), left)
		}
	}
}
