package metrics

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/diagnosis"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// maxGroups bounds the consumer groups with metrics of their own. maxCursors bounds their partitions.
const maxGroups = 200

// coordinatedGroups lists the consumer groups whose coordinator leads here: those with members, and then the
// others from the most recently changed, because their consumers may have just failed.
func (m *Metrics) coordinatedGroups(ctx context.Context) (groups []call.GroupSummary, used float64, ok bool) {
	idle := map[string]time.Duration{}
	if !m.sources.Engine.Inspect(ctx, func(s *core.Shard) {
		for _, id := range s.Replicas() {
			if c, ok := s.Replica(id).Machine().(*subscription.Machine); ok && s.Replica(id).Leading() {
				groups, used = append(groups, c.Groups().List()...), max(used, c.Groups().UsedRatio())
				c.Groups().EachEmpty(func(name string, unchanged time.Duration) { idle[name] = unchanged })
			}
		}
	}) {
		return nil, 0, false
	}
	slices.SortStableFunc(groups, func(a, b call.GroupSummary) int {
		return cmp.Or(cmp.Compare(min(b.State, 1), min(a.State, 1)), cmp.Compare(idle[a.Name], idle[b.Name]))
	})
	return groups, used, true
}

// omittedGroups counts the groups whose backlog can reach the end of its retention without an alert.
type omittedGroups struct{ running, stopped float64 }

func (o *omittedGroups) add(g call.GroupSummary) {
	switch {
	case g.State != call.GroupEmpty:
		o.running++
	case g.Type != call.GroupShare: // its subscriptions have the backlog
		o.stopped++
	}
}

// collectGroups reports the consumer groups that are coordinated here.
func (m *Metrics) collectGroups(to engine.Sink) {
	ctx, cancel := context.WithTimeout(context.Background(), lagPatience)
	defer cancel()
	groups, used, ok := m.coordinatedGroups(ctx)
	if !ok {
		return
	}
	described, errs := DescribeGroup(ctx, m.sources.Engine.Submit, groups[:min(len(groups), maxGroups)])
	var detailed []*call.GroupDescription
	var omitted omittedGroups
	partitions := 0
	for i, g := range groups {
		if i >= len(described) || errs[i] != nil {
			if deleted := i < len(described) && errs[i].Code == model.NotFound; !deleted {
				omitted.add(g)
			}
			continue
		}
		if reportMembers(to, described[i]); partitions+len(described[i].Partitions) <= maxCursors {
			partitions, detailed = partitions+len(described[i].Partitions), append(detailed, described[i])
		} else {
			omitted.add(g)
		}
	}
	_ = LocateGroup(ctx, m.sources.Engine.Submit, detailed) // the partitions have the errors
	// It has a timeout of its own. One slow partition can have used up ctx, which must not clear the other groups' alarms.
	MeasureGroups(m.sources.Engine.Context(), m.sources.Engine.Submit, detailed)
	for _, d := range detailed {
		reportPartitions(to, d)
		reportAlarm(to, d)
		reportRetention(to, d, m.monitor.Last().Catalog)
		if slices.ContainsFunc(d.Partitions, func(p call.GroupPartition) bool { return p.Err != nil }) {
			omitted.add(d.GroupSummary)
		}
	}
	to.Gauge("tapedeck_consumer_groups_omitted", "Consumer groups that have members but lack lag metrics.")(
		omitted.running)
	to.Gauge("tapedeck_consumer_groups_stopped_omitted", "Consumer groups without members that lack lag metrics.")(
		omitted.stopped)
	to.Gauge("tapedeck_consumer_groups_used_ratio",
		"Highest used share of the room for consumer groups, of a coordinator led here or of a principal.")(used)
}

func reportMembers(to engine.Sink, d *call.GroupDescription) {
	to.Gauge("tapedeck_consumer_group_members", "Members of a consumer group.", "group")(float64(len(d.Members)), d.Name)
	rebalancing := to.Gauge("tapedeck_consumer_group_rebalancing", "1 while a consumer group rebalances.", "group")
	rebalancing(engine.One(d.State.IsRebalancing()), d.Name)
}

func reportAlarm(to engine.Sink, d *call.GroupDescription) {
	found := diagnosis.OfGroup(d)
	alarm := to.Gauge("tapedeck_consumer_group_alarm", "1 while the current cause is an alarm, and otherwise 0.",
		"group", "cause")
	alarm(engine.One(found.Alarm), d.Name, found.Cause.String())
}

func reportRetention(to engine.Sink, d *call.GroupDescription, catalog *engine.CatalogCopy) {
	now, worst := time.Unix(0, int64(d.Health.Now)), map[string]float64{} // by topic
	for p := range diagnosis.GroupPartitions(d) {
		if settings, ok := catalog.SettingsOf(p.Topic, p.TopicID); ok {
			worst[p.Topic] = max(worst[p.Topic], engine.GroupRetentionUsed(settings, p, diagnosis.Waiting(p), now))
		}
	}
	used := to.Gauge("tapedeck_consumer_group_retention_used_ratio",
		"Share of the retention time or size that the backlog has reached, in the worst partition.", "group", "topic")
	for topic, ratio := range worst {
		used(ratio, d.Name, topic)
	}
}

func reportPartitions(to engine.Sink, d *call.GroupDescription) {
	offset := to.Gauge("tapedeck_consumer_group_offset", "Committed offset.", "group", "topic", "partition")
	lag := to.Gauge("tapedeck_consumer_group_lag", "Stored messages from the committed offset on.",
		"group", "topic", "partition")
	for _, p := range d.Partitions {
		labels := []string{d.Name, p.Topic, fmt.Sprint(p.Partition)}
		if p.Offset >= 0 {
			offset(float64(p.Offset), labels...)
		}
		if n, known := p.Lag(); known {
			lag(float64(n), labels...)
		}
	}
}
