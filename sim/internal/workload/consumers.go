package workload

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/session"
	"github.com/tapedeck/tapedeck/sim/internal/clientlib"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

const staticKeepsPlace = "a static member keeps its place"

// consumer reads a subscription through a session, processes, acks, crashes and
// comes back.
type consumer struct {
	driver
	session *session.Consumer
	ref     string
	number  int
	life    int // raised by each restart
	work    *config.WorkOptions
	working bool // where keys are kept in order one message is processed after the other
	desks   map[model.Partition]*desk
	turned  int // pulls turned away for their numbers, one after the other
	terms   int // see World.Terms; at the latest of them

	splitsRanges bool // see splitRanges

	handlers *handlers // nil: it behaves as the released clients do, which take no part in handovers
}

func (r *Runner) startConsumer(ref string, number, life int) {
	o := &r.World.Opts.Load
	name := fmt.Sprintf("c%d.%s", number, ref)
	cl := r.NewClient(fmt.Sprintf("%s.%d", name, life))
	cfg := session.ConsumerConfig{
		Subscription: ref, Seed: cl.rand.Uint64(), Unpack: world.Decompress,
		Member: model.MemberID(random.Pick(cl.rand, fmt.Sprintf("c%d", number), "",
			fmt.Sprintf("c%d.%d", number, life))),
		MaxMessages: random.Pick[uint32](cl.rand, 1, 5, 100), MaxBytes: random.Pick[uint32](cl.rand, 500, 100_000),
		Wait: random.Pick(cl.rand, 600*time.Millisecond, time.Second), MaxBuffered: random.Pick(cl.rand, 1, 20, 200),
		AckInterval:    random.Pick(cl.rand, -1, 50*time.Millisecond, 500*time.Millisecond),
		AckMessages:    random.Pick(cl.rand, 1, 20),
		SessionTimeout: o.Session, TryTimeout: random.Pick(cl.rand, time.Second, 3*time.Second),
		Shared:     r.work(ref) != nil && r.work(ref).Shared,
		KeyOrdered: r.work(ref) != nil && r.work(ref).KeyOrdered,
	}
	skew := random.Pick(cl.rand, 0, 0, 0, -3*time.Second, time.Second)
	cfg.Started = max(1, model.Wall(cl.now().Add(skew))) // 0 would say nothing
	if r.healed {                                        // what is left is to be drained, not to be made interesting
		cfg.MaxMessages, cfg.MaxBytes, cfg.MaxBuffered, cfg.AckMessages = 1000, 1<<20, 2000, 500
		cfg.AckInterval = r.paced(20 * time.Millisecond)
	}
	cfg.Static = cfg.Member != "" && number%2 == 0
	cfg.Handover = cl.rand.IntN(4) > 0 || number == lateJoiner
	if cfg.Handover {
		cfg.Concurrency = random.Pick(cl.rand, 1, 2, 8)
		// The others hold messages by count, as a client that is written from the manual may.
		cfg.Prefetch = o.Prefetch > 0 && r.World.Stream("prefetch "+cl.name).IntN(4) > 0
	}
	if number == stallingConsumer {
		cfg.Handover = true
		cfg.Prefetch = true
		cfg.Concurrency = 1
		cfg.MaxBuffered = max(cfg.MaxBuffered, 20)
	}
	s := session.NewConsumer(cfg)
	c := &consumer{driver: driver{Client: cl, machine: s}, session: s, ref: ref, number: number, life: life,
		work: r.work(ref), desks: map[model.Partition]*desk{}}
	c.after, c.got, c.heard = c.take, c.brought, c.judgePull
	if cfg.Handover {
		c.handlers = &handlers{isSlow: cl.rand.IntN(3) == 0,
			hasOwnName: string(cfg.Member) != fmt.Sprintf("c%d", number)}
		c.handlers.Handlers = clientlib.Handlers[callRecord]{Session: s, Concurrency: cfg.Concurrency, Shared: cfg.Shared,
			KeyOrdered: cfg.KeyOrdered, Start: c.startHandler, Interrupted: c.noteInterrupted}
		if !cfg.Shared && cl.rand.IntN(3) == 0 {
			c.handlers.MaxBatch = 3
		}
		c.handlers.stalls = number == stallingConsumer
		cl.hasHandovers = c.handlers.hasOwnName
	}
	c.direct = r.direct()
	c.splitsRanges = (number+life)%2 == 1
	c.says = func(q call.Client) {
		if pull, ok := q.(*call.Pull); ok {
			pull.KafkaBatches = number%2 == 0 // released clients do not ask for them
			if racks := r.World.Opts.Operator.Placement.Racks; racks > 0 {
				pull.Rack = fmt.Sprint("r", (number+life)%racks+1)
			}
		}
		if _, endsSession := q.(*call.LeaveSubscription); endsSession && cfg.Static {
			r.World.Violate(staticKeepsPlace, "%s ends its session when it stops", c.name)
		}
		if nack, ok := q.(*call.Nack); ok && nack.Unsent {
			r.probe("unstarted messages given back during faults")
		}
		c.judgeAck(q)
	}
	r.consumers = append(r.consumers, c)
	c.pump()
	c.maybeCrash()
}

// lateJoiner is the number of the consumer that joinLater starts.
const lateJoiner = 51

// stallingConsumer is the number of a consumer in shared mode whose handler stalls, so that it gives messages back.
const stallingConsumer = 53

// joinLater adds a consumer when the others have a backlog, which makes them hand over partitions that they work on.
func (r *Runner) joinLater(ref string) {
	s := r.World.Stream("late joiner " + ref)
	if s.IntN(2) == 0 {
		return
	}
	r.World.Loop.After(s.Between(r.World.Opts.Safety/4, r.World.Opts.Safety*3/4), func() {
		if !r.healed {
			r.startConsumer(ref, lateJoiner, 0)
		}
	})
}

// maxTurned is how often in a row a consumer may be told that its pull has the wrong
// number. Each time it begins anew; only a pull that was given up and comes late, or
// a new leader, may make it do so again.
const maxTurned = 5

// judgePull: who begins anew, as it is told to, gets on.
func (c *consumer) judgePull(q call.Client, err *model.Error) {
	pull, ok := q.(*call.Pull)
	switch {
	case !ok:
	case err == nil && pull.PullSequence > 1:
		c.turned = 0
	case err != nil && err.Field == "pull_sequence":
		if terms := c.run.World.Terms(); terms != c.terms {
			c.turned, c.terms = 0, terms // a new coordinator does not know of a restart that found no messages
		}
		if c.turned++; c.turned > maxTurned {
			c.run.World.Violate("a run begun anew goes on",
				"%s had to restart its pull sequence %d times in a row: %s", c.name, c.turned, err)
		}
	}
}

// take processes what was delivered, after the time that processing takes.
func (c *consumer) take() {
	c.session.Cancels()
	c.session.Skipped()
	if c.session.Err() != nil && !c.session.Left() {
		c.crash()
		return
	}
	if c.handlers != nil {
		c.runHandlers()
		return
	}
	if c.working {
		return
	}
	ds := c.session.Take(0)
	if len(ds) == 0 {
		return
	}
	for i := range ds {
		c.handed(&ds[i])
	}
	c.working = c.work != nil && c.work.KeyOrdered
	longest := 100 * time.Millisecond
	if c.run.healed && c.run.World.Opts.Load.Brief > 0 {
		longest = time.Millisecond
	}
	c.later(c.rand.Near(0, longest), func() {
		for i := range ds {
			c.finish(&ds[i])
		}
		c.working = false
		c.pump()
	})
}

// finish is done with a message, or gives it back; what is left in the end is drained.
func (c *consumer) finish(d *session.Delivery) (processed bool) {
	switch {
	case !c.run.healed && c.run.fails(c.work, call.PartitionOffset{Partition: d.Partition, Offset: d.Offset}):
		c.session.Nack(c.now(), *d, 0)
	case c.work != nil && !c.run.healed && c.rand.IntN(8) == 0:
		c.session.Nack(c.now(), *d, random.Pick(c.rand, 0, 300*time.Millisecond))
	default:
		processed = true
		c.session.Processed(c.now(), *d)
	}
	c.finished(d, processed)
	return processed
}

// drain ends all consumers, some in good order and some without a word, and
// starts fresh ones that read as fast as they can.
func (r *Runner) drain() {
	for _, c := range r.consumers {
		if c.dead {
			continue
		}
		if c.rand.IntN(2) == 0 {
			c.dead = true
			continue
		}
		c.leave()
	}
	r.consumers = nil
	for _, ref := range r.Refs {
		r.startConsumer(ref, 100, 0)
		r.startConsumer(ref, 101, 0)
	}
}

// maybeCrash ends the process at times, without a word to the cluster.
func (c *consumer) maybeCrash() {
	c.later(c.rand.About(c.run.paced(500*time.Millisecond)), func() {
		if c.run.healed {
			return
		}
		if c.rand.Hit(c.run.World.Opts.Load.Restart) {
			switch c.rand.IntN(5) {
			case 0:
				c.replace() // only taken for dead: it goes on beside its successor
			case 1, 2:
				c.run.probe("consumer leaves during faults")
				c.leave()
				c.replace()
			default:
				c.crash()
			}
			return
		}
		c.maybeCrash()
	})
}

// crash forgets everything, and another process follows.
func (c *consumer) crash() {
	c.dead = true
	c.run.World.Trace.Say(c.run.World.Loop.Now, c.name, world.KindClient, "consumer crashes")
	c.replace()
}

// replace starts another process a little later.
func (c *consumer) replace() {
	c.run.World.Loop.After(c.rand.About(time.Second), func() {
		if !c.run.healed || c.number >= 100 {
			c.run.startConsumer(c.ref, c.number, c.life+1)
		}
	})
}

// rawConsumer is a member by hand: it acks late, twice, partly, or never, pulls
// the same number again, leaves, and comes back under another name.
type rawConsumer struct {
	*Client
	ref       string
	life      int
	member    model.MemberID
	numbered  bool // uses pull_sequence
	sequence  uint64
	pulling   bool
	delivered []deliveredRange // the newest last, at most 16
}

type deliveredRange struct {
	member     model.MemberID
	generation model.Generation
	partition  model.Partition
	from, to   model.Offset
}

func (r *Runner) startRaw(ref string, number int, every time.Duration) {
	c := &rawConsumer{Client: r.NewClient(fmt.Sprintf("raw%d.%s", number, ref)), ref: ref}
	c.rename(number)
	c.work(every)
}

func (c *rawConsumer) rename(number int) {
	c.life++
	c.member = model.MemberID(fmt.Sprintf("raw%d.%d", number, c.life))
	c.numbered, c.sequence = c.rand.IntN(2) == 0, 1
}

func (c *rawConsumer) work(every time.Duration) {
	c.later(c.rand.About(every), func() {
		if c.run.healed {
			c.Ask(&call.LeaveSubscription{Subscription: c.ref, Member: c.member}, time.Second,
				func(call.ClientResult, *model.Error) { c.dead = true })
			return
		}
		if !c.run.resting() {
			c.act()
		}
		c.work(every)
	})
}

func (c *rawConsumer) act() {
	switch d := c.rand.IntN(100); {
	case d < 50:
		c.pull()
	case d < 90:
		c.ack()
	case d < 92:
		c.nack()
	case d < 97:
		c.Ask(&call.ExtendLease{Subscription: c.ref, Member: c.member}, time.Second,
			func(call.ClientResult, *model.Error) {})
	case d < 98:
		c.Ask(&call.LeaveSubscription{Subscription: c.ref, Member: c.member}, time.Second,
			func(call.ClientResult, *model.Error) {})
	case d < 99:
		c.rename(int(c.id))
	}
}

func (c *rawConsumer) pull() {
	if c.pulling {
		return
	}
	q := &call.Pull{Subscription: c.ref, Member: c.member, MaxMessages: random.Pick[uint32](c.rand, 1, 3, 50),
		Wait: random.Pick(c.rand, 0, 0, 200*time.Millisecond)}
	if c.numbered {
		q.PullSequence = c.sequence
	}
	again := c.rand.IntN(5) == 0 // asks the same number once more, although it was answered
	c.pulling = true
	c.Ask(q, 2*time.Second, func(result call.ClientResult, err *model.Error) {
		c.pulling = false
		if err != nil {
			return
		}
		if q.PullSequence != 0 && q.Member == c.member && q.PullSequence == c.sequence && !again {
			c.sequence++
		}
		res := result.(*call.PullResult)
		for _, g := range res.Ranges {
			c.delivered = append(c.delivered, deliveredRange{q.Member, res.Generation, g.Partition, g.From, g.To})
		}
		if n := len(c.delivered) - 16; n > 0 {
			c.delivered = c.delivered[n:]
		}
	})
}

// nack gives a message of the latest delivery back.
func (c *rawConsumer) nack() {
	if len(c.delivered) == 0 {
		return
	}
	d := c.delivered[len(c.delivered)-1]
	at := d.from + model.Offset(c.rand.Uint64N(uint64(d.to-d.from)))
	c.Ask(&call.Nack{Subscription: c.ref, Member: d.member, Generation: d.generation, Delay: time.Second,
		Offsets: []call.PartitionOffset{{Partition: d.partition, Offset: at}}}, 2*time.Second,
		func(call.ClientResult, *model.Error) {})
}

// ack acknowledges some delivery, mostly the latest, all or a part of it.
func (c *rawConsumer) ack() {
	if len(c.delivered) == 0 {
		return
	}
	i := len(c.delivered) - 1
	if c.rand.IntN(4) == 0 {
		i = c.rand.IntN(len(c.delivered))
	}
	d := c.delivered[i]
	to := d.to
	if d.to > d.from+1 && c.rand.IntN(3) == 0 {
		to = d.from + 1 + model.Offset(c.rand.Uint64N(uint64(d.to-d.from-1)))
	}
	q := &call.Ack{Subscription: c.ref, Member: d.member, Generation: d.generation,
		UpTo: []call.PartitionOffset{{Partition: d.partition, Offset: to}}}
	send := func() { c.Ask(q, 2*time.Second, c.run.ackEnded) }
	if c.rand.IntN(3) == 0 {
		c.later(c.rand.Near(0, 5*time.Second), send)
		return
	}
	send()
}
