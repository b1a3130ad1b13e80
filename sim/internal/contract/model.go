package contract

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/refmodel"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// recorder sends generated requests and records what the reference model needs.
type recorder struct {
	*cluster
	generator *refmodel.Generator
	history   refmodel.History
	pending   []pendingCall
	uncertain *refmodel.Call // the first call without a definite outcome; the history ends before it

	coordinator  model.GroupID
	terms        map[model.GroupID]uint64 // the highest of each group
	leaderTerm   uint64                   // of the coordinator's latest leader
	leaderLostAt time.Duration            // when the fault began that still stops that leader; 0: none
	applied      uint64
	generations  map[model.SubscriptionID]model.Generation

	scanned map[model.GroupID]uint64 // the last entry of each partition that observeCopies has seen
	letters []batch.Message          // of the dead-letter topic; after a restore, it can have fewer
	dueBy   time.Duration            // of the scheduled messages that are released during the run
}

type pendingCall struct {
	*refmodel.Call
	cancel func()
}

// modelRun checks generated requests, with pauses and faults between them, against the reference model.
func modelRun(c *cluster) { record(c).check() }

func record(c *cluster) *recorder {
	const steps = 150
	l := &c.options.Limits
	l.SegmentBytes = random.Pick[int64](c.rand, 0, 2<<10)
	// observeCopies needs the entries of a step to be in memory after it.
	l.WindowBytes, l.RecentBytes = 0, 0
	if l.WindowEntries > 0 {
		l.WindowEntries = max(l.WindowEntries, 16)
	}
	c.options.Harm.MixedSettings = 0 // the model knows only the default limits
	restoreAt := -1
	if c.rand.IntN(3) == 0 {
		c.options.Objects.Latency, l.ObjectBlockBytes = 2*time.Millisecond, random.Pick(c.rand, 0, 256)
		l.ObjectPageEntries, l.SegmentAge = random.Pick(c.rand, 0, 2), random.Pick(c.rand, 0, time.Second, 5*time.Second)
		restoreAt = steps/3 + c.rand.IntN(steps)
	}
	c.create()
	c.startNodes()
	r := newRecorder(c)
	for _, q := range r.generator.Setup(r.wall()) {
		r.send(q)
	}
	faults := random.Pick[random.Rate](c.rand, 0, 150, 400)
	pace := random.Pick(c.rand, time.Second/10, time.Second/2, 2*time.Second)
	healStore := func() {}
	for i := 0; i < steps && r.uncertain == nil; i++ {
		if requests := r.generator.Next(r.wall()); len(requests) == 1 && extendsCatalog(requests[0]) && c.coin() {
			r.sendPastStaleNode(requests[0])
		} else {
			r.send(requests...)
		}
		if r.awaitRelease(); c.rand.IntN(4) == 0 {
			r.run(c.rand.Between(0, pace), nil)
		}
		if i == restoreAt/2 && restoreAt > 0 && c.Stream("backup lags").IntN(2) == 0 {
			healStore = c.failUploads("/data/") // the backup gets cursors beyond its messages
		}
		if i == restoreAt {
			r.replaceCluster()
		} else if c.rand.Hit(faults) {
			r.disturb()
		}
	}
	healStore()
	r.send(admin(&call.CreateTopic{Name: refmodel.DeadLetterTopic}))
	r.run(2*time.Second, nil)
	r.send(&call.Fetch{Topic: refmodel.DeadLetterTopic})
	r.run(requestTimeout, func() bool { return len(r.pending) == 0 })
	return r
}

func newRecorder(c *cluster) *recorder {
	r := &recorder{cluster: c, generator: refmodel.NewGenerator(c.rand, c.anyMode(), world.Compress)}
	r.history = refmodel.History{Epoch: c.Nodes[0].Now().Wall - model.Wall(c.Loop.Now), Filters: r.generator.Filters,
		Decompress: world.Decompress}
	r.watchCluster()
	return r
}

// watchCluster prepares observe for a new cluster.
func (r *recorder) watchCluster() {
	r.terms, r.applied, r.generations = map[model.GroupID]uint64{}, 0, map[model.SubscriptionID]model.Generation{}
	r.scanned = map[model.GroupID]uint64{}
	for _, g := range r.Nodes[0].Host.Shard().Catalog().Groups() {
		if g.Kind == model.GroupCoordinator {
			r.coordinator = g.ID
		}
	}
}

func (r *recorder) wall() model.Wall { return r.history.Epoch + model.Wall(r.Loop.Now) }

// run lets time pass, and watches the cluster after every event.
func (r *recorder) run(d time.Duration, stop func() bool) {
	r.Run(d, func() bool {
		r.observe()
		return stop != nil && stop()
	})
	r.require(true, "")
}

// observe records elections, and the coordinator's failovers and assignments.
func (r *recorder) observe() {
	now, h := r.Loop.Now, &r.history
	for _, n := range r.Nodes {
		if !n.Up {
			continue
		}
		for _, g := range n.Host.Shard().Touched() {
			replica := n.Host.Shard().Replica(g)
			if replica == nil {
				continue
			}
			v := replica.View()
			if v.Kind == model.GroupPartition && v.Applied > r.scanned[g] {
				r.observeCopies(n, g, v.Applied)
			}
			if v.Term > r.terms[g] {
				r.terms[g] = v.Term
				h.Disturbances = append(h.Disturbances, refmodel.Window{From: now - refmodel.Slack, To: now + time.Second/4})
			}
			if g != r.coordinator || !v.Leading {
				continue
			}
			if v.Term > r.leaderTerm {
				r.leaderTerm, h.Failovers = v.Term, append(h.Failovers, now)
				if r.leaderLostAt != 0 {
					h.Leaderless = append(h.Leaderless, refmodel.Window{From: r.leaderLostAt, To: now})
					r.leaderLostAt = 0
				}
				r.Trace.Say(now, string(n.ID), world.KindClient, "begins to coordinate")
			}
			if v.Applied > r.applied {
				r.applied = v.Applied
				v.Machine.(*subscription.Machine).Each(r.observeAssignment)
			}
		}
	}
}

func (r *recorder) observeAssignment(id model.SubscriptionID, v subscription.View) {
	if !v.Shared && v.Generation > r.generations[id] {
		r.generations[id] = v.Generation
		r.history.Assignments = append(r.history.Assignments, refmodel.Assignment{At: r.Loop.Now, ID: id, View: v})
		r.Trace.Say(r.Loop.Now, "all", world.KindClient, "%s has the partitions %v", v.Ref, v.Partitions)
	}
}

// send starts requests together, and returns when they have ended or wait for messages.
func (r *recorder) send(requests ...call.Client) {
	for _, q := range requests {
		if ref, id := refmodel.MemberOf(q); ref != "" {
			r.cancel(func(p call.Client) bool {
				otherRef, other := refmodel.MemberOf(p)
				return otherRef == ref && other == id
			})
		}
	}
	var calls []*refmodel.Call
	var gap time.Duration
	if len(requests) > 1 {
		if gap = 3 * time.Millisecond; r.coin() {
			gap = r.delayOneOperation() / 2
		}
	}
	for i, q := range requests {
		ref, id := refmodel.MemberOf(q)
		if !slices.ContainsFunc(requests[:i], func(p call.Client) bool {
			otherRef, other := refmodel.MemberOf(p)
			return ref != "" && otherRef == ref && other == id
		}) {
			calls = append(calls, r.start(r.anyNode(), q))
			r.run(r.rand.Between(0, gap), nil)
		}
	}
	r.Tap = nil
	for _, c := range calls {
		wait := patience
		if waits(c.Request) {
			wait = refmodel.Slack
		}
		r.run(wait, func() bool { return c.To != 0 })
		r.awaitChange(c)
	}
}

func waits(q call.Client) bool {
	switch q := unwrapCaller(q).(type) {
	case *call.Pull:
		return q.Wait > 0
	case *call.Fetch:
		return q.Wait > 0
	}
	return false
}

func (r *recorder) start(n *world.Node, q call.Client) *refmodel.Call {
	c := &refmodel.Call{Window: refmodel.Window{From: r.Loop.Now}, Request: q}
	r.history.Calls, c.EarlierLetters = append(r.history.Calls, c), len(r.lettersFor(q))
	if pull, ok := q.(*call.Pull); ok {
		q = new(*pull) // the node fills in defaults
	}
	cancel := r.Call(n, "model", q, requestTimeout, func(result call.ClientResult, err *model.Error) {
		r.CheckError(q, err)
		if c.Err, c.Letters = err, r.lettersFor(q); err == nil {
			c.Result = result
			r.observeSchedule(result)
			r.generator.Observe(q, result)
		} else if r.uncertain == nil && (err.Code == model.Unavailable || err.Code == model.DeadlineExceeded) {
			r.uncertain = c
		}
		r.end(c)
	})
	r.pending = append(r.pending, pendingCall{c, cancel})
	return c
}

func (r *recorder) end(c *refmodel.Call) {
	c.To = r.Loop.Now
	r.pending = slices.DeleteFunc(r.pending, func(p pendingCall) bool { return p.Call == c })
	if r.Trace.Line != nil {
		r.Trace.Say(c.To, "model", world.KindClient, "%s", describeCall(c))
	}
}

// cancel abandons the matching pulls, and waits until their nodes know.
func (r *recorder) cancel(match func(call.Client) bool) {
	for _, p := range slices.Clone(r.pending) {
		if ref, _ := refmodel.MemberOf(p.Request); ref != "" && p.To == 0 && match(p.Request) {
			p.cancel()
			p.Canceled = true
			r.run(refmodel.Slack/5, nil)
			r.end(p.Call)
		}
	}
}

// awaitChange extends a change of the metadata until all nodes have applied it.
func (r *recorder) awaitChange(c *refmodel.Call) {
	var deletion bool
	switch result := c.Result.(type) {
	case *call.Done:
		r.run(patience, func() bool {
			return !slices.ContainsFunc(r.Nodes, func(n *world.Node) bool {
				return n.Host.Shard().Catalog().Version() < result.MapVersion
			})
		})
		_, deletion = unwrapAdmin(c.Request).(*call.DeleteSubscription)
		if q, ok := unwrapAdmin(c.Request).(*call.DeleteTopic); ok {
			deletion = q.Force
		}
	case *call.CreateSubscriptionCallResult:
	case *call.ScheduleResult: // the first one creates a partition
		r.awaitLeaders()
		return
	default:
		return
	}
	r.run(refmodel.Slack/2, nil)
	c.To = r.Loop.Now
	r.awaitLeaders()
	if deletion { // a waiting pull would continue on a new subscription of the same name
		r.run(3*time.Second/2, func() bool { return len(r.pending) == 0 })
	}
}

func unwrapCaller(q call.Client) call.Client {
	if a, ok := q.(*call.Authenticated); ok {
		return a.Call
	}
	return q
}

func unwrapAdmin(q call.Client) call.Request { return unwrapCaller(q).(*call.Admin).Request }

func (r *recorder) awaitLeaders() {
	for start := r.Loop.Now; !r.settled(); r.run(refmodel.Slack, nil) {
		r.require(r.Loop.Now < start+patience, "not within %v: every group has a leader", patience)
	}
}

func (r *recorder) check() {
	h := &r.history
	if c := r.uncertain; c != nil {
		r.require(slices.ContainsFunc(h.Disturbances, func(d refmodel.Window) bool {
			return d.From <= c.To && c.From <= d.To
		}), "in a healthy cluster, %s", describeCall(c))
		// A call that overlaps the end could depend on the part that is left out.
		end := c.From
		for _, other := range slices.Backward(h.Calls) {
			if other.From < end && other.To > end {
				end = other.From
			}
		}
		h.Calls = slices.DeleteFunc(h.Calls, func(c *refmodel.Call) bool { return c.From >= end })
		h.Assignments = slices.DeleteFunc(h.Assignments, func(a refmodel.Assignment) bool { return a.At >= end })
		h.Copies = slices.DeleteFunc(h.Copies, func(c refmodel.Copy) bool { return c.From >= end })
		h.Restores = slices.DeleteFunc(h.Restores, func(r refmodel.Restore) bool { return r.At >= end })
		h.Failovers = slices.DeleteFunc(h.Failovers, func(at time.Duration) bool { return at >= end })
	}
	if m := refmodel.Check(h); m != nil && m.Call != nil {
		r.require(false, "%v; after %s", m, describeCall(m.Call))
	} else if m != nil {
		r.require(false, "%v; at %v", m, m.At)
	}
}

func describeCall(c *refmodel.Call) string {
	q, caller := c.Request, ""
	if a, ok := q.(*call.Authenticated); ok {
		q, caller = a.Call, " as "+a.Caller.Principal
	}
	name, fields := world.DescribeCall(q)
	fields = strings.Join(strings.Fields(fields), " ") // attributes can have line breaks
	var outcome any = c.Err
	switch result := c.Result.(type) {
	case nil:
		if c.Canceled {
			outcome = "canceled"
		}
	case *call.PullResult:
		outcome = fmt.Sprintf("generation %d, delivery %d: %v", result.Generation, result.Delivery, delivered(result))
	default:
		outcome = "ok"
	}
	return fmt.Sprintf("%s%s from %v to %v (%s): %v", name, caller, c.From.Round(time.Millisecond),
		c.To.Round(time.Millisecond), fields, outcome)
}
