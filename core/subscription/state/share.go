package state

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// LeaseCommand gives messages of shared subscriptions to members: what many
// pulls have read, in the order they came.
type LeaseCommand struct {
	Pulls    []LeasePull
	Detached bool // some pull is
	Scanning bool // some pull has scans; this layout includes that of detached
}

// LeasePull is what one pull may take, up to the limits in force when it came.
type LeasePull struct {
	ID       model.SubscriptionID
	Session  uint64
	Sequence uint64 // 0: it names none
	Token    uint64 // of the delivery
	Messages uint64 // wanted, of all that the spans name
	Spans    []LeaseSpan
	Skips    []Place // cursors to move up to the log's start
	Member   uint64  // messages out with the member at most
	Total    uint64  // and with all; 0: no limit
	Attempts uint32  // of a message at most; 0: without end
	Window   uint32  // tracked messages and failures of a partition at most
	Passes   []Pass  // what a filter does not want
	Ahead    uint32  // ranges acked ahead of a partition's cursor at most

	Lease time.Duration // of a detached pull; otherwise 0
	Scans []LeaseSpan   // new messages whose keys are recorded first, without a lease

	Consumer    call.Consumer // as stated
	Buffered    call.Buffered
	ExactlyOnce ExactlyOnceSetting // only if it differs from the subscription's state

	ExtendsOnReceipt bool // for later leaders; see member
}

// Policy returns the rules for the pull's leases.
func (p *LeasePull) Policy() lease.Policy {
	consumer := call.DecodeConsumer(p.Consumer, p.Lease > 0, p.Sequence, p.Buffered)
	return lease.PolicyOf(consumer, p.Buffered.OnePerKey)
}

// LeaseSpan is a range that was read, of the partition as it was at the fence.
type LeaseSpan struct {
	Partition model.Partition
	Fence     model.Generation
	From, To  model.Offset
	Keys      []uint32 // by message, where keys are kept in order
}

// Leased is what a pull got.
type Leased struct {
	Delivery uint64 // 0: nothing
	Ranges   []call.Range
	Skipped  []call.Range
	Repeated bool // an earlier entry made the delivery
	Fresh    bool // it has a message that no pull had looked at
}

// ReturnCommand takes messages back from who was given them: counted when they
// were nacked or their leases ended, not when they never went out.
type ReturnCommand struct {
	ID    model.SubscriptionID
	Items []Returned
	Count bool
	Limit uint32 // messages of a partition whose attempts are counted at most
}

// Returned names a message by the delivery that gave it; another one's changes nothing.
type Returned struct {
	Partition  model.Partition
	Generation model.Generation // of the pull that gave it
	Offset     model.Offset
	Delivery   uint64
}

func (v *LeaseCommand) Kind() Kind {
	if v.Scanning {
		return KindScanningLease
	}
	if v.Detached {
		return KindDetachedLease
	}
	return KindLease
}

func (*ReturnCommand) Kind() Kind { return KindReturn }

// Code implements wire.Coder.
func (v *LeaseCommand) Code(c *wire.Codec) {
	wire.Slice(c, &v.Pulls, func(c *wire.Codec, p *LeasePull) {
		wire.Uint(c, &p.ID)
		wire.Uint(c, &p.Session)
		wire.Uint(c, &p.Sequence)
		wire.Uint(c, &p.Token)
		wire.Uint(c, &p.Messages)
		wire.Slice(c, &p.Spans, codeSpan)
		wire.Slice(c, &p.Skips, codePlace)
		wire.Uint(c, &p.Member)
		wire.Uint(c, &p.Total)
		wire.Uint(c, &p.Attempts)
		wire.Uint(c, &p.Window)
		wire.Slice(c, &p.Passes, codePass)
		wire.Uint(c, &p.Ahead)
		if v.Detached || v.Scanning {
			c.Duration(&p.Lease)
		}
		if v.Scanning {
			wire.Slice(c, &p.Scans, codeSpan)
		}
	})
}

func codeSpan(c *wire.Codec, s *LeaseSpan) {
	wire.Uint(c, &s.Partition)
	wire.Uint(c, &s.Fence)
	wire.Uint(c, &s.From)
	wire.Uint(c, &s.To)
	wire.Slice(c, &s.Keys, func(c *wire.Codec, k *uint32) { wire.Uint(c, k) })
}

// Code implements wire.Coder.
func (v *ReturnCommand) Code(c *wire.Codec) {
	wire.Uint(c, &v.ID)
	wire.Slice(c, &v.Items, codeReturned)
	c.Bool(&v.Count)
	wire.Uint(c, &v.Limit)
}

func codeReturned(c *wire.Codec, r *Returned) {
	wire.Uint(c, &r.Partition)
	wire.Uint(c, &r.Generation)
	wire.Uint(c, &r.Offset)
	wire.Uint(c, &r.Delivery)
}

func (v *LeaseCommand) apply(s *State) Outcome {
	out := Outcome{Leases: make([]Leased, 0, len(v.Pulls))}
	for i := range v.Pulls {
		out.Leases = append(out.Leases, s.lease(&v.Pulls[i]))
	}
	return out
}

// lease gives a pull what is open to it. One whose session has ended gets nothing.
func (s *State) lease(p *LeasePull) (out Leased) {
	sub := s.subscriptions[p.ID]
	if sub == nil || sub.Session(p.Session) == nil {
		return out
	}
	mb := sub.Session(p.Session)
	earlier := mb.DeliveryOf(p.Token)
	if given := sub.Given(mb.joined, earlier); len(given) > 0 {
		// Asked again, its answer having been lost: to lease more would leave what
		// was leased with somebody who does not know of it.
		return Leased{Delivery: earlier, Ranges: given, Repeated: true}
	}
	sub.exactlyOnce.update(p.ExactlyOnce)
	policy := p.Policy()
	sub.exactlyOnce.hasConfirmed = sub.exactlyOnce.hasConfirmed || policy.Confirmed
	sub.Session(p.Session).consumer = p.Consumer
	sub.Session(p.Session).extendsOnReceipt = p.ExtendsOnReceipt
	sub.changeStream(sub.Session(p.Session), p.Buffered.Stream)
	out.Skipped = (&SkipCommand{ID: p.ID, To: p.Skips}).apply(s).Skipped
	sub.pass(p.Passes, int(p.Ahead))
	t := taking{grant: lease.Grant{Session: p.Session, Delivery: sub.deliveries + 1, Policy: policy},
		room:     min(p.Messages, sub.room(p.Session, p.Member, p.Total)),
		attempts: p.Attempts, window: int(p.Window), keyed: sub.keyed}
	if sub.pause.On {
		t.room = 0 // the entry was proposed before the pause was applied
	}
	if policy.OutlivesSession {
		t.grant.Until = s.clock.Aged + model.Wall(p.Lease)
	}
	if policy.HeldByPull {
		sub.joins++
		t.grant.Session = sub.joins
	}
	scanned := sub.scan(p)
	for _, span := range p.Spans {
		part := sub.partitionOf(&span)
		if part == nil {
			continue
		}
		edge, ok := scanned[span.Partition]
		if !ok {
			edge = part.Edge()
		}
		taken := part.take(&t, span.From, span.To, span.Keys)
		out.Ranges = part.ranges(out.Ranges, span.Partition, taken)
		out.Fresh = out.Fresh || len(taken) > 0 && taken[len(taken)-1].To > edge
	}
	if len(out.Ranges) == 0 {
		return out
	}
	sub.deliveries++
	out.Delivery = sub.deliveries
	mb.recordDelivery(p, out.Delivery)
	return out
}

// partitionOf returns a span's partition, or nil if it has changed since the span was read.
func (s *Subscription) partitionOf(span *LeaseSpan) *Partition {
	if int(span.Partition) >= len(s.partitions) || s.partitions[span.Partition].fence != span.Fence {
		return nil
	}
	return &s.partitions[span.Partition]
}

// scan records the keys of a pull's scans, and returns the previous edges of their partitions.
func (s *Subscription) scan(p *LeasePull) map[model.Partition]model.Offset {
	if len(p.Scans) == 0 || !s.keyed {
		return nil
	}
	edges, t := map[model.Partition]model.Offset{}, taking{room: 1, window: int(p.Window), scans: true}
	for _, span := range p.Scans {
		if part := s.partitionOf(&span); part != nil {
			if _, ok := edges[span.Partition]; !ok {
				edges[span.Partition] = part.Edge()
			}
			part.takeKeyed(&t, span.From, span.To, span.Keys)
		}
	}
	return edges
}

func (v *ReturnCommand) applyWith(s *State, why Reason) Outcome {
	sub := s.subscriptions[v.ID]
	if sub == nil {
		return Outcome{Err: Gone(v.ID)}
	}
	out := Outcome{Lapses: make([]*model.Error, 0, len(v.Items))}
	var named ByPartition
	for i := range v.Items {
		item := &v.Items[i]
		held, err := sub.Returned(item)
		if held.State.HasLease() {
			named.Add(item.Partition, item.Offset)
		}
		if held.State == lease.Stale { // its end is no failure
			err = sub.Overtaken(item.Partition, item.Offset, item.Generation)
		}
		out.Lapses = append(out.Lapses, err)
	}
	for p, xs := range named {
		ended := sub.partitions[p].leases.Return(xs, why.Cause == CauseNacked)
		sub.recordEnded(model.Partition(p), ended)
		if v.Count {
			sub.countAttempts(model.Partition(p), ended, int(v.Limit), why, &out)
		}
	}
	return out
}

// Returned finds the lease of a message to take back. Without a lease or an error, the message is acked.
func (s *Subscription) Returned(r *Returned) (lease.Lease, *model.Error) {
	if err := s.InRange(r.Partition); err != nil {
		return lease.Lease{}, err
	}
	part := &s.partitions[r.Partition]
	if r.Generation < part.fence || r.Generation > s.generation {
		return lease.Lease{}, s.FencedAt(r.Generation, r.Partition)
	}
	if part.IsAcked(r.Offset) {
		return lease.Lease{}, nil
	}
	held := part.leases.Find(r.Offset)
	if !held.State.HasLease() || held.Delivery != r.Delivery {
		return lease.Lease{}, s.Overtaken(r.Partition, r.Offset, r.Generation)
	}
	return held, nil
}

// Overtaken refuses what names a delivery that is not the message's current one.
func (s *Subscription) Overtaken(p model.Partition, o model.Offset, g model.Generation) *model.Error {
	err := s.FencedAt(g, p)
	err.Message = "the lease has expired and the message will be redelivered; discard it"
	if held := s.partitions[p].leases.Find(o); held.State.HasLease() {
		err.Expected = held.Delivery
	}

	return err
}

// Slice returns the part [from, to) of a span.
func (s LeaseSpan) Slice(from, to model.Offset) LeaseSpan {
	if s.Keys != nil {
		s.Keys = s.Keys[from-s.From : to-s.From]
	}
	s.From, s.To = from, to
	return s
}

// MaxMessages returns how many messages a pull can get.
func (p *LeasePull) MaxMessages() (n uint64) {
	for i := range p.Spans {
		n += uint64(p.Spans[i].To - p.Spans[i].From)
	}
	return min(n, p.Messages)
}
