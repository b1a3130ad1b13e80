package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// oneLost is a cluster at rest that loses one node, as by kill -9. What the healed cluster
// owes in the end is owed soon here: a stall that ends by itself is seen by nothing else.
type oneLost struct {
	r     *run
	acked map[string]time.Duration  // by topic: when a message last was
	owed  map[message]time.Duration // when each was acknowledged that no consumer has processed
	over  bool
}

const (
	flowsIn = 500 * time.Millisecond // from ack to consumer, while nothing is wrong
	flowing = time.Second            // for so long, then the node is lost
)

// losses are the ways in which the node is lost for a while, and how long it takes until
// others, or clients, can know of it.
var losses = []struct {
	kind  string
	found time.Duration
}{
	{strikeCrash, 0},
	{strikeHang, 3500 * time.Millisecond},
	{strikePause, 4 * time.Second},
	{strikeIsolate, 4 * time.Second},
}

// goesOnIn is how long a cluster may stand still that loses a node: until that is found, for a
// first election that may come to nothing, for a second one, and for what clients need to
// find who leads.
func (r *run) goesOnIn(found time.Duration) time.Duration {
	return found + 3*r.w.opts.Timing.Election + time.Second
}

// losesOne says who stood still for too long. A cluster in which some group would be without
// a majority is left alone.
func (r *run) losesOne() (stuck string) {
	cat, why := r.w.catalog()
	if why != "" || !survivesOne(cat) {
		return ""
	}
	l := &oneLost{r: r, acked: map[string]time.Duration{}, owed: map[message]time.Duration{}}
	defer func() { l.over = true }()
	for _, t := range r.w.opts.Topics {
		l.acked[t.Name] = r.w.loop.now
		l.publish(t.Name, 1)
	}
	if stuck := l.flows(); stuck != "" || r.w.broken != nil {
		return stuck
	}
	s := r.w.stream("one lost")
	n, way := l.victim(cat, s), losses[pick(s, 0, 0, 1, 2, 3)]
	if n == nil {
		return ""
	}
	r.w.fault(n.id, kindNotice, "single failure after recovery: %s", way.kind)
	r.probe("lost at rest: " + way.kind)
	terms := r.w.highestTerms()
	mend, within := r.w.nemesis.carryOut(&Strike{Kind: way.kind, Node: n.id}), r.goesOnIn(way.found)
	for end := r.w.loop.now + within + 2*time.Second; stuck == "" && r.w.loop.now < end && r.w.broken == nil; {
		r.w.run(100*time.Millisecond, nil)
		if stuck = l.late(within); stuck != "" {
			extra := r.goesOnIn(way.found) + r.w.splitVoteTime(terms) - within
			within, end = within+extra, end+extra
			stuck = l.late(within)
		}
	}
	mend()
	return stuck
}

// highestTerms returns each group's highest term on the running nodes.
func (w *World) highestTerms() map[model.GroupID]uint64 {
	terms := map[model.GroupID]uint64{}
	for _, n := range w.nodes {
		if !n.up {
			continue
		}
		for _, id := range n.host.Shard().Replicas() {
			terms[id] = max(terms[id], n.host.Shard().Replica(id).View().Term)
		}
	}
	return terms
}

// splitVoteTime returns how long repeated split votes since the given terms may have taken.
// Random election timeouts make them rare but not impossible. goesOnIn already covers one,
// and more than maxSplitVotes in one group count as a stall.
func (w *World) splitVoteTime(before map[model.GroupID]uint64) time.Duration {
	const maxSplitVotes = 4
	elected := map[model.GroupID]int{}
	for l := range w.inv.leaders { // order: it is a count
		if l.term > before[l.group] {
			elected[l.group]++
		}
	}
	splits := 1
	for id, term := range w.highestTerms() { // order: it is a maximum
		splits = max(splits, int(term)-int(before[id])-elected[id])
	}
	return time.Duration(min(splits, maxSplitVotes)-1) * 2 * w.opts.Timing.Election
}

// flows waits until messages reach their consumers at once: partitions of members that left
// without a word are free only after their sessions.
func (l *oneLost) flows() (stuck string) {
	w := l.r.w
	since := w.loop.now
	return l.r.eventually(w.opts.Liveness, func() string {
		late := l.late(flowsIn)
		if late != "" {
			since = w.loop.now
		} else if w.loop.now < since+flowing {
			late = "messages flow for too short a time"
		}
		return late
	})
}

func survivesOne(cat model.Catalog) bool {
	return !slices.ContainsFunc(cat.Groups(), func(g *model.Group) bool { return voters(g) < 3 })
}

// victim leads a coordinator in every other run, else any group.
func (l *oneLost) victim(cat model.Catalog, s *stream) *simNode {
	groups := slices.Clone(cat.Groups())
	if s.IntN(2) == 0 {
		groups = slices.DeleteFunc(groups, func(g *model.Group) bool { return g.Kind != model.GroupCoordinator })
	}
	return l.r.w.leaderOf(groups[s.IntN(len(groups))].ID)
}

// late says what has been waited for longer than a while.
func (l *oneLost) late(most time.Duration) string {
	now := l.r.w.loop.now
	for _, t := range l.r.w.opts.Topics {
		if d := now - l.acked[t.Name]; d > most {
			return fmt.Sprintf("stands still: nothing published to %s was acknowledged for %v", t.Name, d)
		}
	}
	late := ""
	var oldest time.Duration
	for m, at := range l.owed { // order: the oldest is named, of several the first by name
		if l.r.processed[m] {
			delete(l.owed, m)
			continue
		}
		if now-at > most && (late == "" || at <= oldest) {
			text := fmt.Sprintf("stands still: %s received nothing from partition %d at offset %d for %v", m.ref, m.partition,
				m.offset, now-at)
			if at < oldest || late == "" || text < late {
				late, oldest = text, at
			}
		}
	}
	return late
}

// publish sends to one partition after the other. Whoever consumes gets each soon.
func (l *oneLost) publish(topic string, number int) {
	c := l.r.newClient("one lost " + topic)
	refs := l.readers(topic)
	var next func()
	next = func() {
		if l.over {
			return
		}
		m := l.r.message(c, number)
		m.Key = nil // it would belong to one partition
		q := &call.Publish{Topic: topic, Messages: []batch.Message{m}, HasPartition: true,
			Partition: model.Partition(number) % model.Partition(l.r.partitions(topic))}
		number++
		c.ask(q, 3*time.Second, func(result call.ClientResult, err *model.Error) {
			if err != nil {
				return
			}
			if m := result.(*call.PublishResult).Results[0]; m.Err == nil {
				l.acked[topic] = l.r.w.loop.now
				for _, ref := range refs {
					l.owed[message{ref, m.Partition, m.Offset}] = l.r.w.loop.now
				}
			}
		})
		c.later(50*time.Millisecond, next)
	}
	next()
}

// readers are the subscriptions that get all that is published to the topic.
func (l *oneLost) readers(topic string) []string {
	if l.r.retains() {
		return nil // what nobody read in time may be gone
	}
	return slices.DeleteFunc(slices.Clone(l.r.refs), func(ref string) bool {
		if w := l.r.work(ref); w != nil && w.Attempts > 0 && w.Attempts < 5 {
			return true // what the lost node had in hand may be a dead letter by then
		}
		name, here := strings.CutPrefix(ref, topic+"/")
		for i := range l.r.w.opts.Load.Filtered {
			here = here && name != fmt.Sprintf("s%d", i+1)
		}
		return !here
	})
}
