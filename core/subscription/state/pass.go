package state

import (
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// PassCommand takes what a filter does not want as acked: nobody will be given
// it, so nobody will ack it. It carries the skips of the same delivery.
type PassCommand struct {
	Skip   SkipCommand
	Passes []Pass
	Limit  uint32 // ranges ahead of a partition's cursor at most
}

// Pass is a range that was read under a fence; under another one a seek may have
// come between, after which it is read again.
type Pass struct {
	Partition model.Partition
	Fence     model.Generation
	Interval
}

func (*PassCommand) Kind() Kind { return KindPass }

// Code implements wire.Coder.
func (v *PassCommand) Code(c *wire.Codec) {
	v.Skip.Code(c)
	wire.Slice(c, &v.Passes, codePass)
	wire.Uint(c, &v.Limit)
}

func codePass(c *wire.Codec, p *Pass) {
	wire.Uint(c, &p.Partition)
	wire.Uint(c, &p.Fence)
	wire.Uint(c, &p.From)
	wire.Uint(c, &p.To)
}

func (v *PassCommand) apply(s *State) Outcome {
	out := v.Skip.apply(s)
	if sub := s.subscriptions[v.Skip.ID]; sub != nil {
		sub.pass(v.Passes, int(v.Limit))
	}
	return out
}

// pass takes ranges as acked that were read under the fences there are. Beyond the limit of ranges, one stays open: it
// will be read, and left out, again.
func (s *Subscription) pass(passes []Pass, limit int) {
	var settled *Partition
	for _, p := range passes {
		if int(p.Partition) >= len(s.partitions) || s.partitions[p.Partition].fence != p.Fence {
			continue
		}
		part := &s.partitions[p.Partition]
		x := Interval{max(p.From, part.cursor), p.To}
		if x.From != part.cursor && len(part.acked) >= limit {
			continue
		}
		part.acked.Add(x)
		// Settling visits every tracked message, and a filter can leave thousands of ranges between them.
		if part != settled || part.hasStateIn(x) {
			part.settle()
			settled = part
		}
	}
}

// hasStateIn reports whether the ack of a range can change more than the acked ranges.
func (p *Partition) hasStateIn(x Interval) bool {
	tracked, failed := p.leases.Next(x.From), p.FailedAt(x.From)
	hasTracked := !tracked.IsEmpty() && tracked.From < x.To
	hasFailed := failed < len(p.failed) && p.failed[failed].offset < x.To
	hasMove := p.letters.move.takesAnyOf(x.From, x.To)
	return x.From == p.cursor || hasTracked || hasFailed || hasMove
}
