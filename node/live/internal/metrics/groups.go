package metrics

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription"
	"github.com/tapedeck/tapedeck/node/live/internal/monitor"
)

// maxGroups bounds the consumer groups with metrics of their own. maxCursors bounds their partitions.
const maxGroups = 200

// coordinatedGroups lists the consumer groups whose coordinator leads here, those with members first.
func (m *Metrics) coordinatedGroups(ctx context.Context) (groups []call.GroupSummary, used float64, ok bool) {
	if !m.sources.Engine.Inspect(ctx, func(s *core.Shard) {
		for _, id := range s.Replicas() {
			if c, ok := s.Replica(id).Machine().(*subscription.Machine); ok && s.Replica(id).Leading() {
				groups, used = append(groups, c.Groups().List()...), max(used, c.Groups().UsedRatio())
			}
		}
	}) {
		return nil, 0, false
	}
	slices.SortStableFunc(groups,
		func(a, b call.GroupSummary) int { return cmp.Compare(min(b.State, 1), min(a.State, 1)) })
	return groups, used, true
}

// collectGroups reports the consumer groups that are coordinated here.
func (m *Metrics) collectGroups(to monitor.Sink) {
	ctx, cancel := context.WithTimeout(context.Background(), lagPatience)
	defer cancel()
	groups, used, ok := m.coordinatedGroups(ctx)
	if !ok {
		return
	}
	described, slots := make([]*call.GroupDescription, min(len(groups), maxGroups)), make(chan struct{}, lagsAtOnce)
	var running sync.WaitGroup
	for i := range described {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			if r, err := m.sources.Engine.Submit(ctx, call.GetGroupLag(groups[i].Name), 0); err == nil {
				described[i] = r.(*call.GroupDescription)
			} else if err.Code == model.NotFound {
				groups[i].State = call.GroupEmpty
			}
		})
	}
	running.Wait()
	partitions, omitted := 0, 0.0
	for i, g := range groups {
		if i < len(described) && described[i] != nil && partitions+len(described[i].Partitions) <= maxCursors {
			partitions += len(described[i].Partitions)
			reportGroup(to, described[i])
		} else if g.State != call.GroupEmpty {
			omitted++
		}
	}
	to.Gauge("tapedeck_consumer_groups_omitted", "Consumer groups that have members but no metrics.")(omitted)
	to.Gauge("tapedeck_consumer_groups_used_ratio",
		"Share of the room for consumer groups that is taken, in the fullest coordinator led here.")(used)
}

func reportGroup(to monitor.Sink, d *call.GroupDescription) {
	to.Gauge("tapedeck_consumer_group_members", "Members of a consumer group.", "group")(float64(len(d.Members)), d.Name)
	rebalancing := to.Gauge("tapedeck_consumer_group_rebalancing", "1 while a consumer group rebalances.", "group")
	rebalancing(monitor.One(d.State == call.GroupPreparing || d.State == call.GroupCompleting), d.Name)
	offset := to.Gauge("tapedeck_consumer_group_offset", "Committed offset.", "group", "topic", "partition")
	lag := to.Gauge("tapedeck_consumer_group_lag", "Stored messages from the committed offset on.",
		"group", "topic", "partition")
	for _, p := range d.Partitions {
		labels := []string{d.Name, p.Topic, fmt.Sprint(p.Partition)}
		if p.GroupOffset.Offset >= 0 {
			offset(float64(p.GroupOffset.Offset), labels...)
		}
		if n, known := p.Lag(); known {
			lag(float64(n), labels...)
		}
	}
}
