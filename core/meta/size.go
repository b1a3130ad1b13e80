package meta

import (
	"github.com/tapedeck/tapedeck/core/model"
)

// maxAllSubscriptionBytes bounds the filters and start offsets of all subscriptions. Their
// own limits multiply to gigabytes, which no node could hold, checkpoint or back up.
const maxAllSubscriptionBytes = 512 << 20

func subscriptionBytes(filter string, startsAt []model.Offset) int {
	const offsetBytes = 8
	return len(filter) + offsetBytes*len(startsAt)
}

// checkSubscriptionRoom returns an error if the subscriptions cannot grow by so many bytes.
func (s *state) checkSubscriptionRoom(more int) *model.Error {
	fits := more <= 0 || s.totals.subscriptionBytes+more <= maxAllSubscriptionBytes
	if fits || !s.limitsSubscriptionBytes() {
		return nil
	}
	return model.Errorf(model.ResourceExhausted, "the cluster has reached its limit of %d MiB for the filters and "+
		"start offsets of subscriptions; delete subscriptions or shorten filters", maxAllSubscriptionBytes>>20)
}

// SubscriptionRoomUsed returns the used share of the room for filters and start offsets.
func (m *Machine) SubscriptionRoomUsed() float64 {
	return float64(m.state.totals.subscriptionBytes) / maxAllSubscriptionBytes
}
