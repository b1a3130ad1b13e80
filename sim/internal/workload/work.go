package workload

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

func (r *Runner) workRef(i int) string {
	return fmt.Sprintf("%s/w%d", r.World.Opts.Topics[0].Name, i+1)
}

func graveyard(i int) string { return fmt.Sprintf("dead%d", i+1) }

// work is a subscription's options; nil: it is another kind.
func (r *Runner) work(ref string) *config.WorkOptions {
	for i := range r.World.Opts.Work {
		if r.workRef(i) == ref {
			return &r.World.Opts.Work[i]
		}
	}
	return nil
}

// fails reports whether handling a message fails now. w may be nil.
func (r *Runner) fails(w *config.WorkOptions, at call.PartitionOffset) bool {
	// Two thirds of the time are outages, so that one can follow another while failed messages are left.
	isOutage := w != nil && w.Outage > 0 && r.World.Loop.Now%(w.Outage*3/2) < w.Outage
	return isOutage || w.Poisons(at.Partition, at.Offset)
}

// workSetup makes the subscriptions, and a topic each for its dead letters.
func (r *Runner) workSetup() (qs []call.Client) {
	for i := range r.World.Opts.Work {
		w, t := &r.World.Opts.Work[i], &r.World.Opts.Topics[0]
		load := &r.World.Opts.Load
		s := model.SubscriptionSettings{SessionTimeout: cmp.Or(w.Lease, load.Session),
			AckDeadline: cmp.Or(w.Lease, load.Deadline()),
			KeyOrdered:  w.KeyOrdered, MaxInFlightMember: w.MemberLimit, MaxInFlight: w.Limit, MaxAttempts: w.Attempts,
			MinBackoff: 20 * time.Millisecond, MaxBackoff: time.Second}
		if w.WithoutBreaker {
			s.CircuitBreaker = model.Off
		}
		if w.Shared {
			s.Mode = model.ModeShared
		}
		if w.Attempts > 0 {
			s.DeadLetterTopic = graveyard(i)
			r.Counts[s.DeadLetterTopic] = 2
			qs = append(qs, &call.Admin{Request: &call.CreateTopic{Name: s.DeadLetterTopic, Owner: "sim", Partitions: 2,
				Settings: model.TopicSettings{Replicas: t.Replicas, LocalRetentionTime: r.World.Objects.LocalRetention(0)}}})
		}
		r.World.Invariants.Limits[r.workRef(i)] = world.OutLimits{Member: uint64(w.MemberLimit), All: uint64(w.Limit)}
		r.Refs = append(r.Refs, r.workRef(i))
		qs = append(qs, &call.CreateSubscriptionCall{Topic: t.Name, Name: fmt.Sprintf("w%d", i+1), Settings: s})
	}
	return qs
}

func (r *Runner) startWork() {
	for i := range r.World.Opts.Work {
		w, ref := &r.World.Opts.Work[i], r.workRef(i)
		for n := range w.Consumers {
			r.startConsumer(ref, n+1, 0)
		}
		if !w.Shared && w.Consumers > 0 {
			r.joinLater(ref)
		}
		if w.Shared && r.World.Opts.Load.Prefetch > 0 {
			r.startConsumer(ref, stallingConsumer, 0)
		}
		for range w.Seekers {
			r.startSeeker(ref, r.World.Opts.Topics[0], r.paced(8*time.Second))
		}
		detached := r.detachedLeases(ref, w)
		for n := range w.Workers {
			r.startWorker(ref, w, n+1, detached)
		}
	}
}

// worker is a member by hand: it acks some messages early and some late, gives
// some back, stalls, and comes back having forgotten all, under its old name or
// another.
type worker struct {
	*Client
	ref      string
	options  *config.WorkOptions
	detached *call.Detached
	number   int
	life     int
	member   model.MemberID
	numbered bool
	sequence uint64
	pulling  bool
	acks     int
	mix      []action      // to draw from
	held     []heldMessage // the newest last
	memory   int           // the most that it holds; with few, its actions meet on the same messages
}

type heldMessage struct {
	member     model.MemberID
	generation model.Generation
	delivery   uint64
	at         call.PartitionOffset
}

func (r *Runner) startWorker(ref string, w *config.WorkOptions, number int, detached *call.Detached) {
	c := &worker{Client: r.NewClient(fmt.Sprintf("worker%d.%s", number, ref)), ref: ref, options: w, number: number,
		detached: detached}
	if c.mix, c.memory = r.drawMix(c.name), 64; r.World.Opts.Load.Pace > 0 {
		c.memory = random.Pick(c.rand, 2, 8, 64)
	}
	c.begin(true)
	c.work()
}

func (c *worker) begin(renamed bool) {
	if renamed {
		c.life++
		c.member = model.MemberID(fmt.Sprintf("worker%d.%d", c.number, c.life))
	}
	c.numbered, c.sequence, c.held = c.rand.IntN(2) == 0, 1, nil
}

func (c *worker) work() {
	wait := c.rand.About(c.run.paced(300 * time.Millisecond))
	if c.rand.IntN(40*max(1, c.run.World.Opts.Load.Pace)) == 0 {
		wait += c.rand.Between(0, 3*c.run.World.Opts.Load.Session) // it stalls
	}
	c.later(wait, func() {
		if c.run.healed {
			c.Ask(&call.LeaveSubscription{Subscription: c.ref, Member: c.member}, time.Second,
				func(call.ClientResult, *model.Error) { c.dead = true })
			return
		}
		c.act()
		c.work()
	})
}

// action is something that a worker does.
type action int

const (
	actPull action = iota
	actAck
	actNack
	actExtend
	actHeartbeat
	actLeave
	actRename
	actForget
)

// usualMix is the weight of each action.
var usualMix = [...]int{45, 35, 8, 4, 4, 1, 2, 1}

// drawMix lets a worker of a paced run omit some actions and favor others. An action that undoes
// another one's effect, such as an ack after an extension, would otherwise hide it.
func (r *Runner) drawMix(name string) (mix []action) {
	s := r.World.Stream("workload mix " + name)
	for a, weight := range usualMix {
		switch {
		case r.World.Opts.Load.Pace == 0:
		case action(a) == actPull:
			weight = random.Pick(s, 20, weight)
		case action(a) <= actExtend:
			weight = random.Pick(s, 0, weight, weight, 60)
		default:
			weight = random.Pick(s, 0, 0, weight, 3*weight)
		}
		mix = append(mix, slices.Repeat([]action{action(a)}, weight)...)
	}
	return mix
}

func (c *worker) act() {
	silent := func(call.ClientResult, *model.Error) {}
	switch a := random.Pick(c.rand, c.mix...); a {
	case actPull:
		c.pull()
	case actAck:
		c.ack()
	case actNack:
		c.nack()
	case actExtend:
		c.extend()
	case actHeartbeat:
		c.Ask(&call.ExtendLease{Subscription: c.ref, Member: c.member}, time.Second, silent)
	case actLeave:
		c.Ask(&call.LeaveSubscription{Subscription: c.ref, Member: c.member}, time.Second, silent)
	case actForget, actRename:
		c.run.probe("worker forgets")
		c.begin(a == actRename)
	}
}

func (c *worker) extend() {
	m, ok := c.some()
	if !ok {
		return
	}
	offsets, deliveries := c.spell(m)
	q := &call.ExtendLease{Subscription: c.ref, Member: m.member, Generation: m.generation, Offsets: offsets,
		Deliveries: deliveries}
	if load := &c.run.World.Opts.Load; c.detached != nil {
		q.Extension = c.detached.Lease // the default would shorten the lease
	} else if load.Pace > 0 && c.rand.IntN(4) == 0 {
		q.Extension = 2 * cmp.Or(c.options.Lease, load.Session)
	}
	c.Ask(q, time.Second, func(call.ClientResult, *model.Error) {})
}

func (c *worker) pull() {
	if c.pulling {
		return
	}
	q := &call.Pull{Subscription: c.ref, Member: c.member, MaxMessages: random.Pick[uint32](c.rand, 1, 3, 20),
		Wait: random.Pick(c.rand, 0, 0, 200*time.Millisecond), Detached: c.detached}
	if c.numbered {
		q.PullSequence = c.sequence
	}
	c.pulling = true
	c.Ask(q, max(c.run.paced(2*time.Second), time.Second/2), func(result call.ClientResult, err *model.Error) {
		c.pulling = false
		if err != nil {
			if err.Field == "pull_sequence" && q.PullSequence == c.sequence {
				c.sequence = 1
			}
			return
		}
		if q.PullSequence != 0 && q.Member == c.member && q.PullSequence == c.sequence {
			c.sequence++
		}
		res := result.(*call.PullResult)
		for _, g := range res.Ranges {
			if g.Attempt > 1 {
				c.run.probe("message comes again")
			}
			for o := g.From; o < g.To; o++ {
				c.held = append(c.held, heldMessage{q.Member, res.Generation, res.Delivery,
					call.PartitionOffset{Partition: g.Partition, Offset: o}})
			}
		}
		if len(res.Ranges) > 0 {
			c.maybePostpone()
		}
		if n := len(c.held) - c.memory; n > 0 {
			c.held = c.held[n:]
		}
	})
}

// some picks a message at hand, mostly a new one.
func (c *worker) some() (heldMessage, bool) {
	if len(c.held) == 0 {
		return heldMessage{}, false
	}
	i := c.rand.IntN(len(c.held))
	if c.rand.IntN(4) > 0 {
		i = max(i, c.rand.IntN(len(c.held)))
	}
	return c.held[i], true
}

func (c *worker) spell(m heldMessage) ([]call.PartitionOffset, []uint64) {
	if !c.options.Shared {
		return []call.PartitionOffset{m.at}, nil
	}
	return []call.PartitionOffset{m.at}, []uint64{m.delivery}
}

// ack acknowledges a message, or all at hand, one by one; at times late.
func (c *worker) ack() {
	m, ok := c.some()
	if !ok {
		return
	}
	all := c.rand.IntN(2) == 0
	q := &call.Ack{Subscription: c.ref, Member: m.member, Generation: m.generation}
	c.held = slices.DeleteFunc(c.held, func(h heldMessage) bool {
		same := h.member == m.member && h.generation == m.generation && (all || h.at == m.at)
		if same && !c.run.fails(c.options, h.at) && !slices.Contains(q.Offsets, h.at) {
			q.Offsets = append(q.Offsets, h.at)
			return c.rand.IntN(8) > 0 // at times it comes twice
		}
		return false
	})
	if len(q.Offsets) == 0 {
		return
	}
	send := func() { c.Ask(q, 2*time.Second, c.run.ackEnded) }
	if c.acks++; c.acks%strayAck == 0 && c.options.Shared {
		// One that nobody was given, as of a client that mixes its subscriptions up.
		stray := *q
		stray.Offsets = []call.PartitionOffset{{Partition: m.at.Partition, Offset: m.at.Offset + 1_000_000}}
		c.Ask(&stray, 2*time.Second, c.run.ackEnded)
	}
	if c.rand.IntN(4) == 0 {
		c.later(c.rand.Near(0, 5*time.Second), send)
		return
	}
	send()
}

// strayAck is how many of a worker's acks there are to one of what was not delivered.
const strayAck = 20

// ackEnded counts why acks are refused. Of one partition its error is the call's.
func (r *Runner) ackEnded(result call.ClientResult, err *model.Error) {
	errs := []*model.Error{err}
	if err == nil {
		for _, one := range result.(*call.AckCallResult).Results {
			errs = append(errs, one.Err)
		}
	}
	for _, err := range errs {
		switch {
		case err == nil:
		case err.Code == model.InvalidArgument:
			r.probe("ack refused: not delivered")
		case err.Reason == model.ReasonFenced, err.Reason == model.ReasonUnknownOutcome,
			err.Reason == model.ReasonThrottled:
			r.probe("ack refused: " + string(err.Reason))
		}
	}
}

// nack gives a message back: a poisonous one if there is one at hand.
func (c *worker) nack() {
	m, ok := c.some()
	if !ok {
		return
	}
	for _, h := range c.held {
		if c.run.fails(c.options, h.at) {
			m = h
		}
	}
	c.held = slices.DeleteFunc(c.held, func(h heldMessage) bool { return h == m })
	offsets, deliveries := c.spell(m)
	c.Ask(&call.Nack{Subscription: c.ref, Member: m.member, Generation: m.generation, Offsets: offsets,
		Deliveries: deliveries, Delay: random.Pick(c.rand, 0, 500*time.Millisecond)}, 2*time.Second,
		func(_ call.ClientResult, err *model.Error) {
			if err != nil && err.Reason == model.ReasonFenced {
				c.run.probe("nack refused: FENCED")
			}
		})
}
