package metrics

import (
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription"
)

// maxCursors bounds the partitions of subscriptions described one by one in metrics.
const maxCursors = 1000

// What is said of each subscription that is coordinated here. A cursor lags behind
// tapedeck_high_watermark, which the nodes with a replica of the partition tell.
var (
	cursorHelp = prometheus.NewDesc("tapedeck_subscription_cursor",
		"First unacknowledged offset of a partition.",
		[]string{"subscription", "topic", "partition"}, nil)
	aheadHelp = prometheus.NewDesc("tapedeck_subscription_acked_ahead",
		"Messages acknowledged beyond the cursor.",
		[]string{"subscription", "topic", "partition"}, nil)
	membersHelp = prometheus.NewDesc("tapedeck_subscription_members",
		"Current members of a subscription.", []string{"subscription"}, nil)
	ownedHelp = prometheus.NewDesc("tapedeck_subscription_owned_partitions",
		"Partitions assigned to a member (ordered mode).",
		[]string{"subscription"}, nil)
	leasedHelp = prometheus.NewDesc("tapedeck_subscription_leased",
		"Messages in flight (shared mode).",
		[]string{"subscription"}, nil)
	heldHelp = prometheus.NewDesc("tapedeck_subscription_held_pulls",
		"Pulls waiting at the coordinator for acks, an assignment or the end of a backoff.",
		[]string{"subscription"}, nil)
)

// cursors describes the subscriptions whose coordinator leads here.
func cursors(s *core.Shard) (found []prometheus.Metric) {
	for _, id := range s.Replicas() {
		r := s.Replica(id)
		m, coordinates := r.Machine().(*subscription.Machine)
		if !coordinates || !r.Leading() {
			continue
		}
		m.Each(func(_ model.SubscriptionID, v subscription.View) {
			if len(found)+2*len(v.Partitions) <= 2*maxCursors {
				found = append(found, describeSubscription(s.Catalog(), &v)...)
			}
		})
	}
	return found
}

func describeSubscription(catalog model.Catalog, v *subscription.View) (out []prometheus.Metric) {
	topic := fmt.Sprint(v.Topic)
	if t, known := catalog.TopicByID(v.Topic); known {
		topic = t.Name
	}
	gauge := func(d *prometheus.Desc, value uint64, labels ...string) {
		out = append(out, prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(value), labels...))
	}
	owned := uint64(0)
	for i, p := range v.Partitions {
		gauge(cursorHelp, uint64(p.Cursor), v.Ref, topic, fmt.Sprint(i))
		gauge(aheadHelp, p.Acked, v.Ref, topic, fmt.Sprint(i))
		if p.Owner != "" {
			owned++
		}
	}
	gauge(membersHelp, uint64(len(v.Members)), v.Ref)
	gauge(heldHelp, uint64(v.Held), v.Ref)
	if !v.Shared {
		gauge(ownedHelp, owned, v.Ref)
		return out
	}
	leased := uint64(0)
	for _, m := range v.Members {
		leased += m.Leased
	}
	gauge(leasedHelp, leased, v.Ref)
	return out
}
