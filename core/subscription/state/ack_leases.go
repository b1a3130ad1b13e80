package state

import (
	"cmp"
	"slices"

	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// In shared mode an ack counts even after its lease has ended. With key ordering that can do harm: the next holder has
// gone back to the key's first open message, and a late ack of the others would keep it from repeating them. A member
// prevents this by naming its deliveries.

// AckedLease is a range of messages that an ack has named with one delivery.
type AckedLease struct {
	Ack       uint32 // index in AckCommand.acks
	Partition model.Partition
	Interval
	Delivery    uint64
	WhileLeased bool // see call.Ack; the same for all ranges of an ack
}

func codeAckedLeases(c *wire.Codec, leases *[]AckedLease) {
	wire.Slice(c, leases, func(c *wire.Codec, l *AckedLease) {
		wire.Uint(c, &l.Ack)
		wire.Uint(c, &l.Partition)
		wire.Uint(c, &l.From)
		wire.Uint(c, &l.To)
		wire.Uint(c, &l.Delivery)
	})
}

// CompareAckedLeases is the order of AckCommand.Leases.
func CompareAckedLeases(a, b AckedLease) int {
	return cmp.Or(cmp.Compare(a.Ack, b.Ack), cmp.Compare(a.Partition, b.Partition))
}

// leasesOf returns the deliveries that an ack has named for a partition.
func (v *AckCommand) leasesOf(index int, p model.Partition) []AckedLease {
	wanted := AckedLease{Ack: uint32(index), Partition: p}
	from, _ := slices.BinarySearchFunc(v.Leases, wanted, CompareAckedLeases)
	to := from
	for to < len(v.Leases) && CompareAckedLeases(v.Leases[to], wanted) == 0 {
		to++
	}
	return v.Leases[from:to]
}

func (l *AckedLease) messages() lease.Range { return lease.Range{From: l.From, To: l.To} }

// endStaleLeases ends the stale leases that an ack names in a partition. Their messages stay unacknowledged.
func (s *Subscription) endStaleLeases(n model.Partition, leases []AckedLease) {
	var ended []lease.Ended
	for _, l := range leases {
		ended = append(ended, s.partitions[n].leases.Finish(l.messages(), l.Delivery)...)
	}
	s.recordEnded(n, ended)
}

// stillLeased returns the named messages of a key-ordered partition whose leases last. It also returns an error if
// another one is not acked yet.
func (p *Partition) stillLeased(leases []AckedLease) (held Intervals, ended *model.Error) {
	for _, l := range leases {
		for o, counts := range p.leases.MatchDelivery(l.messages(), l.Delivery) {
			if counts {
				held.AddOne(o)
			} else if ended == nil {
				ended = model.Reasoned(model.FailedPrecondition, model.ReasonLeaseEnded, 0,
					"partition %d: the lease of offset %d has ended, and the message will be redelivered", l.Partition, o)
			}
		}
	}
	return held, ended
}

// ackInKeyOrder is ack for a partition with key order. It passes the messages that need not wait to apply.
func (p *Partition) ackInKeyOrder(item AckItem, apply func(AckItem) *model.Error) *model.Error {
	plan, isNeeded := p.leases.PlanAck(item.Ahead, item.End())
	if !isNeeded {
		return apply(item)
	}
	item.Ahead = IntervalsOf(plan.Acked)
	if err := apply(item); err != nil {
		return err
	}
	p.leases.Hold(plan.Early)
	return nil
}
