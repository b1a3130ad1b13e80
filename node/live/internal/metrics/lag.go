package metrics

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription"
	"github.com/tapedeck/tapedeck/node/live/internal/monitor"
)

const (
	// lagPatience is how long a scrape waits for partitions' leaders: what one without a
	// leader would say is left out.
	lagPatience = 2 * time.Second
	lagsAtOnce  = 8 // subscriptions asked about at a time
)

// What it takes the partitions' leaders to know, of each subscription coordinated here.
var (
	lagHelp = prometheus.NewDesc("tapedeck_subscription_lag",
		"Messages between the cursor and the high watermark.",
		[]string{"subscription", "topic", "partition"}, nil)
	oldestHelp = prometheus.NewDesc("tapedeck_subscription_oldest_unacked_seconds",
		"Age of the oldest unacknowledged message, or 0 if there is none.",
		[]string{"subscription", "topic", "partition"}, nil)
	returnedHelp = prometheus.NewDesc("tapedeck_subscription_redeliveries_total",
		"Deliveries ended by a nack, the ack deadline or session expiry.",
		[]string{"subscription", "topic", "partition"}, nil)
	stalledHelp = prometheus.NewDesc("tapedeck_subscription_stalled_members",
		"Live members that have not acked or pulled for longer than the ack deadline.",
		[]string{"subscription"}, nil)
	retentionHelp = prometheus.NewDesc("tapedeck_subscription_retention_used_ratio",
		"Share of the retention time or size that the backlog has reached, in the worst partition.",
		[]string{"subscription", "topic"}, nil)
	omittedHelp = prometheus.NewDesc("tapedeck_subscriptions_omitted",
		"Subscriptions without lag metrics, because of the limit on series.", nil, nil)
)

// lags asks, at each scrape, how far subscriptions are behind.
type lags struct{ m *Metrics }

// Describe implements prometheus.Collector.
func (c lags) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{lagHelp, oldestHelp, returnedHelp, stalledHelp, retentionHelp, omittedHelp} {
		to <- d
	}
}

// Collect implements prometheus.Collector.
func (c lags) Collect(to chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), lagPatience)
	defer cancel()
	refs := make(chan string)
	var workers sync.WaitGroup
	for range lagsAtOnce {
		workers.Go(func() {
			for ref := range refs {
				if r, err := c.m.sources.Engine.Submit(ctx, &call.GetSubscription{Subscription: ref}, 0); err == nil {
					tellLag(to, r.(*call.GetSubscriptionResult), time.Now())
					c.collectRetention(to, r.(*call.GetSubscriptionResult))
				}
			}
		})
	}
	for _, ref := range c.coordinated(ctx, to) {
		refs <- ref
	}
	close(refs)
	workers.Wait()
}

// coordinated lists subscriptions whose coordinator leads here, of maxCursors
// partitions together at most, and reports how many it omits.
func (c lags) coordinated(ctx context.Context, to chan<- prometheus.Metric) (refs []string) {
	omitted := 0
	var found []string
	if c.m.sources.Engine.Inspect(ctx, func(s *core.Shard) {
		partitions := 0
		for _, id := range s.Replicas() {
			r := s.Replica(id)
			if m, ok := r.Machine().(*subscription.Machine); ok && r.Leading() {
				m.Each(func(_ model.SubscriptionID, v subscription.View) {
					if partitions+len(v.Partitions) > maxCursors {
						omitted++
						return
					}
					partitions += len(v.Partitions)
					found = append(found, v.Ref)
				})
			}
		}
	}) {
		refs = found
		to <- prometheus.MustNewConstMetric(omittedHelp, prometheus.GaugeValue, float64(omitted))
	}
	return refs
}

func (c lags) collectRetention(to chan<- prometheus.Metric, r *call.GetSubscriptionResult) {
	if topic, ok := c.m.monitor.Last().Catalog.TopicSettings(&r.Subscription); ok {
		to <- prometheus.MustNewConstMetric(retentionHelp, prometheus.GaugeValue,
			monitor.RetentionUsed(topic, r.Partitions, time.Now()), r.Subscription.Ref(), r.Subscription.TopicName)
	}
}

func tellLag(to chan<- prometheus.Metric, r *call.GetSubscriptionResult, now time.Time) {
	ref, stalled := r.Subscription.Ref(), 0
	for i := range r.Partitions {
		p := &r.Partitions[i]
		tell := func(d *prometheus.Desc, kind prometheus.ValueType, v float64) {
			to <- prometheus.MustNewConstMetric(d, kind, v, ref, r.Subscription.TopicName, fmt.Sprint(p.Partition))
		}
		tell(returnedHelp, prometheus.CounterValue, float64(p.Returned))
		if p.Err != nil {
			continue
		}
		age := time.Duration(0)
		if p.OldestTime != 0 {
			age = max(0, now.Sub(time.Unix(0, int64(p.OldestTime))))
		}
		tell(lagHelp, prometheus.GaugeValue, float64(p.Lag))
		tell(oldestHelp, prometheus.GaugeValue, age.Seconds())
	}
	for i := range r.Description.Members {
		if r.Description.Members[i].StalledFor > 0 {
			stalled++
		}
	}
	to <- prometheus.MustNewConstMetric(stalledHelp, prometheus.GaugeValue, float64(stalled), ref)
}
