package refmodel

import (
	"fmt"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// generatorDelivery is a response with messages, and who received it.
type generatorDelivery struct {
	caller       *auth.Caller
	subscription string
	member       model.MemberID
	generation   model.Generation
	id           uint64
	positions    []call.PartitionOffset
}

func (g *Generator) member() model.MemberID {
	if name := optional[model.MemberID](g, "more members", "m", "n", "o"); name != "" {
		return name
	}
	return "m"
}

func (g *Generator) pull() call.Client {
	const second = time.Second
	caller := random.Pick(g.rand, g.callers...)
	q := &call.Pull{Subscription: g.subscription(), Member: g.member(), Static: g.option("static"),
		MaxMessages: optional[uint32](g, "max messages", 1, 2, 3),
		MaxBytes:    optional[uint32](g, "max bytes", 1, 400, 2000),
		MaxInFlight: optional[uint32](g, "max in flight", 1, 2, 5), Unpacked: g.option("unpacked"),
		Rack: optional(g, "rack", "r1"), Wait: random.Pick(g.rand, 0, optional(g, "wait", second/3, 2*second, 6*second))}
	if g.rarely("started") {
		q.Started = random.Pick(g.rand, g.moments...)
	}
	if (g.mode == model.ModeShared || g.rarely("wrong mode")) && g.option("detached") {
		q.Detached = &call.Detached{Lease: random.Pick(g.rand, second, second, 4*second, 4*second, 600*second),
			MaxInFlightBytes: optional[uint64](g, "max in flight bytes", 1, 200, 2000)}
	}
	if g.rarely("unnamed member") && g.rand.IntN(4) == 0 {
		q.Member, q.Wait = "", 0
	} else if !g.option("unnumbered") {
		key := fmt.Sprint(caller, q.Subscription, q.Member)
		q.PullSequence = g.sequences[key] + 1
		switch {
		case g.rarely("start over"):
			q.PullSequence = 1
		case g.hit("repeat", 0, 1000, 3000):
			q.PullSequence = max(1, q.PullSequence-1)
		}
		if g.sequences[key] = q.PullSequence; g.rarely("wrong sequence") {
			q.PullSequence = uint64(max(1, int(q.PullSequence)+random.Pick(g.rand, -2, 2)))
		}
		q.Follows = q.PullSequence > 1 && g.rarely("stream")
	}
	return g.as(caller, q)
}

func (g *Generator) observePull(caller *auth.Caller, q *call.Pull, r *call.PullResult) {
	d := generatorDelivery{caller, q.Subscription, r.Member, r.Generation, r.Delivery, nil}
	for _, x := range r.Ranges {
		for offset := x.From; offset < x.To; offset++ {
			d.positions = append(d.positions, call.PartitionOffset{Partition: x.Partition, Offset: offset})
		}
	}
	if len(d.positions) > 0 {
		g.deliveries = append(g.deliveries, d)
	}
}

// held draws some messages of a recent delivery, and their delivery IDs.
func (g *Generator) held() (d generatorDelivery, ids []uint64) {
	d = generatorDelivery{subscription: g.subscription(), member: "m", positions: []call.PartitionOffset{{}}}
	if len(g.deliveries) > 0 {
		d = recent(g, g.deliveries, 4)
	}
	all := d.positions
	d.positions = nil
	for _, i := range g.rand.Perm(len(all))[:random.Pick(g.rand, 1, 1+g.rand.IntN(len(all)), len(all))] {
		d.positions = append(d.positions, all[i])
	}
	switch {
	case g.rarely("another's messages"):
		d.caller, d.member = random.Pick(g.rand, g.callers...), g.member()
	case g.rarely("undelivered message"):
		topic := d.subscription[:1]
		d.positions = append(d.positions, call.PartitionOffset{Partition: g.partition(topic), Offset: g.offset(topic)})
	case g.rarely("future generation") && g.rand.IntN(4) == 0:
		d.generation++
	}
	for i := 0; d.id != 0 && i < len(d.positions); i++ {
		ids = append(ids, d.id)
	}
	return d, ids
}

// orPull draws a request about delivered messages, or mostly a pull while there are none.
func orPull(draw func(*Generator) call.Client) func(*Generator) call.Client {
	return func(g *Generator) call.Client {
		if len(g.deliveries) == 0 && g.rand.IntN(8) > 0 {
			return g.pull()
		}
		return draw(g)
	}
}

func (g *Generator) ack() call.Client {
	d, _ := g.held()
	q := &call.Ack{Subscription: d.subscription, Member: d.member, Generation: d.generation}
	for _, p := range d.positions {
		if (d.id == 0 || g.rarely("wrong mode")) && g.option("cumulative ack") {
			q.UpTo = append(q.UpTo, call.PartitionOffset{Partition: p.Partition, Offset: p.Offset + 1})
		} else {
			q.Offsets = append(q.Offsets, p)
		}
	}
	return g.as(d.caller, q)
}

func (g *Generator) nack() call.Client {
	d, ids := g.held()
	if g.nacks == 0 || !g.option("repeated nack sequence") {
		g.nacks++
	}
	return g.as(d.caller, &call.Nack{Subscription: d.subscription, Member: d.member, Generation: d.generation,
		Offsets: d.positions, Deliveries: ids, Delay: optional(g, "delay", call.AtOnce, time.Second/3, 3*time.Second),
		Sequence: optional(g, "nack sequence", g.nacks), Unsent: g.option("unsent") && g.rand.IntN(2) == 0,
		Error:  optional(g, "nack error", "no such user", "\xff<b>", strings.Repeat("ü", call.MaxNackErrorBytes)),
		Reject: g.option("reject") && g.rand.IntN(3) == 0})
}

func (g *Generator) extend() call.Client {
	d, ids := g.held()
	if g.option("heartbeat") && g.rand.IntN(2) == 0 {
		d.positions, ids = nil, nil
	}
	return g.as(d.caller, &call.ExtendLease{Subscription: d.subscription, Member: d.member, Generation: d.generation,
		Offsets: d.positions, Deliveries: ids,
		Extension: optional(g, "extension", time.Second, 4*time.Second, 9*time.Second)})
}

func (g *Generator) leave() call.Client {
	return g.asAnyone(&call.LeaveSubscription{Subscription: g.subscription(), Member: g.member()})
}

func (g *Generator) snapshotName() string { return random.Pick(g.rand, "a", "b") }

func (g *Generator) seek() call.Client {
	q := &call.Seek{Subscription: g.subscription(), To: g.start()}
	topic := q.Subscription[:1]
	q.Partitions = g.somePartitions(topic)
	switch kind := optional(g, "seek target", model.StartOffsets, model.StartSnapshot); kind {
	case model.StartOffsets:
		q.To = model.Start{Kind: kind}
		for range 1 + g.rand.IntN(2) {
			q.Offsets = append(q.Offsets, call.PartitionOffset{Partition: g.partition(topic), Offset: g.offset(topic)})
		}
	case model.StartSnapshot:
		q.To, q.Snapshot = model.Start{Kind: kind}, g.snapshotName()
	default:
	}
	return g.asAnyone(q)
}

func (g *Generator) snapshot() call.Client {
	return g.asAnyone(&call.Snapshot{Subscription: g.subscription(), Name: g.snapshotName(),
		Forget: g.rand.IntN(3) == 0})
}

func (g *Generator) getSubscription() call.Client {
	return g.asAnyone(&call.GetSubscription{Subscription: g.subscription()})
}
