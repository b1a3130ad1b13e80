package metrics

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/diagnosis"
	"github.com/tapedeck/tapedeck/core/model"
)

// measureTimeout bounds the lookups, which can need an object store that hangs.
const measureTimeout = 2 * time.Second

// startGrace is the time that a consumer gets to find its position in a partition without an offset. With
// auto.offset.reset=latest, it rightly never commits what was published before.
const startGrace = call.NoticeAfter

// MeasureGroups sets the Backlog of each located partition in which messages wait, and locates the unassigned
// partitions. What cannot be looked up stays unknown.
func MeasureGroups(ctx context.Context, submit SubmitFunc, groups []*call.GroupDescription) {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()

	// A partition that a group does not even read may be unavailable, which must not hold up the other lookups.
	// Nor must a store that hangs keep the leaders from saying so.
	var others sync.WaitGroup
	tiers := tierLookups(groups)
	others.Go(func() { measureUncommitted(ctx, submit, groups) })
	others.Go(func() { tiers.run(ctx, submit) })

	ages := lookups{}
	eachLagging(groups, func(p *call.GroupPartition) {
		// The time at an offset in a gap would be that of the recovery.
		first := call.Locate{Where: model.Start{Kind: model.StartOffsets}, Offset: p.Gaps.Skip(max(p.LogStart, p.LagStart()))}
		ages.add(p, first, func(l *call.Located) { p.Backlog.OldestTime = l.OldestTime })
	})
	ages.run(ctx, submit)

	windows := lookups{}
	for _, g := range groups {
		for p, period := range diagnosis.PublishPeriods(g) {
			countPublished(windows, p, period.End, period.Recent, &p.Backlog.RecentPublishes)
			countPublished(windows, p, period.End, p.Progress.Long.Window, &p.Backlog.TrendPublishes)
		}
	}
	windows.run(ctx, submit)

	others.Wait()
	for _, g := range groups {
		for i := range g.Partitions {
			if p := &g.Partitions[i]; diagnosis.Waiting(p) > 0 {
				p.Backlog.Unreadable = p.Tier.ReadProblemFrom(diagnosis.FirstWaiting(p))
			}
		}
	}
}

// tierLookups set the Tier of each partition whose consumer may be waiting for the object store.
func tierLookups(groups []*call.GroupDescription) lookups {
	l := lookups{}
	for _, g := range groups {
		for i := range g.Partitions {
			p := &g.Partitions[i]
			mayWait := p.Located != nil && (p.Offset < 0 || diagnosis.Waiting(p) > 0)
			if !mayWait || !diagnosis.MayBeUnreadable(p) {
				continue
			}
			end := call.Position{Topic: p.Topic, TopicID: p.TopicID, Partition: p.Partition, Tier: true,
				Locate: call.Locate{Where: model.Start{Kind: model.StartLatest}}}
			l[p.Topic] = append(l[p.Topic], lookup{end, func(found *call.LocatedPosition) { p.Tier = found.Tier }})
		}
	}
	return l
}

func countPublished(l lookups, p *call.GroupPartition, end model.Wall, window time.Duration, out *call.Advance) {
	var from *call.Located
	l.add(p, atTime(end-model.Wall(window)), func(found *call.Located) { from = found })
	l.add(p, atTime(end), func(to *call.Located) {
		if from != nil {
			*out = call.Advance{Window: window, Count: p.Gaps.Count(from.Offset, to.Offset)}
		}
	})
}

// measureUncommitted changes only partitions without an offset.
func measureUncommitted(ctx context.Context, submit SubmitFunc, groups []*call.GroupDescription) {
	starts := lookups{}
	add := func(g *call.GroupDescription, p *call.GroupPartition) {
		expectedFor := p.Progress.UnchangedFor - startGrace
		switch {
		case expectedFor > 0 && !p.Progress.SelfAssigned:
			starts.add(p, atTime(g.Health.Now-model.Wall(expectedFor)), func(l *call.Located) {
				p.Located = cmp.Or(p.Located, l)
				p.Backlog = call.GroupBacklog{OldestTime: l.OldestTime, Start: l.Offset}
			})
		case p.Located == nil:
			end := call.Locate{Where: model.Start{Kind: model.StartLatest}}
			starts.add(p, end, func(l *call.Located) { p.Located = l })
		}
	}
	for _, g := range groups {
		for p := range diagnosis.GroupPartitions(g) {
			if p.Offset < 0 && p.Err == nil {
				add(g, p)
			}
		}
	}
	starts.run(ctx, submit)
}

func eachLagging(groups []*call.GroupDescription, f func(*call.GroupPartition)) {
	for _, g := range groups {
		for i := range g.Partitions {
			p := &g.Partitions[i]
			if p.Offset < 0 {
				continue // measureUncommitted may be changing it
			}
			if lag, _ := p.Lag(); lag > 0 && g.Health.Known() {
				f(p)
			}
		}
	}
}

func atTime(t model.Wall) call.Locate {
	return call.Locate{Where: model.Start{Kind: model.StartTime, Time: t}}
}

// lookups are positions to locate, by topic.
type lookups map[string][]lookup

type lookup struct {
	call.Position
	found func(*call.LocatedPosition)
}

// add adds a lookup. Those of one topic that succeed call found in the order of their addition.
func (l lookups) add(p *call.GroupPartition, where call.Locate, found func(*call.Located)) {
	position := call.Position{Topic: p.Topic, TopicID: p.TopicID, Partition: p.Partition, Locate: where}
	l[p.Topic] = append(l[p.Topic], lookup{position, func(at *call.LocatedPosition) { found(at.Located) }})
}

func (l lookups) run(ctx context.Context, submit SubmitFunc) {
	topics := slices.Collect(maps.Values(l))
	parallel(len(topics), func(i int) {
		for batch := range slices.Chunk(topics[i], maxLookups) {
			locateAll(ctx, submit, batch)
		}
	})
}

// maxLookups bounds the positions of one call, each of which can read from a disk.
const maxLookups = 256

func locateAll(ctx context.Context, submit SubmitFunc, batch []lookup) {
	// Groups that have stopped often share an offset.
	c, index := &call.LocatePartitions{}, map[call.Position]int{}
	for _, one := range batch {
		if _, isAsked := index[one.Position]; !isAsked {
			index[one.Position] = len(c.Positions)
			c.Positions = append(c.Positions, one.Position)
		}
	}
	result, err := submit(ctx, c, 0)
	if err != nil {
		return
	}
	positions := result.(*call.LocatePartitionsResult).Positions
	for _, one := range batch {
		if located := positions[index[one.Position]]; located.Err == nil {
			one.found(&located)
		}
	}
}
