package workload

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

// oneLost is a cluster at rest that loses one node, as by kill -9. What the healed cluster
// owes in the end is owed soon here: a stall that ends by itself is seen by nothing else.
type oneLost struct {
	r     *Runner
	acked map[string][]time.Duration // by topic and partition: when a message last was
	owed  map[message]time.Duration  // when each was acknowledged that no consumer has processed
	over  bool
}

const (
	flowsIn = 500 * time.Millisecond // from ack to consumer, while nothing is wrong
	flowing = time.Second            // for so long, then the node is lost

	publishEvery = 50 * time.Millisecond

	overloadEndsIn = 20 * time.Second
)

// losses are the ways in which the node is lost for a while, and how long it takes until
// others, or clients, can know of it.
var losses = []struct {
	kind  string
	found time.Duration
}{
	{config.StrikeCrash, 0},
	{config.StrikeHang, 3500 * time.Millisecond},
	{config.StrikePause, 4 * time.Second},
	{config.StrikeIsolate, 4 * time.Second},
	{config.StrikeBlockedLoop, 6 * time.Second},
}

// goesOnIn is how long a cluster may stand still that loses a node: until that is found, for a
// first election that may come to nothing, for a second one, and for what clients need to
// find who leads.
func (r *Runner) goesOnIn(found time.Duration) time.Duration {
	return found + 3*r.World.Opts.Timing.Election + time.Second
}

// losesOne says who stood still for too long. A cluster in which some group would be without
// a majority is left alone.
func (r *Runner) losesOne() (stuck string) {
	cat, why := r.World.Catalog()
	if why != "" || !survivesOne(cat) {
		return ""
	}
	l := r.startTraffic()
	defer l.stop()
	if stuck := l.flows(flowsIn); stuck != "" || r.World.Broken != nil {
		return stuck
	}
	// Overload during the faults or the catch-up after them delays failover, but only for a while.
	r.World.Run(overloadEndsIn, func() bool {
		return !r.World.Excused(world.OverloadDelaysFailover, slices.ContainsFunc(r.World.Nodes, func(n *world.Node) bool {
			return n.Up && n.Host.Shard().MayDelayFailover()
		}))
	})
	s := r.World.Stream("one lost")
	n, way := leaderToFail(r.World, cat, s), losses[random.Pick(s, 0, 0, 1, 2, 3, 4)]
	if n == nil {
		return ""
	}
	if s.IntN(4) == 0 {
		l.fallsBehind(n, s)
		return ""
	}
	r.World.Fault(n.ID, world.KindNotice, "single failure after recovery: %s", way.kind)
	r.probe("lost at rest: " + way.kind)
	terms, moves := r.World.HighestTerms(), world.ReportedMoves{}
	mend, within := r.World.Nemesis.CarryOut(&config.Strike{Kind: way.kind, Node: n.ID}), r.goesOnIn(way.found)
	for end := r.World.Loop.Now + within + 2*time.Second; stuck == "" && r.World.Loop.Now < end && r.World.Broken == nil; {
		r.World.Run(100*time.Millisecond, nil)
		moves.Observe(r.World)
		if stuck = l.late(within); stuck != "" {
			extra := r.goesOnIn(way.found) + r.World.SplitVoteTime(terms) - within
			within, end = within+extra, end+extra
			stuck = l.late(within)
		}
	}
	if stuck == "" && way.kind != config.StrikeHang {
		l.checkReports(n, s, n)
		r.checkKafkaLeaders(n)
	}
	mend()
	return stuck
}

// startTraffic publishes to all partitions until stop.
func (r *Runner) startTraffic() *oneLost {
	l := &oneLost{r: r, acked: map[string][]time.Duration{}, owed: map[message]time.Duration{}}
	for _, t := range r.World.Opts.Topics {
		l.acked[t.Name] = slices.Repeat([]time.Duration{r.World.Loop.Now}, int(r.partitions(t.Name)))
		l.publish(t.Name, 1)
	}
	return l
}

func (l *oneLost) stop() { l.over = true }

// fallsBehind keeps new messages from a node that stays reachable. The status must show that.
func (l *oneLost) fallsBehind(n *world.Node, s *random.Stream) {
	w := l.r.World
	w.Fault(n.ID, world.KindNotice, "single failure after recovery: it receives no messages")
	l.r.probe("lost at rest: behind")
	w.Tap = func(op world.Operation) simdisk.Fate {
		if op.Peer == n && op.Object == "partition" && (op.Verb == "MsgApp" || op.Verb == "MsgSnap") {
			return simdisk.Fails
		}
		return simdisk.Proceed
	}
	w.Run(time.Second, nil)
	l.checkReports(n, s)
	w.Tap = nil
}

// checkReports requires that the status and the alerts show the loss.
func (l *oneLost) checkReports(lost *world.Node, s *random.Stream, absent ...*world.Node) {
	w := l.r.World
	others := slices.DeleteFunc(slices.Clone(w.Nodes), func(n *world.Node) bool { return !n.Up || n == lost })
	observer := random.Pick(s, others...)
	wrong := l.r.Eventually(5*time.Second, func() string { return world.CompareReports(w, observer, absent...) })
	if wrong != "" {
		w.Violate(world.ReportsInvariant, "%s", wrong)
	}
}

// flows waits until messages reach their consumers at once: partitions of members that left
// without a word are free only after their sessions.
func (l *oneLost) flows(within time.Duration) (stuck string) {
	w := l.r.World
	since := w.Loop.Now
	return l.r.Eventually(w.Opts.Liveness, func() string {
		late := l.late(within)
		if late != "" {
			since = w.Loop.Now
		} else if w.Loop.Now < since+within+flowing/2 {
			late = "messages flow for too short a time"
		}
		return late
	})
}

func survivesOne(cat call.Catalog) bool {
	return !slices.ContainsFunc(cat.Groups(), func(g *model.Group) bool { return world.Voters(g) < 3 })
}

// leaderToFail leads a coordinator in every other run, else any group.
func leaderToFail(w *world.World, cat call.Catalog, s *random.Stream) *world.Node {
	groups := slices.Clone(cat.Groups())
	if s.IntN(2) == 0 {
		groups = slices.DeleteFunc(groups, func(g *model.Group) bool { return g.Kind != model.GroupCoordinator })
	}
	return w.LeaderOf(groups[s.IntN(len(groups))].ID)
}

// late says what has been waited for longer than a while.
func (l *oneLost) late(most time.Duration) string {
	now := l.r.World.Loop.Now
	for _, t := range l.r.World.Opts.Topics {
		round := l.interval(t.Name)*time.Duration(len(l.acked[t.Name])) - publishEvery
		for p, at := range l.acked[t.Name] {
			if now-at > most+round {
				return fmt.Sprintf("stands still: nothing published to %s/%d was acknowledged for %v", t.Name, p, now-at)
			}
		}
	}
	l.forgetProcessed()
	late := ""
	var oldest time.Duration
	for m, at := range l.owed { // order: the oldest is named, of several the first by name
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

// forgetProcessed drops what is no longer owed. Where a message can disappear before it is processed, a later one of
// its partition shows that the subscription goes on.
func (l *oneLost) forgetProcessed() {
	newest := map[message]model.Offset{} // by subscription and partition
	for m := range l.owed {              // order: a maximum
		if partition := (message{ref: m.ref, partition: m.partition}); l.r.processed[m] && l.mayLoseMessages(m.ref) {
			newest[partition] = max(newest[partition], m.offset)
		}
	}
	maps.DeleteFunc(l.owed, func(m message, _ time.Duration) bool {
		return l.r.processed[m] || m.offset < newest[message{ref: m.ref, partition: m.partition}]
	})
}

// mayLoseMessages reports whether retention, compaction or dead-lettering can take a subscription's messages.
func (l *oneLost) mayLoseMessages(ref string) bool {
	topic, _, _ := model.SplitRef("subscription", ref)
	w := l.r.work(ref)
	return l.r.retains() || l.r.World.Opts.Compacts(topic) || (w != nil && w.Attempts > 0 && w.Attempts < 5)
}

// interval returns the time between a topic's messages. With faster traffic, a consumer that has fallen behind could
// never catch up.
func (l *oneLost) interval(topic string) time.Duration {
	o := &l.r.World.Opts
	roundTrip := 2 * o.Network.MaxDelay
	interval := publishEvery
	// With a small StepBytes, a read at another node takes two round trips for one message.
	if mayReadSingly := o.Limits.StepBytes != 0 || o.Harm.MixedSettings > 0; mayReadSingly {
		perMessage := 2 * roundTrip
		// Only its leader serves a compacted partition, so every message costs that much. A pull with a backlog
		// reads one partition after the other, so more partitions do not make it faster.
		if !o.Compacts(topic) {
			perMessage /= time.Duration(len(l.acked[topic]))
		}
		interval = max(interval, perMessage)
	}
	if topic != o.Topics[0].Name { // only the first has subscriptions with in-flight limits
		return interval
	}
	// The grant, the read, the delivery and the ack each take a round trip, and the ack another to commit.
	inFlightFor := 5*roundTrip + 2*o.Network.ClientMaxDelay
	for _, work := range o.Work {
		for _, limit := range []uint32{work.MemberLimit, work.Limit} {
			if limit > 0 {
				interval = max(interval, inFlightFor/time.Duration(limit))
			}
		}
	}
	return interval
}

// publish sends to one partition after the other. Whoever consumes gets each soon.
func (l *oneLost) publish(topic string, number int) {
	c := l.r.NewClient("one lost " + topic)
	refs := l.readers(topic)
	var next func()
	next = func() {
		if l.over {
			return
		}
		m, partition := l.r.value(c, number), model.Partition(number)%model.Partition(len(l.acked[topic]))
		m.Key = l.r.keyIn(topic, partition, "lost")
		q := &call.Publish{Topic: topic, Messages: []batch.Message{m}, HasPartition: true, Partition: partition}
		number++
		c.Ask(q, 3*time.Second, func(result call.ClientResult, err *model.Error) {
			if err != nil {
				return
			}
			if m := result.(*call.PublishResult).Results[0]; m.Err == nil {
				l.acked[topic][partition] = l.r.World.Loop.Now
				for _, ref := range refs {
					l.owed[message{ref, m.Partition, m.Offset}] = l.r.World.Loop.Now
				}
			}
		})
		c.later(l.interval(topic), next)
	}
	next()
}

// readers are the subscriptions that get all that is published to the topic, and the tails, which pass it.
func (l *oneLost) readers(topic string) []string {
	refs := slices.Clone(l.r.Refs)
	for _, c := range l.r.tails {
		refs = append(refs, c.ref)
	}
	return slices.DeleteFunc(refs, func(ref string) bool {
		name, here := strings.CutPrefix(ref, topic+"/")
		for i := range l.r.World.Opts.Load.Filtered {
			here = here && name != fmt.Sprintf("s%d", i+1)
		}
		return !here
	})
}
