package workload

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/faults"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// operator acts during the safety phase, then puts its house in order.
type operator struct {
	r       *Runner
	c       *Client
	stopped bool
	joined  *world.Node // added, as long as none was removed for it
	leaving *world.Node // being drained and removed
	waited  bool        // for it to stop by itself
	drained []model.NodeID
	topics  []string // its own, not deleted yet
	made    int
	race    *nameRace // the latest
	// creating says of each of its topics whether the creation has ended.
	creating map[string]*bool
	again    *random.Stream        // whether a removed node's name comes back
	back     map[model.NodeID]bool // whose did
	replaced bool                  // a node was lost for good
	owed     []*bool               // calls that must succeed before the cluster can be at rest
}

func (r *Runner) startOperator() *operator {
	o := &operator{r: r, c: r.newAdmin("operator"), creating: map[string]*bool{},
		again: r.World.Stream("operator again"), back: map[model.NodeID]bool{}}
	r.operator = o
	p := &r.World.Opts.Operator
	for _, h := range []chore{
		{"move", p.Move, 0, o.move},
		{"transfer", p.Transfer, 0, o.transfer},
		{"drain", p.Drain, p.DrainFor, o.drain},
		{"join", p.Join, p.JoinFor, o.join},
		{"topic", p.Topic, p.TopicFor, o.topic},
		{"partitions", p.Partitions, 0, o.partitions},
		{"retention", p.Retention, 0, o.retention},
		{"rebuild", p.Rebuild, 0, o.rebuild},
		{"free space", p.FreeSpace, 0, o.freeDiskSpace},
		{"replace", p.Replace, 0, o.loseNode},
		{"resize", p.Placement.Resize, 0, o.resize},
		{"pause rebalancing", p.Placement.Pause, p.Placement.Pause / 4, o.pauseRebalancing},
		{"access", p.Access, 0, o.addTenant},
		{"names", p.Names, 0, o.raceForNames},
		{"install", p.Upgrade.Install, 0, o.install},
		{"finalize", p.Upgrade.Finalize, 0, o.finalize},
	} {
		if h.every > 0 {
			o.live(h, r.World.Stream("operator "+h.name))
		}
	}
	return o
}

// chore is a habit of the operator's. act does something and returns what undoes
// it, or nil.
type chore struct {
	name         string
	every, mends time.Duration // means; every 0: never
	act          func(s *random.Stream) (undo func())
}

// live schedules a chore's next turn, and after it the one after.
func (o *operator) live(h chore, s *random.Stream) {
	o.r.World.Loop.After(s.About(h.every), func() {
		if o.stopped {
			return
		}
		undo, lasts := h.act(s), s.About(h.mends)
		if undo != nil {
			o.r.World.Loop.After(lasts, func() {
				if !o.stopped {
					undo()
				}
			})
		}
		o.live(h, s)
	})
}

// stop undoes what is not to stay. What is under way must come to its end.
func (o *operator) stop() {
	o.stopped = true
	o.enlargeDisks()
	o.completeUpgrade()
	for _, id := range slices.Clone(o.drained) {
		o.undrain(id)
	}
	for _, t := range o.topics {
		o.deleteTopic(t)
	}
	for i := range o.r.World.Opts.Topics {
		o.count(i)
	}
}

// restless says what keeps the cluster from being at rest, with everybody where
// they belong.
func (r *Runner) restless() string {
	if o := r.operator; o != nil {
		o.resumeRebalancing()
		for _, done := range o.owed {
			if !*done {
				return "a call of the operator does not succeed"
			}
		}
		if o.leaving != nil {
			return string(o.leaving.ID) + " does not leave"
		}
		o.undoLateDrains()
	}
	for _, done := range r.owed {
		if !*done {
			return "a subscription is not made"
		}
	}
	for _, n := range r.World.Nodes {
		if owed := faults.Unmended(n); owed != "" {
			return string(n.ID) + " does not mend its files: " + owed
		}
	}
	return cmp.Or(r.World.Unsettled(), r.World.UpgradeIncomplete(), r.World.Unbalanced())
}

// ask makes a call that may fail.
func (o *operator) ask(q call.Client) { o.try(q, func(*model.Error) {}) }

func (o *operator) try(q call.Client, done func(err *model.Error)) {
	name, fields := world.DescribeCall(q)
	o.say("%s %s", name, fields)
	o.c.Ask(q, 3*time.Second, func(_ call.ClientResult, err *model.Error) { done(err) })
}

func (o *operator) say(format string, args ...any) {
	o.r.World.Trace.Say(o.r.World.Loop.Now, "operator", world.KindClient, format, args...)
}

// must makes a call until it succeeds, or fails with the code that says that it
// succeeded before.
func (o *operator) must(q call.Client, or model.Code) {
	done := new(bool)
	o.owed = append(o.owed, done)
	var again func()
	again = func() {
		o.try(q, func(err *model.Error) {
			if *done = err == nil || err.Code == or; !*done {
				o.c.later(200*time.Millisecond, again)
			}
		})
	}
	again()
}

// some picks a partition of a topic of the run and its group as far as the
// cluster knows.
func (o *operator) some(s *random.Stream) (topic string, p model.Partition, g *model.Group) {
	which, at := s.Uint64(), s.Uint64()
	cat, why := o.r.World.Catalog()
	topics := o.r.World.Opts.Topics
	t := topics[which%uint64(len(topics))].Name
	if why != "" {
		return t, 0, nil
	}
	known, ok := cat.Topic(t)
	if !ok {
		return t, 0, nil
	}
	n := at % uint64(len(known.Partitions))
	g, _ = cat.Group(known.Partitions[n])
	return t, model.Partition(n), g
}

func (o *operator) move(s *random.Stream) func() {
	t, p, g := o.some(s)
	from, to := s.Uint64(), s.Uint64()
	if g == nil || len(g.Replicas) == 0 {
		return nil
	}
	nodes := o.r.World.Nodes
	o.r.World.Probe("operator moves")
	o.ask(&call.Admin{Request: &call.MovePartition{Topic: t, Partition: p,
		From: g.Replicas[from%uint64(len(g.Replicas))].Node, To: nodes[to%uint64(len(nodes))].ID}})
	return nil
}

func (o *operator) transfer(s *random.Stream) func() {
	t, p, g := o.some(s)
	to := s.Uint64()
	if g != nil && len(g.Replicas) > 0 {
		o.r.World.Probe("operator transfers")
		o.ask(&call.TransferPartition{Topic: t, Partition: p, To: g.Replicas[to%uint64(len(g.Replicas))].Node})
	}
	return nil
}

func (o *operator) drain(s *random.Stream) func() {
	n := o.r.World.Nodes[s.IntN(len(o.r.World.Nodes))]
	if n.Harm.Retired || slices.Contains(o.drained, n.ID) || o.leaving == n {
		return nil
	}
	o.r.World.Probe("operator drains")
	o.drained = append(o.drained, n.ID)
	o.ask(&call.Admin{Request: &call.DrainNode{Node: n.ID}})
	return func() { o.undrain(n.ID) }
}

func (o *operator) undrain(id model.NodeID) {
	o.drained = slices.DeleteFunc(o.drained, func(d model.NodeID) bool { return d == id })
	if o.leaving == nil || o.leaving.ID != id {
		o.must(&call.Admin{Request: &call.DrainNode{Node: id, Undo: true}}, model.NotFound)
	}
}

// join starts one more node. Undoing it removes some node: the new one, or one
// that was there before.
func (o *operator) join(s *random.Stream) func() {
	w := o.r.World
	if o.joined != nil || o.leaving != nil || len(w.Nodes) > w.Founded+2 {
		return nil
	}
	o.joined = w.AddNode()
	w.Probe("operator adds a node")
	return func() {
		n := w.Nodes[s.IntN(len(w.Nodes))]
		if n.Harm.Retired || o.joined.Host == nil || o.joined.Host.Shard().Catalog() == nil {
			return // the new one stays
		}
		o.joined, o.leaving = nil, n
		w.Probe("operator removes a node")
		o.say("removes %s", n.ID)
		o.remove(n)
	}
}

// remove drains and removes a node, and stops it once meta has let go of it.
// That goes on when everything is healed: it has to come to an end. A node whose
// request to join was on its way while it was removed is known again afterwards,
// as a new one: a person sees it in the list and removes it once more.
func (o *operator) remove(n *world.Node) {
	w := o.r.World
	cat, why := w.Catalog()
	listed := func(m *model.Node) bool { return m.ID == n.ID }
	again := func() { w.Loop.After(500*time.Millisecond, func() { o.remove(n) }) }
	switch {
	case why != "":
		again()
	case !slices.ContainsFunc(cat.Nodes(), listed):
		if n.Harm.Retired || o.waited || o.again.IntN(2) == 0 {
			o.removed(n)
			return
		}
		o.waited = true
		w.Loop.After(2*time.Second, func() { o.remove(n) }) // it stops by itself, if somebody reaches it
	default:
		o.try(&call.Admin{Request: &call.DrainNode{Node: n.ID}}, func(err *model.Error) {
			if err != nil && err.Code == model.FailedPrecondition {
				o.say("%s stays: %v", n.ID, err)
				o.leaving = nil
				w.Engage(n)
				return
			}
			o.try(&call.Admin{Request: &call.RemoveNode{Node: n.ID}}, func(*model.Error) { again() })
		})
	}
}

// removed stops the process of a node that was removed, if it still runs.
func (o *operator) removed(n *world.Node) {
	w := o.r.World
	if !n.Harm.Retired {
		w.Retire(n)
	}
	o.leaving, o.waited = nil, false
	if o.again.IntN(2) == 0 {
		w.Loop.After(o.again.About(time.Second), func() { o.comeBack(n) })
		return
	}
	w.Loop.After(2*time.Second, func() { o.keepOut(n) })
}

// comeBack is somebody who starts a removed node again, once, with an emptied folder:
// it asks to join, and the operator removes it again.
func (o *operator) comeBack(n *world.Node) {
	w := o.r.World
	if o.stopped || o.leaving != nil || o.back[n.ID] || !n.Harm.Retired {
		o.keepOut(n)
		return
	}
	o.back[n.ID], o.leaving = true, n
	o.say("%s restarts with an empty directory", n.ID)
	n.Wipe()
	w.Engage(n)
	w.Loop.After(3*time.Second, func() {
		cat, why := w.Catalog()
		if why == "" && slices.ContainsFunc(cat.Nodes(), func(m *model.Node) bool { return m.ID == n.ID }) {
			w.Probe("a removed node joined again")
		}
		o.remove(n)
	})
}

// keepOut looks after a removed node's name: if meta knows it again, it is removed again.
func (o *operator) keepOut(n *world.Node) {
	cat, why := o.r.World.Catalog()
	again := why == "" && slices.ContainsFunc(cat.Nodes(), func(m *model.Node) bool { return m.ID == n.ID })
	switch {
	case !n.Harm.Retired:
	case again && o.leaving == nil:
		o.r.World.Probe("a removed node joined again")
		o.leaving = n
		o.remove(n)
	case again:
		// Who is leaving may wait for a replica that was to come here: only this
		// node's removal ends that.
		o.ask(&call.Admin{Request: &call.DrainNode{Node: n.ID}})
		o.ask(&call.Admin{Request: &call.RemoveNode{Node: n.ID}})
		fallthrough
	default:
		o.r.World.Loop.After(2*time.Second, func() { o.keepOut(n) })
	}
}

// topic makes a topic of its own with a subscription, publishes a little, and deletes
// both. A subscription goes first, or its history would not say how it went.
func (o *operator) topic(s *random.Stream) func() {
	o.made++
	t := fmt.Sprintf("extra%d", o.made)
	q := &call.CreateTopic{Name: t, Owner: "sim", Partitions: random.Pick[uint32](s, 1, 2),
		Settings: model.TopicSettings{Replicas: o.r.World.Opts.Topics[0].Replicas,
			LocalRetentionTime: o.r.World.Objects.LocalRetention(0)}}
	if len(o.topics) > 2 {
		return nil
	}
	o.topics = append(o.topics, t)
	o.r.World.Probe("operator creates a topic")
	var sent int
	made := new(bool)
	o.owed = append(o.owed, made)
	o.creating[t] = made
	o.try(&call.Admin{Request: q}, func(err *model.Error) {
		*made = true
		if err == nil {
			o.ask(&call.CreateSubscriptionCall{Topic: t, Name: "s"})
		}
		for ; err == nil && sent < 5; sent++ {
			o.ask(&call.Publish{Topic: t, HasPartition: true,
				Messages: []batch.Message{{Payload: fmt.Appendf(nil, "%s-%d", t, sent)}}})
		}
	})
	return func() {
		o.r.World.Probe("operator deletes a topic")
		o.topics = slices.DeleteFunc(o.topics, func(d string) bool { return d == t })
		gone := new(bool)
		o.owed = append(o.owed, gone)
		o.try(&call.Admin{Request: &call.DeleteSubscription{Subscription: t + "/s"}}, func(err *model.Error) {
			if err == nil {
				o.r.World.Probe("operator deletes a subscription")
			}
			o.deleteTopic(t)
			*gone = true
		})
	}
}

// deleteTopic deletes a topic whose creation has come to its end: before that it
// would not be found, and be there afterwards.
func (o *operator) deleteTopic(t string) {
	if made := o.creating[t]; !*made {
		o.r.World.Loop.After(100*time.Millisecond, func() { o.deleteTopic(t) })
		return
	}
	o.must(&call.Admin{Request: &call.DeleteTopic{Name: t, Force: true}}, model.NotFound)
}

// maxPartitions bounds how far a topic grows.
const maxPartitions = 5

func (o *operator) partitions(s *random.Stream) func() {
	i := s.IntN(len(o.r.World.Opts.Topics))
	t := &o.r.World.Opts.Topics[i]
	if t.Partitions >= maxPartitions {
		return nil
	}
	o.r.World.Probe("operator adds a partition")
	o.try(&call.Admin{Request: &call.UpdateTopic{Name: t.Name, Partitions: t.Partitions + 1}, Force: true},
		func(*model.Error) { o.count(i) })
	return nil
}

// count learns how many partitions a topic has by now.
func (o *operator) count(i int) {
	t := &o.r.World.Opts.Topics[i]
	done := new(bool)
	o.owed = append(o.owed, done)
	var again func()
	again = func() {
		o.c.Ask(&call.GetTopic{Name: t.Name}, 3*time.Second, func(result call.ClientResult, err *model.Error) {
			if *done = err == nil; !*done {
				o.c.later(200*time.Millisecond, again)
				return
			}
			t.Partitions = max(t.Partitions, uint32(len(result.(*call.GetTopicResult).Topic.Partitions)))
			o.r.Counts[t.Name] = t.Partitions
		})
	}
	again()
}

func (o *operator) retention(s *random.Stream) func() {
	t := o.r.World.Opts.Topics[s.IntN(len(o.r.World.Opts.Topics))].Name
	bytes := random.Pick[uint64](s, 5_000, 50_000, math.MaxUint64)
	o.r.World.Probe("operator changes retention")
	update := &call.UpdateTopic{Name: t, Settings: model.TopicSettings{RetentionBytes: bytes}}
	o.ask(&call.Admin{Request: update, Force: true})
	return nil
}

// rebuild replaces all replicas of a node. While one has no copy, no other may lose
// its own: it counts as harm.
func (o *operator) rebuild(s *random.Stream) func() {
	n := o.r.World.Nodes[s.IntN(len(o.r.World.Nodes))]
	if o.leaving == n || slices.Contains(o.drained, n.ID) || !o.r.World.MayHarm(n) {
		return nil
	}
	o.r.World.Probe("operator rebuilds a node")
	// Until the answer nobody can see in the catalog that a copy goes; without a
	// plain one it may go at any time.
	o.r.World.Rebuilds++
	o.r.World.Harmed++
	o.try(&call.Admin{Request: &call.RebuildNode{Node: n.ID}}, func(err *model.Error) {
		if err == nil || err.Code == model.FailedPrecondition || err.Code == model.ResourceExhausted {
			o.r.World.Rebuilds--
		}
	})
	return nil
}
