package state

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// The leader times redelivery delays and leases on its monotonic clock. The log also records when a delay or a long
// extension ends, by the log's age clock, and a new leader resumes these timers. Other leases need no record, because
// a new leader gives each a full ack deadline.

// NackCommand applies a nack and records when its messages may be redelivered.
type NackCommand struct {
	Nack                   FailingCommand // *ReturnCommand in shared mode, *LapseCommand in ordered mode
	MinBackoff, MaxBackoff time.Duration
}

// ExtendCommand records when leases end. In ordered mode an item covers the leases up to
// and including its offset.
type ExtendCommand struct {
	ID    model.SubscriptionID
	Items []Returned
	By    time.Duration // 0 removes the record
}

// Extension is the recorded end of an ordered partition's leases below an offset.
type Extension struct {
	Fence model.Generation // it is void under another fence
	To    model.Offset
	Ends  model.Wall // age clock
}

func (*NackCommand) Kind() Kind   { return KindNack }
func (*ExtendCommand) Kind() Kind { return KindExtend }

// Code implements wire.Coder.
func (v *NackCommand) Code(c *wire.Codec) {
	_, shared := v.Nack.(*ReturnCommand)
	if c.Bool(&shared); c.Decoding && shared {
		v.Nack = &ReturnCommand{}
	} else if c.Decoding {
		v.Nack = &LapseCommand{}
	}
	v.Nack.Code(c)
	c.Duration(&v.MinBackoff)
	c.Duration(&v.MaxBackoff)
}

// Code implements wire.Coder.
func (v *ExtendCommand) Code(c *wire.Codec) {
	wire.Uint(c, &v.ID)
	wire.Slice(c, &v.Items, codeReturned)
	c.Duration(&v.By)
}

func (v *NackCommand) applyWith(s *State, why Reason) Outcome {
	out := v.Nack.applyWith(s, why)
	sub := s.subscriptions[SubscriptionOf(v.Nack)]
	for _, at := range FailedIn(v.Nack, &out) {
		if f := sub.partitions[at.Partition].Failure(at.Offset); f != nil {
			f.notBefore = s.clock.Aged + model.Wall(Backoff(v.MinBackoff, v.MaxBackoff, f.attempts))
		}
	}
	return out
}

// Backoff returns the delay of a message that has used this many attempts.
func Backoff(minDelay, maxDelay time.Duration, attempts uint32) time.Duration {
	d := minDelay
	for ; attempts > 1 && d > 0 && d < maxDelay; attempts-- {
		d *= 2
	}
	return min(d, maxDelay)
}

// FailedIn returns the messages whose deliveries a command has ended. Some of them may be acked.
func FailedIn(c Command, out *Outcome) (failed []Place) {
	for i, err := range out.Lapses {
		if err != nil {
			continue
		}
		switch c := c.(type) {
		case *ReturnCommand:
			failed = append(failed, Place{c.Items[i].Partition, c.Items[i].Offset})
		case *LapseCommand:
			if !out.Ended[i] {
				failed = append(failed, Place{c.Lapses[i].Partition, c.Lapses[i].Offset})
			}
		}
	}
	return failed
}

func (v *ExtendCommand) apply(s *State) Outcome {
	sub := s.subscriptions[v.ID]
	if sub == nil {
		return Outcome{Err: Gone(v.ID)}
	}
	var ends model.Wall
	if v.By > 0 {
		ends = s.clock.Aged + model.Wall(v.By)
	}
	var leased ByPartition
	for _, item := range v.Items {
		if sub.InRange(item.Partition) != nil {
			continue
		}
		switch part := &sub.partitions[item.Partition]; {
		case sub.Shared():
			if held, _ := sub.Returned(&item); held.State.HasLease() {
				leased.Add(item.Partition, item.Offset)
			}
		case item.Generation < part.fence:
		case part.Extended() && item.Offset+1 < part.extension.To:
			part.extension.Ends = max(part.extension.Ends, ends) // one record serves both: late, never early
		case ends == 0:
			part.extension = Extension{}
		default:
			part.extension = Extension{part.fence, item.Offset + 1, ends}
		}
	}
	for p, messages := range leased {
		sub.partitions[p].leases.Extend(messages, ends)
	}
	return Outcome{}
}

// Extended reports whether an ordered partition's recorded extension is in force.
func (p *Partition) Extended() bool { return p.extension.Fence == p.fence && p.extension.To > p.cursor }

// hasTimers reports whether a snapshot of the subscription needs cluster version 2.
func (s *Subscription) hasTimers() bool {
	return slices.ContainsFunc(s.partitions, func(p Partition) bool {
		return p.extension != Extension{} ||
			slices.ContainsFunc(p.failed, func(f Failure) bool { return f.notBefore != 0 }) ||
			p.leases.NeedsDetached()
	})
}

// codeTimers codes the fields that follow a subscription in snapshot format 9.
func (s *Subscription) codeTimers(c *wire.Codec) {
	for p := range s.partitions {
		part := &s.partitions[p]
		wire.Uint(c, &part.extension.Fence)
		wire.Uint(c, &part.extension.To)
		wire.Int(c, &part.extension.Ends)
		for i := range part.failed {
			wire.Int(c, &part.failed[i].notBefore)
		}
		part.leases.CodeDetached(c)
	}
}
