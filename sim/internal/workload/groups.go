package workload

import (
	"cmp"
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// groupLoad is a Kafka consumer group on the first topic, with its administrator.
type groupLoad struct {
	run       *Runner
	admin     *Client
	ref       call.GroupRef
	topic     string
	session   time.Duration
	offers    [][]string     // the lists of protocols from which a process picks one
	instances []string       // by slot; empty: a dynamic member
	members   []*groupMember // by slot: the latest process
	started   []*groupMember // all processes
	finished  bool

	lateRequests *random.Stream // see groupMember.askOrDie; nil: the run has none

	plans       int
	claims      map[string][]model.Partition     // by a member's metadata: the partitions that it owns
	assignments map[string]*assignment           // by encoding
	processed   map[model.Partition]model.Offset // all below was consumed or deleted

	membership membershipChecker
	offsets    offsetChecker
	owners     ownerChecker
}

func (r *Runner) startGroup() {
	w := r.World
	if w.Opts.Load.Group == 0 {
		return
	}
	c := r.NewClient("group-admin")
	g := &groupLoad{run: r, admin: c, ref: call.GroupRef{Group: fmt.Sprint("Group", c.rand.IntN(10))},
		topic: w.Opts.Topics[0].Name, session: min(max(w.Opts.Load.Session, time.Second), 2*time.Second),
		members: make([]*groupMember, w.Opts.Load.Group), claims: map[string][]model.Partition{},
		assignments: map[string]*assignment{}, processed: map[model.Partition]model.Offset{}}
	g.offers = random.Pick(c.rand, [][]string{{eager}}, [][]string{{cooperative}},
		[][]string{{eager}, {cooperative, eager}, {cooperative, eager}, {eager, cooperative}})
	g.membership, g.offsets.commits, r.group = newMembershipChecker(g), map[string]*offsetOp{}, g
	g.owners = ownerChecker{group: g, latest: &call.GroupDescription{},
		firstPartitions: int(w.Opts.Topics[0].Partitions)}
	if s := w.Stream("workload late requests"); s.IntN(3) == 0 {
		g.lateRequests = s
	}
	g.watchCommits()
	g.startClients()
}

// mayConvert reports whether any process may use the consumer protocol. Members then have epochs of their own.
func (g *groupLoad) mayConvert() bool {
	return g.run.World.Opts.Load.GroupProtocol != config.ClassicProtocol
}

// startClients starts the clients once the group's coordinator responds.
func (g *groupLoad) startClients() {
	c := g.admin
	g.ask(c, &call.GetGroup{GroupRef: g.ref}, func(result call.ClientResult, err *model.Error) {
		switch {
		case g.finished:
		case described(result, err) == nil:
			c.later(300*time.Millisecond, g.startClients)
		default:
			for slot := range g.members {
				g.instances = append(g.instances, random.Pick(c.rand, "", fmt.Sprint("instance", slot)))
				g.start(slot)
			}
			deletes := c.rand.IntN(2) == 0
			c.repeat(random.Pick(c.rand, g.session, 2*g.session), g.disturb)
			c.repeat(400*time.Millisecond, func() { g.administer(deletes) })
		}
	})
}

// ask makes a call about the group and checks its outcome. done may be nil.
func (g *groupLoad) ask(c *Client, q call.Client, done world.Answer) {
	w, timeout := g.run.World, g.session/2
	switch q.(type) {
	case *call.JoinGroup, *call.SyncGroup, *call.GetGroup:
		timeout = g.session
	case *call.CommitOffsets, *call.DeleteGroup, *call.ListGroups:
		timeout = 2 * time.Second
	}
	recordOffsets, checkMembership := g.offsets.invoke(g, q), g.membership.invoke(q)
	c.Ask(q, timeout, func(result call.ClientResult, err *model.Error) {
		if w.Trace.Line != nil {
			name, fields := world.DescribeCall(q)
			w.Trace.Say(w.Loop.Now, c.name, world.KindClient, "%s %s: %+v %v", name, fields, result, err)
		}
		if !recoverable(q, result, err) {
			w.Violate(groupRetries, "%T of %s got code %d: %+v %v", q, c.name, kafka.GroupCode(err), result, err)
		}
		recordOffsets(result, err)
		checkMembership(result, err)
		if done != nil {
			done(result, err)
		}
	})
}

// recoverable reports whether Kafka's clients go on after a response.
func recoverable(q call.Client, result call.ClientResult, err *model.Error) bool {
	var sender call.GroupMemberRef
	if q, ok := q.(interface{ Sender() *call.GroupMemberRef }); ok {
		sender = *q.Sender()
	}
	_, joins := q.(*call.JoinGroup)
	heartbeat, _ := q.(*call.ConsumerHeartbeat)
	switch kafka.GroupCode(err) {
	case kafka.None:
		committed, ok := result.(*call.OffsetsCommitted)
		return !ok || cmp.Or(committed.Errs...) == nil
	case kafka.CoordinatorNotAvailable, kafka.UnknownMemberID, kafka.IllegalGeneration, kafka.RebalanceInProgress:
		return true
	case kafka.FencedMemberEpoch:
		return heartbeat != nil
	case kafka.StaleMemberEpoch:
		return heartbeat == nil && speaksConsumerProtocol(sender.Member)
	case kafka.UnreleasedInstanceID: // until the session of its previous process ends
		return heartbeat != nil && sender.Instance != ""
	case kafka.FencedInstanceID:
		return sender.Instance != "" && sender.Member != ""
	case kafka.NonEmptyGroup, kafka.GroupIDNotFound:
		return sender.Member == "" && !joins
	}
	return false
}

// undecided reports whether a request may still take effect, by both its error and Kafka's code for it.
func undecided(err *model.Error) bool {
	outcome, _ := checker.OutcomeOf(err)
	return outcome == checker.OutcomeUnknown && kafka.GroupCode(err) == kafka.CoordinatorNotAvailable
}

// disturb injects a fault into a member.
func (g *groupLoad) disturb() {
	s := g.admin.rand
	m, d := random.Pick(s, g.members...), s.Near(0, 4*g.session)
	switch s.IntN(7) {
	case 0, 1:
		m.exit(d)
	case 2, 3:
		m.pausedUntil = g.run.World.Loop.Now + s.Between(g.session/2, 2*g.session)
	case 4:
		m.leave(d)
	case 5: // the supervisor wrongly takes the process for dead
		if m.ref.Instance != "" {
			g.start(m.slot)
		}
	default:
		for _, m := range g.members {
			m.leave(s.About(g.session))
		}
	}
}

// administer describes the group, and then often tries to change it: mostly when it seems to be empty.
func (g *groupLoad) administer(deletes bool) {
	c, s := g.admin, g.admin.rand
	g.ask(c, &call.GetGroup{GroupRef: g.ref, Members: true, Offsets: true}, func(r call.ClientResult, err *model.Error) {
		if found := described(r, err); found == nil || len(found.Members) > 0 && s.IntN(3) > 0 || g.run.healed {
			return
		}
		p := model.Partition(s.Uint32N(g.run.partitions(g.topic)))
		reset := g.reset(p, s.Int64N(int64(g.processed[p])+1))
		mayDelete := g.offsets.openDeletions < maxOpenDeletions
		switch n, instance := s.IntN(10), random.Pick(s, g.instances...); {
		case n < 2:
			g.ask(c, &call.ListGroups{}, nil)
		case n == 2 && instance != "":
			g.ask(c, &call.LeaveGroup{GroupMemberRef: call.GroupMemberRef{GroupRef: g.ref, Instance: instance}}, nil)
		case n < 6 && deletes && mayDelete:
			g.ask(c, &call.DeleteGroup{GroupRef: g.ref}, nil)
		default:
			reset.Delete = n == 6 && mayDelete
			g.ask(c, reset, nil)
		}
	})
}

func (g *groupLoad) reset(p model.Partition, offset int64) *call.CommitOffsets {
	return &call.CommitOffsets{GroupMemberRef: call.GroupMemberRef{GroupRef: g.ref, Generation: -1},
		Offsets: []call.GroupOffset{{Topic: g.topic, Partition: p, Offset: offset}}}
}

// drainGroup waits until the group is stable and has no lag. Then its members die, and it must become empty.
func (r *Runner) drainGroup() (stuck string) {
	g := r.group
	if g == nil {
		return ""
	}
	defer func() { g.finished = true; g.offsets.check(r.World) }()
	if stuck = g.await(g.unsettled); stuck != "" {
		return stuck
	}
	g.finished = true
	for _, m := range g.members {
		if g.admin.rand.IntN(4) > 0 {
			m.leave(0)
		}
	}
	empty := func(found *call.GroupDescription) string {
		if g.offsets.final = found; found.State != call.GroupEmpty || len(found.Members) > 0 {
			return "its silent members stay"
		}
		return ""
	}
	if stuck = g.await(empty); stuck != "" || r.World.Opts.Objects.Disaster == 0 {
		return stuck
	}
	// As in Kafka, an offset may be beyond the end of the log. A restore must lower it.
	answered := false
	g.ask(g.admin, g.reset(0, 1<<40), func(call.ClientResult, *model.Error) { answered = true })
	return cmp.Or(r.Until(&answered, "a reset of offsets"), g.await(empty))
}

// await describes the group until nothing is missing.
func (g *groupLoad) await(missing func(*call.GroupDescription) string) string {
	q := &call.GetGroup{GroupRef: g.ref, Members: true, Offsets: true, Lag: true}
	return g.run.awaiting(polling("undrained: consumer group "+g.ref.Group+": ", func(report func(string)) {
		g.ask(g.admin, q, func(result call.ClientResult, err *model.Error) {
			if err != nil {
				report(err.Error())
				return
			}
			report(missing(result.(*call.GroupDescription)))
		})
	}))()
}

func (g *groupLoad) unsettled(found *call.GroupDescription) string {
	if found.State != call.GroupStable || len(found.Members) != len(g.members) {
		return fmt.Sprintf("it is not stable with %d members", len(g.members))
	}
	for _, p := range found.Partitions {
		if lag, known := p.Lag(); p.Member == "" || !known || lag > 0 {
			return fmt.Sprintf("partition %d has the owner %q, offset %d and lag %d", p.Partition, p.Member,
				p.Offset, lag)
		} else if max(g.processed[p.Partition], p.LogStart) < p.HighWatermark {
			g.run.World.Violate(groupSkipsNothing, "partition %d has no lag, but was processed only up to %d of %d",
				p.Partition, g.processed[p.Partition], p.HighWatermark)
		}
	}
	if len(found.Partitions) < int(g.run.partitions(g.topic)) {
		return "a partition is not assigned"
	}
	if found.Type == call.GroupConsumer {
		return g.unsettledOwners(found)
	}
	return ""
}

// checkGroup compares the restored offsets with the commits at the source.
func (d *drill) checkGroup() string {
	g := d.source.group
	if g == nil {
		return ""
	}
	var found *call.GroupDescription
	done := false
	d.retry(d.c, &call.GetGroup{GroupRef: g.ref, Members: true, Offsets: true},
		func(result call.ClientResult) { found, done = result.(*call.GroupDescription), true },
		func(err *model.Error) {
			if !done && err.Code == model.NotFound {
				found, done = described(nil, err), true
			}
		})
	if stuck := d.Until(&done, "reading the restored group"); !done {
		return stuck
	}
	again := d.source != g.run // nothing was committed since the first restore
	for p := range model.Partition(d.partitions(g.topic)) {
		got, log := offsetOf(found, p), d.recovered(g.topic, p)
		want := call.GroupOffset{Offset: call.NoOffset}
		if commit := g.offsets.commits[got.Metadata]; got.Metadata != "" && commit != nil && !commit.refused {
			want = commit.GroupOffset
		}
		if g.offsets.final != nil && (d.exact || again) && log.Topic != "" {
			want = offsetOf(g.offsets.final, p)
		}
		if got.Offset != min(want.Offset, int64(log.End)) || got.Metadata != want.Metadata || len(found.Members) > 0 {
			d.World.Violate(groupRestored, "partition %d ends at %d and has the offset %+v and %d members; committed: %+v",
				p, log.End, got, len(found.Members), want)
		} else if got.Offset < want.Offset {
			d.probe("restored group offset clamped")
		}
	}
	restored := *g
	restored.offsets.final, d.group = found, &restored
	return ""
}
