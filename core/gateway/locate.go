package gateway

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/timeindex"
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

// locator runs one LocatePartitions.
type locator struct {
	g       *Gateway
	rq      *request
	c       *call.LocatePartitions
	results []call.LocatedPosition
	pending int        // positions without a result
	until   model.Mono // end of the poll
	ready   bool       // the poll has something to report
	readyAt model.Mono
}

func (g *Gateway) locatePartitions(rq *request, c *call.LocatePartitions) {
	l := &locator{g: g, rq: rq, c: c, results: make([]call.LocatedPosition, len(c.Positions)),
		pending: len(c.Positions), until: g.h.Now().Add(g.readWait(rq, c.Wait))}
	unknown := func(p call.Position) bool {
		_, err := l.topic(p)
		return err != nil
	}
	if slices.ContainsFunc(c.Positions, unknown) {
		g.refresh(rq, l.start)
	} else {
		l.start(nil)
	}
}

func (l *locator) topic(p call.Position) (*model.Topic, *model.Error) {
	catalog := l.g.h.Catalog()
	// The error of lookTopic would cost a search for a similar name, which the caller may not be allowed to see.
	if t, ok := catalog.Topic(p.Topic); !ok || t.IsHidden() {
		return nil, model.Errorf(model.NotFound, "topic %.260q does not exist", p.Topic)
	}
	return lookTopicWithID(p.Topic, p.TopicID, named{"partition", p.Partition})(catalog)
}

// start asks every partition. stale is the error of the catalog's refresh, if that failed.
func (l *locator) start(stale *model.Error) {
	if l.pending == 0 {
		l.at(l.until, l.reply)
	}
	for i, p := range l.c.Positions {
		if l.rq.done {
			return
		}
		t, err := l.topic(p)
		if err != nil {
			l.located(i, 0, nil, cmp.Or(stale, err))
			continue
		}
		l.results[i].FoundTopic = t.ID
		group := t.Partitions[p.Partition]
		if !l.g.mayLead(group) {
			l.located(i, 0, nil, l.g.noLeader(group, 0))
			continue
		}
		l.locate(i, group)
	}
}

func (l *locator) locate(i int, group model.GroupID) {
	p, result := l.c.Positions[i], &l.results[i]
	lookup := lookupHost{l.g, l.rq, group, l.rq.deadline}
	lookedUp := func(found *call.Located, millis int64, err *model.Error) {
		result.Timestamp = millis
		l.located(i, group, found, err)
	}
	switch p.Where.Kind {
	case model.StartTimestamp:
		lookup.lookUp(timeindex.AtTimestamp(p.Timestamp), lookedUp)
	case model.StartMaxTimestamp:
		lookup.lookUp(timeindex.AtMaxTimestamp(), lookedUp)
	default:
		l.g.askUntil(l.rq, group, &p.Locate, l.rq.deadline, func(resp call.Response, err *model.Error) {
			if !p.Tier {
				l.located(i, group, resp, err)
				return
			}
			status := &call.PartitionStatus{Err: err}
			l.g.describeTier(l.rq, group, l.rq.deadline, status, func() {
				result.Tier = status.Tier
				l.located(i, group, resp, status.Err)
			})
		})
	}
}

func (l *locator) located(i int, group model.GroupID, resp call.Response, err *model.Error) {
	result, offset := &l.results[i], l.c.Positions[i].Offset
	if result.Err = err; err == nil {
		result.Located = resp.(*call.Located)
	}
	l.pending--
	switch wait := l.until.Sub(l.g.h.Now()); {
	case l.c.Poll && (err != nil || result.HighWatermark != offset):
		l.report()
	case l.c.Poll && wait > 0 && !l.ready:
		read := &call.Read{Offset: offset, MaxBytes: 1, Wait: wait}
		l.g.ask(l.rq, group, read, wait, func(resp call.Response, err *model.Error) {
			if err != nil {
				result.Located, result.Err = nil, err
			} else {
				r := resp.(*call.ReadResult)
				result.Located = &call.Located{Offset: offset, LogStart: result.LogStart,
					HighWatermark: max(r.HighWatermark, r.Next)}
			}
			l.report()
		})
	case l.pending == 0:
		l.reply()
	}
}

func (l *locator) report() {
	if l.pending == 0 {
		l.reply()
	} else if !l.ready {
		l.ready, l.readyAt = true, l.g.h.Now()
		l.at(l.readyAt.Add(stragglerWait), l.awaitStragglers)
	}
}

func (l *locator) awaitStragglers() {
	now := l.g.h.Now()
	next := now.Add(stragglerWait)
	hasTime := now.Sub(l.readyAt) < maxStragglerWait && next < l.rq.deadline
	if hasTime && l.expectsBounds() {
		l.at(next, l.awaitStragglers)
	} else {
		l.reply()
	}
}

// expectsBounds reports whether a partition's first attempt is under way at a node that responds.
func (l *locator) expectsBounds() bool {
	for _, id := range slices.Sorted(maps.Keys(l.rq.asks)) {
		a := l.rq.asks[id]
		_, locates := a.req.(*call.Locate)
		if locates && a.inFlight && a.last == nil && l.g.responds(a.node) {
			return true
		}
	}
	return false
}

// at runs then at the given time, unless the request has ended.
func (l *locator) at(at model.Mono, then func()) {
	if l.rq.done {
		return
	}
	// No catalog has this version, so the waiter is a timer. A stalled disk ends it early.
	l.g.waiters = append(l.g.waiters, waiter{rq: l.rq, version: math.MaxUint64, until: at, then: func(err *model.Error) {
		if l.g.h.DiskHangs() {
			l.g.reply(l.rq, nil, err)
			return
		}
		then()
	}})
}

func (l *locator) reply() { l.g.reply(l.rq, &call.LocatePartitionsResult{Positions: l.results}, nil) }
