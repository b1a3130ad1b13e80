package gateway

import (
	"cmp"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/gaps"
	"github.com/tapedeck/tapedeck/core/internal/timeindex"
	"github.com/tapedeck/tapedeck/core/internal/watch"
	"github.com/tapedeck/tapedeck/core/model"
)

// A poll with something to report waits for the bounds of its other partitions.
const (
	// stragglerWait applies to every partition. It is short, because an election in one must not stall the others.
	stragglerWait = 50 * time.Millisecond
	// maxStragglerWait applies while a response is on its way. Otherwise a busy local partition would end every
	// poll before a distant one is heard.
	maxStragglerWait = time.Second
)

// locator runs one LocatePartitions. A poll takes the bounds from the watcher, and has one waiter and one timer
// for all its partitions. Every other position, and one whose bounds the watcher lacks, is a call of its leader.
type locator struct {
	g       *Gateway
	rq      *request
	c       *call.LocatePartitions
	results []call.LocatedPosition
	slots   []int32        // by position: 1 + its index in results, or 0
	bounds  []call.Located // allocated together for results
	pending int            // positions that wait for their leader's bounds or for the catalog

	// topic is that of the position before. Neighbors usually share it, and so share its lookup.
	topic locatedTopic

	until   model.Mono // end of the poll
	ready   bool       // the poll has something to report, or its time is up
	readyAt model.Mono // since when it waits for stragglers, or model.Never
	timer   *timer     // nil until it is set
	sources []*source
}

// source is another node whose reports a poll uses. A Kafka client takes a high watermark for the end of the log when
// it asked, so the poll first waits for the reports to catch up.
type source struct {
	node     model.NodeID
	isSynced bool
	waiting  []int // positions
}

// locatedTopic is the outcome of a lookup. It is valid only within one pass over positions.
type locatedTopic struct {
	name  string
	id    model.TopicID // as the position gives it
	found *model.Topic  // nil: none
}

func (g *Gateway) locatePartitions(rq *request, c *call.LocatePartitions) {
	l := &locator{g: g, rq: rq, c: c, until: g.h.Now().Add(g.readWait(rq, c.Wait)), readyAt: model.Never}
	if len(c.Positions) == 0 {
		l.setTimer(l.until)
		return
	}
	if reportsAll := c.Positions[0].Known.Topic == 0; reportsAll {
		l.results = make([]call.LocatedPosition, 0, len(c.Positions))
	}
	var unknown []int
	l.beginPass()
	for i := range c.Positions {
		if !l.start(i) {
			unknown = append(unknown, i)
		}
	}
	l.endPass(unknown)
}

// restart looks again at the watched partitions that have changed.
func (l *locator) restart(changed []int) {
	var unknown []int
	l.beginPass()
	for _, i := range changed {
		if !l.start(i) {
			unknown = append(unknown, i)
		}
	}
	l.endPass(unknown)
}

// beginPass holds the response back until endPass, so that the first result does not hide those after it.
func (l *locator) beginPass() {
	l.topic = locatedTopic{}
	l.pending++
}

// endPass starts the positions that the catalog does not have once it is refreshed.
func (l *locator) endPass(unknown []int) {
	if len(unknown) == 0 {
		l.pending--
		l.advance()
		return
	}
	for _, i := range unknown {
		l.result(i).Located = nil
	}
	l.g.refresh(l.rq, func(stale *model.Error) {
		l.topic = locatedTopic{}
		for _, i := range unknown {
			if !l.start(i) {
				_, err := l.lookUp(&l.c.Positions[i])
				l.fail(i, cmp.Or(stale, err))
			}
		}
		l.endPass(nil)
	})
	l.advance()
}

func (l *locator) lookUp(p *call.Position) (*model.Topic, *model.Error) {
	catalog := l.g.h.Catalog()
	// The error of lookTopic would cost a search for a similar name, which the caller may not be allowed to see.
	if t, ok := catalog.Topic(p.Topic); !ok || t.IsHidden() {
		return nil, model.Errorf(model.NotFound, "topic %.260q does not exist", p.Topic)
	}
	return lookTopicWithID(p.Topic, p.TopicID, named{"partition", p.Partition})(catalog)
}

// start begins to locate a position, and reports whether the catalog has its partition.
func (l *locator) start(i int) bool {
	p, t := &l.c.Positions[i], &l.topic
	if t.found == nil || p.Topic != t.name || p.TopicID != t.id || int(p.Partition) >= len(t.found.Partitions) {
		found, err := l.lookUp(p)
		if err != nil {
			return false
		}
		*t = locatedTopic{p.Topic, p.TopicID, found}
	}
	group := t.found.Partitions[p.Partition]
	bounds, isWatched := l.watchedBounds(p, group)
	if !isWatched {
		l.askLeader(i)
		return true
	}
	if bounds.State == watch.Remote {
		if from := l.source(group); !from.isSynced {
			from.waiting = append(from.waiting, i)
			return true
		}
	}
	l.poll(i, group, bounds)
	return true
}

// source returns the node that reports a partition, and starts its sync if it is new to the poll.
func (l *locator) source(group model.GroupID) *source {
	node := l.g.watcher.Source(group)
	if i := slices.IndexFunc(l.sources, func(s *source) bool { return s.node == node }); i >= 0 {
		return l.sources[i]
	}
	s := &source{node: node}
	l.sources = append(l.sources, s)
	l.pending++
	l.g.watcher.Sync(node, func() {
		l.pending--
		s.isSynced = true
		if !l.rq.done {
			l.restart(s.waiting)
		}
	})
	return s
}

// watchedBounds returns the watcher's bounds of a partition if a position can do without a call of the leader.
func (l *locator) watchedBounds(p *call.Position, group model.GroupID) (watch.View, bool) {
	if !l.c.Poll || p.Where.Kind != model.StartLatest || p.Tier {
		return watch.View{}, false
	}
	bounds := l.g.watcher.Look(group)
	isCurrent := bounds.State == watch.Local || bounds.State == watch.Remote
	// An offset outside the bounds goes to the leader, which confirms them with a quorum. A deposed leader
	// would otherwise make a consumer reset an offset that its successor has served.
	if !isCurrent || p.Offset < bounds.Start || p.Offset > bounds.End {
		return bounds, false
	}
	_, isKnown := l.highWatermark(group, bounds)
	return bounds, isKnown
}

// highWatermark returns the end that clients see. It is unknown until a call of the leader has found a gap at the end.
func (l *locator) highWatermark(group model.GroupID, bounds watch.View) (end model.Offset, isKnown bool) {
	if !gaps.MayEndAt(bounds.End) {
		return bounds.End, true
	}
	log := gaps.Log{Start: bounds.Start, Next: bounds.End}
	search := l.g.gaps.Search(l.g.h.Catalog(), group, log)
	return search.Found(log).HighWatermark(log.Start, log.Next), search.NextRead(log, log.Next) == nil
}

func (l *locator) poll(i int, group model.GroupID, bounds watch.View) {
	p := &l.c.Positions[i]
	end, _ := l.highWatermark(group, bounds)
	end = max(end, p.Offset) // which can be in a gap
	atEnd := p.Offset == end
	isKnown := p.Known == call.KnownLog{Topic: l.topic.found.ID, Start: bounds.Start, End: end}
	if !atEnd || !isKnown {
		result := l.result(i)
		result.FoundTopic, result.Located = l.topic.found.ID, l.newLocated()
		result.LeaderEpoch = l.leaderEpoch(p.Partition)
		*result.Located = call.Located{Offset: end, LogStart: bounds.Start, HighWatermark: end}
	}
	l.ready = l.ready || !atEnd
	l.watch(i, watch.Position{Group: group, Offset: bounds.End})
}

// watch looks at a position again when its partition changes, unless the poll is about to end.
func (l *locator) watch(i int, end watch.Position) {
	if l.ready || l.g.h.Now() >= l.until {
		return
	}
	if l.rq.waiter == nil {
		l.rq.waiter = watch.NewWaiter(l.restart)
		l.setTimer(l.until)
	}
	if !l.g.watcher.Watch(end, l.rq.waiter, i) {
		l.restart([]int{i}) // a message has overtaken the leader's response
	}
}

func (l *locator) setTimer(at model.Mono) {
	if l.timer != nil {
		l.g.timers.stop(l.timer)
	}
	l.timer = l.g.timers.start(l.rq, at, l.timerFired)
}

func (l *locator) leaderEpoch(p model.Partition) model.LeaderEpoch {
	if group, ok := l.g.h.Catalog().Group(l.topic.found.Partitions[p]); ok {
		return group.KafkaLeader.Epoch
	}
	return 0
}

// result returns a position's entry in the response, and adds it if necessary. It is valid until the next call.
func (l *locator) result(i int) *call.LocatedPosition {
	if l.slots == nil {
		l.slots = make([]int32, len(l.c.Positions))
	}
	if l.slots[i] == 0 {
		l.results = append(l.results, call.LocatedPosition{Index: i})
		l.slots[i] = int32(len(l.results))
	}
	return &l.results[l.slots[i]-1]
}

func (l *locator) newLocated() *call.Located {
	if len(l.bounds) == 0 {
		l.bounds = make([]call.Located, cap(l.results)-len(l.results)+1)
	}
	located := &l.bounds[0]
	l.bounds = l.bounds[1:]
	return located
}

func (l *locator) askLeader(i int) {
	p := l.c.Positions[i]
	group := l.topic.found.Partitions[p.Partition]
	*l.result(i) = call.LocatedPosition{Index: i, FoundTopic: l.topic.found.ID, LeaderEpoch: l.leaderEpoch(p.Partition)}
	if !l.g.mayLead(group) {
		l.fail(i, l.g.noLeader(group, 0))
		return
	}
	l.pending++
	lookup := lookupHost{l.g, l.rq, group, l.rq.deadline}
	lookedUp := func(found *call.Located, millis int64, err *model.Error) {
		l.result(i).Timestamp = millis
		l.located(i, group, found, err)
	}
	switch {
	case p.Where.Kind == model.StartTimestamp:
		lookup.lookUp(timeindex.AtTimestamp(p.Timestamp), lookedUp)
	case p.Where.Kind == model.StartMaxTimestamp:
		lookup.lookUp(timeindex.AtMaxTimestamp(), lookedUp)
	case p.CountFrom != nil:
		finder := gapFinder{l.g, l.rq, group, l.rq.deadline}
		finder.locateForLag(&p.Locate, *p.CountFrom, func(found *call.Located, err *model.Error) {
			l.located(i, group, found, err)
		})
	default:
		l.g.askUntil(l.rq, group, &p.Locate, l.rq.deadline, func(resp call.Response, err *model.Error) {
			if !p.Tier {
				l.located(i, group, resp, err)
				return
			}
			status := &call.PartitionStatus{Err: err}
			l.g.describeTier(l.rq, group, l.rq.deadline, status, func() {
				l.result(i).Tier = status.Tier
				l.located(i, group, resp, status.Err)
			})
		})
	}
}

// located takes a leader's response.
func (l *locator) located(i int, group model.GroupID, resp call.Response, err *model.Error) {
	l.pending--
	defer l.advance()
	if err != nil {
		l.fail(i, err)
		return
	}
	found := resp.(*call.Located)
	l.result(i).Located = found
	if !l.c.Poll {
		return
	}
	offset, last := l.c.Positions[i].Offset, found.LastPosition()
	if offset <= last {
		found.HighWatermark = max(found.HighWatermark, offset)
	}
	l.ready = l.ready || found.HighWatermark != offset
	l.watch(i, watch.Position{Group: group, Offset: last})
}

func (l *locator) fail(i int, err *model.Error) {
	result := l.result(i)
	result.Located, result.Err = nil, err
	l.ready = l.ready || l.c.Poll
}

// advance responds if nothing is left to wait for.
func (l *locator) advance() {
	now := l.g.h.Now()
	switch {
	case l.rq.done:
	case l.pending == 0 && (l.ready || !l.c.Poll || now >= l.until):
		l.reply()
	case l.ready && l.readyAt == model.Never:
		l.readyAt = now
		l.setTimer(now.Add(stragglerWait))
	}
}

// timerFired ends the poll's wait, or one of its waits for stragglers.
func (l *locator) timerFired() {
	if l.readyAt == model.Never {
		l.ready = true
		l.advance()
		return
	}
	now := l.g.h.Now()
	next := now.Add(stragglerWait)
	hasTime := now.Sub(l.readyAt) < maxStragglerWait && next < l.rq.deadline
	if hasTime && l.expectsBounds() {
		l.setTimer(next)
	} else {
		l.reply()
	}
}

// expectsBounds reports whether a first attempt to find a partition or its bounds is under way at a node that responds.
func (l *locator) expectsBounds() bool {
	for _, a := range l.rq.asks { // order: any match gives the same result
		if a.inFlight && a.last == nil && l.g.responds(a.node) {
			return true
		}
	}
	return slices.ContainsFunc(l.sources, func(s *source) bool { return !s.isSynced && l.g.responds(s.node) })
}

func (l *locator) reply() {
	for _, s := range l.sources {
		if s.isSynced {
			continue
		}
		for _, i := range s.waiting {
			l.result(i) // an empty one, because a position that is left out counts as unchanged
		}
	}
	slices.SortFunc(l.results, func(a, b call.LocatedPosition) int { return a.Index - b.Index })
	l.g.reply(l.rq, &call.LocatePartitionsResult{Positions: l.results}, nil)
}
