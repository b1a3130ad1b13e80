package tail_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/tail"
)

// messagesPerRead stands for the byte limit of a read.
const messagesPerRead = 20

type message struct {
	partition model.Partition
	offset    model.Offset
	appended  model.Wall
	matches   bool // any filter
}

func (l log) offsetAt(at model.Wall) model.Offset {
	if i := slices.IndexFunc(l.messages, func(m message) bool { return m.appended >= at }); i >= 0 {
		return l.messages[i].offset
	}
	return l.end
}

// readMessages puts consecutive messages with one time into a batch.
func readMessages(q *call.Fetch, l log) *call.FetchResult {
	result := &call.FetchResult{Offset: q.Offset, Next: l.end, HighWatermark: l.end}
	rest := slices.DeleteFunc(slices.Clone(l.messages), func(m message) bool { return m.offset < q.Offset })
	if limit := int(min(q.MaxMessages, messagesPerRead)); len(rest) > limit {
		rest = rest[:limit]
		result.Next = rest[limit-1].offset + 1
	}
	first := 0
	for i, m := range rest {
		if q.Filter != "" && !m.matches {
			result.Filtered = append(result.Filtered, call.Range{From: m.offset, To: m.offset + 1})
		}
		if i+1 == len(rest) || rest[i+1].offset != m.offset+1 || rest[i+1].appended != m.appended {
			v := batch.Encode(make([]batch.Message, i+1-first), batch.Options{})
			v.Stamp(rest[first].offset, m.appended)
			result.Batches = append(result.Batches, v)
			first = i + 1
		}
	}
	return result
}

// randomLog can be empty or expired, and have equal times, compacted offsets and a gap.
func randomLog(r *rand.Rand, number model.Partition) log {
	l := log{start: model.Offset(r.IntN(2) * 30), messages: []message{}}
	l.end = l.start
	now, matchPercent := model.Wall(1+r.IntN(100)), []int{0, 5, 50}[r.IntN(3)]
	for range r.IntN(3) * r.IntN(60) {
		switch r.IntN(50) {
		case 0:
			l.gaps = append(l.gaps, call.Range{From: l.end, To: l.end + 1<<40})
			l.end += 1 << 40
		case 1, 2, 3:
			l.end += model.Offset(r.IntN(5000))
		}
		now += model.Wall(r.IntN(2) * r.IntN(4))
		l.messages = append(l.messages, message{number, l.end, now, r.IntN(100) < matchPercent})
		l.end++
	}
	return l
}

func newestOf(logs []log, cfg tail.Config) (names []string) {
	var all []message
	for _, l := range logs {
		all = append(all, l.messages...)
	}
	all = slices.DeleteFunc(all, func(m message) bool { return cfg.Filter != "" && !m.matches })
	slices.SortStableFunc(all, func(a, b message) int { return cmp.Compare(a.appended, b.appended) })
	for _, m := range all[max(0, len(all)-int(cfg.Last)):] {
		names = append(names, fmt.Sprintf("%d/%d", m.partition, m.offset))
	}
	return names
}

func TestLastYieldsExactlyTheNewestMessages(t *testing.T) {
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 0))
		c := newCluster(t)
		for number := range model.Partition(1 + r.IntN(6)) {
			c.logs = append(c.logs, randomLog(r, number))
		}
		cfg := tail.Config{Start: latest, Last: uint32(1 + r.IntN(1<<r.IntN(9))), StopAtEnd: true,
			Filter: []string{"", "has(attributes.a)"}[r.IntN(2)]}
		want := newestOf(c.logs, cfg)
		c.open(cfg)
		c.run(2 * tick)
		for i := range c.logs { // too late for this reader
			l := &c.logs[i]
			l.messages = append(l.messages, message{offset: l.end, appended: 1000, matches: true})
			l.end++
		}
		c.refuse = func(q call.Client) *model.Error {
			_, isLookup := q.(*call.Lookup)
			isPoll := call.PropertiesOf(q).Wait() > 0
			if !isLookup && !isPoll && r.IntN(20) == 0 {
				return errNoLeader
			}
			return nil
		}
		for range 3 {
			c.run(time.Duration(r.IntN(10)) * tick)
			c.resume()
		}
		c.run(10 * time.Minute)
		slices.Sort(want)
		slices.Sort(c.events)
		if !c.done || !slices.Equal(c.events, want) {
			t.Fatalf("seed %d: got %v, want %v; done: %t, error: %v", seed, c.events, want, c.done, c.err)
		}
	}
}

func TestLastReadsLittleOfALongLog(t *testing.T) {
	c := newCluster(t, log{end: 10_000}, log{end: 10_000})
	for i := range c.logs {
		for offset := range c.logs[i].end {
			// Only partition 0 has matches.
			c.logs[i].messages = append(c.logs[i].messages,
				message{offset: offset, appended: model.Wall(offset), matches: i == 0})
		}
	}
	c.open(tail.Config{Start: latest, Last: 3, Filter: "has(attributes.a)"})
	c.expect(time.Second, "0/9997 0/9998 0/9999")
	if c.reads > 6 {
		t.Errorf("%d reads", c.reads)
	}
}

func TestLastWaitsForAnUnavailablePartition(t *testing.T) {
	c := newCluster(t, log{end: 5}, log{end: 5})
	c.open(tail.Config{Start: latest, Last: 2})
	c.run(2 * tick)
	c.logs[1].isDown = true
	c.expect(time.Minute, "")
	if c.warning == nil {
		t.Error("there is no warning")
	}
	c.logs[1] = log{start: 4, end: 5}
	c.expect(time.Second, "0/4 1/4")
}
