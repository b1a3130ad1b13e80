package workload

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/testkit/callhistory"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

const (
	sharePrefix = "share"
	// shareLock is the first lock duration. It only grows, so that no renewal shortens a lock.
	shareLock    = time.Second
	shareSession = 2 * time.Second
	shareTimeout = 2 * time.Second
	// leastAttempts is the lowest delivery limit that Kafka allows.
	leastAttempts = 2
)

// shareLoad is a Kafka share group on the first topic, with its administrator. Its calls are in the history, and
// share_checks.go adds what the history cannot express. If the group is deleted under faults, a second one follows.
type shareLoad struct {
	run   *Runner
	admin *Client
	sharePlan
	ref         call.GroupRef
	topic       string
	deadLetters string // a topic that the subscription may use

	sub      *model.Subscription // as first bound; nil until then
	members  []*shareMember      // by slot: the latest process
	checks   shareChecker
	deleting bool // a DeleteGroup was sent, so the subscription may be gone
	deleted  bool
	stopped  bool
}

// sharePlan is what a run does to its share group.
type sharePlan struct {
	kind     int // see config.LoadFields.ShareKind
	attempts uint32

	hasDeadLetters, hasBreaker, hasWorker bool
	reconfigures, seeks                   bool
}

func (p *sharePlan) isAutomatic() bool { return p.kind < config.ShareOfOperator }

func drawSharePlan(s *random.Stream, kind int) sharePlan {
	p := sharePlan{kind: kind, attempts: random.Pick[uint32](s, leastAttempts, 3, 5), hasWorker: s.IntN(4) == 0,
		reconfigures: s.IntN(3) == 0, seeks: s.IntN(5) == 0}
	p.hasDeadLetters = kind == config.ShareDeadLetters || (!p.isAutomatic() && s.IntN(3) > 0)
	p.hasBreaker = !p.isAutomatic() && s.IntN(2) == 0
	p.hasWorker = p.hasWorker && !p.reconfigures // see hideAttempts
	if p.reconfigures {
		p.attempts = leastAttempts // the history has one limit, which must hold for every message that is given up
	}
	return p
}

func shareGraveyard(number int) string { return fmt.Sprint("dead-share", number) }

// deletesShareGroup reports whether the run deletes its first share group under faults.
func (r *Runner) deletesShareGroup() bool { return r.World.Stream("share deletion").IntN(5) == 0 }

// shareSetup creates a dead-letter topic for each group.
func (r *Runner) shareSetup() (qs []call.Client) {
	w := r.World
	for number := 1; w.Opts.Load.Share > 0 && (number == 1 || (number == 2 && r.deletesShareGroup())); number++ {
		r.Counts[shareGraveyard(number)] = 1
		qs = append(qs, &call.Admin{Request: &call.CreateTopic{Name: shareGraveyard(number), Owner: "sim", Partitions: 1,
			Settings: model.TopicSettings{Replicas: w.Opts.Topics[0].Replicas,
				LocalRetentionTime: w.Objects.LocalRetention(0)}}})
	}
	return qs
}

func (r *Runner) startShare() {
	if r.World.Opts.Load.Share > 0 {
		r.startShareGroup(1)
	}
}

func (r *Runner) startShareGroup(number int) {
	w := r.World
	c := r.NewClient(fmt.Sprint("share-admin", number))
	g := &shareLoad{run: r, admin: c, sharePlan: drawSharePlan(c.rand, w.Opts.Load.ShareKind),
		topic: w.Opts.Topics[0].Name, deadLetters: shareGraveyard(number)}
	// With the suffix, the ID is no valid name of a subscription.
	g.ref.Group = fmt.Sprint(sharePrefix, number, random.Pick(c.rand, "", "Jobs"))
	g.checks = newShareChecker(g)
	r.share = g
	g.configureFirst(func() {
		g.startMembers()
		if number == 1 && r.deletesShareGroup() {
			g.deleteUnderFaults(func() { r.startShareGroup(2) })
		}
	})
}

// configureFirst runs then once the cluster version allows share groups, which may be never.
func (g *shareLoad) configureFirst(then func()) {
	c := g.admin
	changes := []kafka.ConfigChange{
		{Name: "share.auto.offset.reset", Value: random.Pick(c.rand, "earliest", "earliest", "latest", "by_duration:PT1S")},
		numericChange("share.record.lock.duration.ms", shareLock.Milliseconds()),
		numericChange("share.session.timeout.ms", shareSession.Milliseconds()),
		numericChange("share.heartbeat.interval.ms", shareSession.Milliseconds()/4),
		numericChange("share.delivery.count.limit", int64(g.attempts)),
	}
	if g.kind == config.ShareDeadLetters {
		changes = append(changes, kafka.ConfigChange{Name: "errors.deadletterqueue.topic.name", Value: g.deadLetters})
	}
	g.configure(func(*model.GroupConfig) []kafka.ConfigChange { return changes }, func(err *model.Error) {
		switch {
		case g.stopped:
		case err != nil:
			c.later(300*time.Millisecond, func() { g.configureFirst(then) })
		case g.isAutomatic():
			then()
		default:
			g.run.must(c, g.operatorsSubscription(), func(call.ClientResult) { then() })
		}
	})
}

func numericChange(name string, value int64) kafka.ConfigChange {
	return kafka.ConfigChange{Name: name, Value: strconv.FormatInt(value, 10)}
}

// configure changes the group's configuration as the listener does.
func (g *shareLoad) configure(plan func(*model.GroupConfig) []kafka.ConfigChange, done func(*model.Error)) {
	read := &call.GetGroupConfig{GroupRef: g.ref, Fresh: true}
	g.admin.Ask(read, shareTimeout, func(result call.ClientResult, err *model.Error) {
		if err != nil {
			done(err)
			return
		}
		current := result.(*call.GroupConfigResult)
		command, invalid := kafka.PlanGroupConfig(current, plan(&current.Config), false)
		if invalid != nil {
			g.run.World.Violate(shareConfigured, "a valid change was refused: %s", invalid.Message)
			return
		}
		g.admin.Ask(&call.Admin{Request: command}, shareTimeout, func(_ call.ClientResult, err *model.Error) { done(err) })
	})
}

func (g *shareLoad) operatorsSubscription() *call.CreateSubscriptionCall {
	s := model.SubscriptionSettings{Mode: model.ModeShared, KeyOrdered: g.kind == config.ShareKeyOrdered,
		AckDeadline: shareLock, SessionTimeout: shareLock, MinBackoff: 20 * time.Millisecond, MaxBackoff: shareLock / 2,
		Filter: g.run.World.Opts.Load.FilterOf(0)}
	if g.hasDeadLetters {
		s.MaxAttempts, s.DeadLetterTopic = g.attempts, g.deadLetters
	}
	s.CircuitBreaker = model.Off
	if g.hasBreaker {
		s.CircuitBreaker = model.On
	}
	return &call.CreateSubscriptionCall{Topic: g.topic, Name: model.ShareSubscriptionName(g.ref.Group), Settings: s}
}

func (g *shareLoad) startMembers() {
	if g.stopped {
		return
	}
	g.members = make([]*shareMember, g.run.World.Opts.Load.Share)
	for slot := range g.members {
		g.startMember(slot, 1)
	}
	if g.reconfigures {
		g.reconfigure() // it races with the creation of the subscription
		g.admin.repeat(time.Second, g.reconfigure)
	}
}

func (g *shareLoad) reconfigure() {
	s := g.admin.rand
	plan := func(current *model.GroupConfig) []kafka.ConfigChange {
		choices := []kafka.ConfigChange{
			numericChange("share.delivery.count.limit", int64(leastAttempts+s.IntN(4))),
			numericChange("share.record.lock.duration.ms", min(current.Share.AckDeadline.Milliseconds()+100, 2000)),
			numericChange("share.partition.max.record.locks", random.Pick[int64](s, 100, 10_000)),
			{Name: "share.renew.acknowledge.enable", Value: random.Pick(s, "true", "false")},
		}
		if g.kind == config.ShareDiscards {
			choices = append(choices,
				kafka.ConfigChange{Name: "errors.deadletterqueue.topic.name", Value: random.Pick(s, "", g.deadLetters)})
		}
		return []kafka.ConfigChange{random.Pick(s, choices...)}
	}
	g.configure(plan, func(err *model.Error) {
		if err == nil {
			g.run.probe("share group reconfigured")
		}
	})
}

// noteBinding starts the clients of the subscription when it is first seen.
func (g *shareLoad) noteBinding(b *call.ShareBinding) {
	g.checks.checkBinding(b)
	if g.sub != nil || g.deleting {
		return
	}
	r := g.run
	g.sub = &b.Subscription
	if g.isAutomatic() {
		g.recordCreation()
	}
	g.admin.repeat(time.Second, func() { g.describe(func(*call.GetSubscriptionResult, *model.Error) {}) })
	if g.seeks {
		r.startSeeker(g.sub.Ref(), r.World.Opts.Topics[0], r.paced(10*time.Second))
	}
	if g.hasWorker {
		r.startWorker(g.sub.Ref(), &config.WorkOptions{Shared: true, Lease: shareLock}, 1, nil)
	}
}

// recordCreation describes the subscription with the weakest promises of all settings that it can get.
func (g *shareLoad) recordCreation() {
	recorder := g.run.Recorder
	q, result := callhistory.ShareCreation(g.sub)
	q.Settings.AckDeadline, q.Settings.MaxAttempts = shareLock, g.attempts
	if g.reconfigures {
		q.Settings.DeadLetterTopic = g.deadLetters
	}
	recorder.Invoke(g.admin.id, q, 0)(result, nil)
	recorder.History.Ops[len(recorder.History.Ops)-1].Create.Discards = g.kind == config.ShareDiscards
}

func (g *shareLoad) describe(done func(*call.GetSubscriptionResult, *model.Error)) {
	if g.deleting {
		return
	}
	least := g.checks.discarded
	g.admin.Ask(&call.GetSubscription{Subscription: g.sub.Ref()}, shareTimeout,
		func(result call.ClientResult, err *model.Error) {
			described, _ := result.(*call.GetSubscriptionResult)
			if err == nil && !g.deleting {
				g.checks.checkDescription(described, least)
			}
			done(described, err)
		})
}

// drainShare waits until the subscription has no backlog, and the group has only the running members. It stops them.
func (r *Runner) drainShare() (stuck string) {
	if r.share == nil {
		return ""
	}
	if stuck = r.awaiting(func() string { return r.share.undeleted() })(); stuck != "" {
		return stuck
	}
	g := r.share
	defer g.stop()
	if g.members == nil || g.deleting {
		return ""
	}
	if stuck = r.inOrder(r.awaiting(g.unbound), g.awaitDrained, g.awaitEvictions); stuck == "" {
		g.checks.checkDeliveryCounts()
	}
	return stuck
}

func (g *shareLoad) unbound() string {
	if g.sub == nil {
		return fmt.Sprintf("undrained: share group %s has no subscription", g.ref.Group)
	}
	return ""
}

func (g *shareLoad) awaitDrained() string {
	var last *call.GetSubscriptionResult
	missing := polling("undrained: subscription "+g.sub.Ref()+" does not drain: ", func(report func(string)) {
		g.describe(func(d *call.GetSubscriptionResult, err *model.Error) {
			last = d
			report(lagOf(d, err))
		})
	})
	for {
		accepted := g.checks.accepted
		stuck := g.run.awaiting(missing)()
		if stuck == "" && g.run.World.Broken == nil {
			g.run.Final.Subscriptions = append(g.run.Final.Subscriptions, finalSubscription(g.sub.Ref(), last))
		}
		if stuck == "" || g.checks.accepted == accepted {
			return stuck
		}
	}
}

func finalSubscription(ref string, d *call.GetSubscriptionResult) checker.FinalSubscription {
	final := checker.FinalSubscription{Subscription: ref, Discarded: d.Description.Health.Discards.Count}
	for _, p := range d.Partitions {
		final.Partitions = append(final.Partitions, checker.Cursor{Partition: p.Partition, Offset: p.Cursor})
	}
	return final
}

func (g *shareLoad) awaitEvictions() string {
	q := &call.GetGroup{GroupRef: g.ref, Members: true}
	return g.run.awaiting(polling("undrained: share group "+g.ref.Group+": ", func(report func(string)) {
		g.admin.Ask(q, shareTimeout, func(result call.ClientResult, err *model.Error) { report(g.wrongMembers(result, err)) })
	}))()
}

func (g *shareLoad) wrongMembers(result call.ClientResult, err *model.Error) string {
	if err != nil {
		return err.Error()
	}
	var listed, running []string
	for _, m := range result.(*call.GroupDescription).Members {
		listed = append(listed, m.ID)
	}
	for _, m := range g.members {
		running = append(running, m.ref.Member)
	}
	slices.Sort(listed)
	if slices.Equal(listed, running) {
		return ""
	}
	return fmt.Sprintf("it lists %v, but %v are running", listed, running)
}

func (g *shareLoad) stop() {
	g.stopped = true
	for _, m := range g.members {
		m.close()
	}
}
