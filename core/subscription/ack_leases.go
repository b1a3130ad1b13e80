package subscription

import (
	"cmp"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// In shared mode an ack counts even after its lease has ended. With key ordering that can do harm: the next holder has
// gone back to the key's first open message, and a late ack of the others would keep it from repeating them. A member
// prevents this by naming its deliveries.

// ackedLease is a range of messages that an ack has named with one delivery.
type ackedLease struct {
	ack       uint32 // index in ackCommand.acks
	partition model.Partition
	interval
	delivery    uint64
	whileLeased bool // see call.Ack; the same for all ranges of an ack
}

func codeAckedLeases(c *wire.Codec, leases *[]ackedLease) {
	wire.Slice(c, leases, func(c *wire.Codec, l *ackedLease) {
		wire.Uint(c, &l.ack)
		wire.Uint(c, &l.partition)
		wire.Uint(c, &l.from)
		wire.Uint(c, &l.to)
		wire.Uint(c, &l.delivery)
	})
}

// checksDeliveries reports whether the deliveries that an ack names can matter when its entry is applied.
func (m *Machine) checksDeliveries(id model.SubscriptionID) bool {
	st := m.state.subscriptions[id]
	if st == nil {
		return false
	}
	return st.keyed || st.exactlyOnce.on || m.lead.subscription(id).settings.ExactlyOnce == model.On
}

// appendAckedLeases adds the deliveries of a request, ordered by partition.
func appendAckedLeases(leases []ackedLease, index int, req *call.AckCursors) []ackedLease {
	first := len(leases)
	for i, delivery := range req.Deliveries[:min(len(req.Deliveries), len(req.Offsets))] {
		o := req.Offsets[i]
		if last := len(leases) - 1; last >= first {
			if l := &leases[last]; l.partition == o.Partition && l.to == o.Offset && l.delivery == delivery {
				l.to++
				continue
			}
		}
		leases = append(leases, ackedLease{ack: uint32(index), partition: o.Partition,
			interval: interval{o.Offset, o.Offset + 1}, delivery: delivery, whileLeased: req.WhileLeased})
	}
	slices.SortStableFunc(leases[first:], compareAckedLeases)
	return leases
}

func compareAckedLeases(a, b ackedLease) int {
	return cmp.Or(cmp.Compare(a.ack, b.ack), cmp.Compare(a.partition, b.partition))
}

// leasesOf returns the deliveries that an ack has named for a partition.
func (v *ackCommand) leasesOf(index int, p model.Partition) []ackedLease {
	wanted := ackedLease{ack: uint32(index), partition: p}
	from, _ := slices.BinarySearchFunc(v.leases, wanted, compareAckedLeases)
	to := from
	for to < len(v.leases) && compareAckedLeases(v.leases[to], wanted) == 0 {
		to++
	}
	return v.leases[from:to]
}

func (l *ackedLease) messages() lease.Range { return lease.Range{From: l.from, To: l.to} }

// endStaleLeases ends the stale leases that an ack names in a partition. Their messages stay unacknowledged.
func (s *subscription) endStaleLeases(n model.Partition, leases []ackedLease) {
	var ended []lease.Ended
	for _, l := range leases {
		ended = append(ended, s.partitions[n].leases.Finish(l.messages(), l.delivery)...)
	}
	s.recordEnded(n, ended)
}

// stillLeased returns the named messages of a key-ordered partition whose leases last. It also returns an error if
// another one is not acked yet.
func (p *partition) stillLeased(leases []ackedLease) (held intervals, ended *model.Error) {
	for _, l := range leases {
		for o, counts := range p.leases.MatchDelivery(l.messages(), l.delivery) {
			if counts {
				held.addOne(o)
			} else if ended == nil {
				ended = model.Reasoned(model.FailedPrecondition, model.ReasonLeaseEnded, 0,
					"partition %d: the lease of offset %d has ended, and the message will be redelivered", l.partition, o)
			}
		}
	}
	return held, ended
}

// ackInKeyOrder is ack for a partition with key order. It passes the messages that need not wait to apply.
func (p *partition) ackInKeyOrder(item ackItem, apply func(ackItem) *model.Error) *model.Error {
	plan, isNeeded := p.leases.PlanAck(item.ahead, item.end())
	if !isNeeded {
		return apply(item)
	}
	item.ahead = intervalsOf(plan.Acked)
	if err := apply(item); err != nil {
		return err
	}
	p.leases.Hold(plan.Early)
	return nil
}
