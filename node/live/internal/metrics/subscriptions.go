package metrics

import (
	"fmt"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription"
	"github.com/tapedeck/tapedeck/node/live/internal/monitor"
)

// maxCursors bounds the partitions of subscriptions described one by one in metrics.
const maxCursors = 1000

// eachCoordinated shows the subscriptions whose coordinator leads here.
func eachCoordinated(s *core.Shard, show func(*subscription.View)) {
	for _, id := range s.Replicas() {
		r := s.Replica(id)
		if m, ok := r.Machine().(*subscription.Machine); ok && r.Leading() {
			m.Each(func(_ model.SubscriptionID, v subscription.View) { show(&v) })
		}
	}
}

// cursors describes each subscription that is coordinated here. A cursor lags behind
// tapedeck_high_watermark, which the nodes with a replica of the partition tell.
func cursors(to monitor.Sink, s *core.Shard) {
	cursor := to.Gauge("tapedeck_subscription_cursor", "First unacknowledged offset of a partition.", perPartition...)
	ahead := to.Gauge("tapedeck_subscription_acked_ahead", "Messages acknowledged beyond the cursor.", perPartition...)
	members := to.Gauge("tapedeck_subscription_members", "Current members of a subscription.", "subscription")
	owned := to.Gauge("tapedeck_subscription_owned_partitions", "Partitions assigned to a member (ordered mode).",
		"subscription")
	leased := to.Gauge("tapedeck_subscription_leased", "Messages in flight (shared mode).", "subscription")
	held := to.Gauge("tapedeck_subscription_held_pulls",
		"Pulls waiting at the coordinator for acks, an assignment or the end of a backoff.", "subscription")
	series := 0
	eachCoordinated(s, func(v *subscription.View) {
		if series+2*len(v.Partitions) > 2*maxCursors {
			return
		}
		series += 2*len(v.Partitions) + 3
		topic, owners, leases := topicName(s.Catalog(), v.Topic), 0.0, 0.0
		for i, p := range v.Partitions {
			cursor(float64(p.Cursor), v.Ref, topic, fmt.Sprint(i))
			ahead(float64(p.Acked), v.Ref, topic, fmt.Sprint(i))
			owners += monitor.One(p.Owner != "")
		}
		for _, m := range v.Members {
			leases += float64(m.Leased)
		}
		members(float64(len(v.Members)), v.Ref)
		held(float64(v.Held), v.Ref)
		if v.Shared {
			leased(leases, v.Ref)
		} else {
			owned(owners, v.Ref)
		}
	})
}

var perPartition = []string{"subscription", "topic", "partition"}
