package metrics

import (
	"context"
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// maxCursors bounds the partitions of subscriptions described one by one in metrics.
const maxCursors = 1000

// coordinatedView is the state of a subscription whose coordinator leads here.
type coordinatedView struct {
	subscription.View
	topic string
}

func coordinatedViews(s *core.Shard) (views []coordinatedView) {
	for _, id := range s.Replicas() {
		r := s.Replica(id)
		if m, ok := r.Machine().(*subscription.Machine); ok && r.Leading() {
			m.Each(func(_ model.SubscriptionID, v subscription.View) {
				views = append(views, coordinatedView{v, topicName(s.Catalog(), v.Topic)})
			})
		}
	}
	return views
}

// collectCursors describes each subscription that is coordinated here. A cursor lags behind
// tapedeck_high_watermark, which the nodes with a replica of the partition tell.
func (m *Metrics) collectCursors(to engine.Sink) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	// The event loop only copies the state, because making thousands of series would delay it.
	var views []coordinatedView
	if !m.sources.Engine.Inspect(ctx, func(s *core.Shard) { views = coordinatedViews(s) }) {
		return
	}
	cursor := to.Gauge("tapedeck_subscription_cursor", "First unacknowledged offset of a partition.", perPartition...)
	ahead := to.Gauge("tapedeck_subscription_acked_ahead", "Messages acknowledged beyond the cursor.", perPartition...)
	members := to.Gauge("tapedeck_subscription_members", "Current members of a subscription.", "subscription")
	owned := to.Gauge("tapedeck_subscription_owned_partitions", "Partitions assigned to a member (ordered mode).",
		"subscription")
	leased := to.Gauge("tapedeck_subscription_leased", "Messages in flight (shared mode).", "subscription")
	held := to.Gauge("tapedeck_subscription_held_pulls",
		"Pulls waiting at the coordinator for acks, an assignment or the end of a backoff.", "subscription")
	partitions := 0
	for _, v := range views {
		isDetailed := partitions+len(v.Partitions) <= maxCursors
		if isDetailed {
			partitions += len(v.Partitions)
		}
		owners, leases := 0.0, 0.0
		for i, p := range v.Partitions {
			if isDetailed {
				cursor(float64(p.Cursor), v.Ref, v.topic, fmt.Sprint(i))
				ahead(float64(p.Acked), v.Ref, v.topic, fmt.Sprint(i))
			}
			owners += engine.One(p.Owner != "")
		}
		for _, member := range v.Members {
			leases += float64(member.Leased)
		}
		members(float64(len(v.Members)), v.Ref)
		held(float64(v.Held), v.Ref)
		if v.Shared {
			leased(leases, v.Ref)
		} else {
			owned(owners, v.Ref)
		}
	}
}

var perPartition = []string{"subscription", "topic", "partition"}
