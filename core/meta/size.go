package meta

import (
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

// maxAllSubscriptionBytes bounds the filters and start offsets of all subscriptions, from cluster version 5. Their
// own limits multiply to gigabytes, which no node could hold, checkpoint or back up.
const maxAllSubscriptionBytes = 512 << 20

// maxWholeRequestBytes is the largest request whose entry fits into one packet and one journal record, as it must
// before cluster version 5. Only the commands of a restore get near it.
const maxWholeRequestBytes = 64<<20 - 64<<10

var largeRequests = compat.Feature{Name: "restoring more than 64 MiB of metadata", Since: compat.V5}

func subscriptionBytes(filter string, startsAt []model.Offset) int {
	const offsetBytes = 8
	return len(filter) + offsetBytes*len(startsAt)
}

// checkSubscriptionRoom returns an error if the subscriptions cannot grow by so many bytes.
func (s *state) checkSubscriptionRoom(more int) *model.Error {
	fits := more <= 0 || s.totals.subscriptionBytes+more <= maxAllSubscriptionBytes
	if fits || s.clusterVersion < compat.V5 {
		return nil
	}
	return model.Errorf(model.ResourceExhausted, "the cluster has reached its limit of %d MiB for the filters and "+
		"start offsets of subscriptions; delete subscriptions or shorten filters", maxAllSubscriptionBytes>>20)
}

// SubscriptionRoomUsed returns the used share of the room for filters and start offsets.
func (m *Machine) SubscriptionRoomUsed() float64 {
	return float64(m.state.totals.subscriptionBytes) / maxAllSubscriptionBytes
}
