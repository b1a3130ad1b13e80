package tail_test

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/tail"
)

var (
	earliest = model.Start{Kind: model.StartEarliest}
	offsets  = model.Start{Kind: model.StartOffsets}
)

func (c *cluster) expectCaughtUp(want bool) {
	c.t.Helper()
	if c.caughtUp != want || c.done != (want && c.config.StopAtEnd) {
		c.t.Fatalf("caught up: %t, done: %t; the positions are %v", c.caughtUp, c.done, c.positions)
	}
}

func TestEachStartStopsAtTheEnd(t *testing.T) {
	for want, cfg := range map[string]tail.Config{
		"0/2 0/3 1/0":       {Start: earliest},
		"":                  {Start: latest},
		"0/3":               {Start: model.Start{Kind: model.StartTime, Time: 3}},
		"0/2 1/0":           {Start: earliest, Filter: "has(attributes.a)"},
		"0/0-2 1/0 0/2 0/3": {Start: offsets},
	} {
		c := newCluster(t, log{start: 2, end: 4}, log{end: 1}, log{})
		cfg.StopAtEnd = true
		c.open(cfg)
		c.run(2 * tick) // the ends are found
		for i := range c.logs {
			c.logs[i].end++
		}
		c.expect(time.Second, want)
		c.expectCaughtUp(true)
	}
}

func TestAResumedReaderKeepsItsEnds(t *testing.T) {
	c := newCluster(t, log{end: 3})
	c.open(tail.Config{Start: earliest, StopAtEnd: true, MaxMessages: 1})
	c.expect(3*tick, "0/0")
	c.expectCaughtUp(false)
	c.logs = []log{{end: 9}, {end: 9}}
	c.resume()
	c.expect(time.Second, "0/1 0/2")
	c.expectCaughtUp(true)
}

func TestAnUnavailablePartitionIsNotCaughtUp(t *testing.T) {
	for _, start := range []model.Start{earliest, offsets} {
		c := newCluster(t, log{end: 1}, log{end: 1, isDown: true})
		c.open(tail.Config{Start: start, ReportCaughtUp: true})
		c.expect(time.Minute, "0/0")
		c.expectCaughtUp(false)
		c.logs[1].isDown = false
		c.expect(2*time.Second, "1/0")
		c.expectCaughtUp(true)
		c.logs[0].end++
		c.expect(time.Second, "0/1")
		c.expectCaughtUp(true)
	}
}

// The node's own catalog could lack a partition.
func TestEndsNeedAFreshLookup(t *testing.T) {
	c := newCluster(t, log{})
	c.refuse = refuseFreshLookups
	c.open(tail.Config{Start: offsets, TopicID: 7, StopAtEnd: true})
	c.run(time.Second)
	c.expectCaughtUp(false)
}

func TestACursorBeyondTheEndIsNotCaughtUp(t *testing.T) {
	for _, cfg := range []tail.Config{{StopAtEnd: true}, {Last: 1}} {
		c := newCluster(t, log{end: 1})
		cfg.Start = offsets
		cfg.Positions = []tail.Position{{Offset: 2}}
		c.open(cfg)
		c.run(time.Second)
		if c.caughtUp || c.err == nil || c.err.Code != model.OutOfRange {
			t.Errorf("%+v: caught up: %t, error: %v", cfg, c.caughtUp, c.err)
		}
	}
}

func TestACursorInAFinalGapIsCaughtUp(t *testing.T) {
	c := newCluster(t, log{end: 1, gaps: call.Gaps{{From: 1, To: 100}}})
	c.open(tail.Config{Start: offsets, Positions: []tail.Position{{Offset: 50}}, StopAtEnd: true})
	c.expect(time.Second, "")
	c.expectCaughtUp(true)
}

func TestLostDataFailsOnlyAReaderThatStopsAtTheEnd(t *testing.T) {
	for _, stops := range []bool{true, false} {
		c := newCluster(t, log{end: 1})
		c.refuse = func(request call.Client) *model.Error {
			if _, isRead := request.(*call.Fetch); isRead {
				return model.Errorf(model.DataLoss, "the object is gone")
			}
			return nil
		}
		c.open(tail.Config{Start: earliest, StopAtEnd: stops})
		c.run(time.Minute)
		hasFailed := c.err != nil && c.err.Code == model.DataLoss
		if hasFailed != stops || (c.warning != nil) == stops {
			t.Errorf("stops at the end: %t, error: %v, warning: %v", stops, c.err, c.warning)
		}
	}
}
