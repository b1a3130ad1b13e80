package contract

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// rangeLimitMessages is enough for acks in random order to need many times the ranges that are allowed.
const rangeLimitMessages = 48

// acksAtTheRangeLimit acks in random order.
func (c *cluster) acksAtTheRangeLimit() {
	limit := 1 + c.rand.IntN(3)
	c.start(1, func(n *node.Config) { n.Core.Limits.MaxAhead = limit })
	messages := make([]batch.Message, rangeLimitMessages)
	for i := range messages {
		messages[i].Key = random.Pick(c.rand, nil, []byte("a"), []byte("b"), []byte("c"))
	}
	c.must(publishTo(0, messages...))
	c.repeatAcks(settings{Mode: c.anyMode()}, messages, limit)
	c.repeatAcks(settings{Mode: model.ModeShared, KeyOrdered: true}, messages, limit)
}

// repeatAcks repeats fixed batches of acks, and compares the cursor after each with a set of acked offsets.
func (c *cluster) repeatAcks(s settings, messages []batch.Message, limit int) {
	s.SessionTimeout = time.Minute
	c.subscribeExactly("s", s)
	keys := make([]string, len(messages))
	if s.KeyOrdered {
		for i := range messages {
			keys[i] = string(messages[i].Key)
		}
	}
	m := c.member(sub)
	c.equal("deliveries", len(m.pullAll()), rangeLimitMessages)
	batches := make([]positions, 3)
	for i, offset := range c.rand.Perm(rangeLimitMessages) {
		batches[i%len(batches)] = append(batches[i%len(batches)], span(offset, offset+1)...)
	}
	acked := make(ackedSet, rangeLimitMessages)
	for len(batches) > 0 {
		before := acked.cursor()
		batches = slices.DeleteFunc(batches, func(offsets positions) bool {
			complete := acked.ack(offsets, keys, limit)
			q := &call.Ack{Subscription: sub, Member: "m", Generation: m.last.Generation, Offsets: offsets}
			if complete {
				c.must(q)
			} else {
				c.refused(model.ReasonThrottled, q)
			}
			c.equal("cursor", c.subscription().Partitions[0].Cursor, acked.cursor())
			return complete
		})
		c.require(acked.cursor() > before, "repeated acks leave the cursor at %d", before)
	}
	c.admin(&call.DeleteSubscription{Subscription: sub})
}

// ackedSet specifies acks at the limit. It says of each offset whether it is acked.
type ackedSet []bool

func (s ackedSet) cursor() int {
	if i := slices.Index(s, false); i >= 0 {
		return i
	}
	return len(s)
}

// ranges counts the runs of acked offsets ahead of the cursor.
func (s ackedSet) ranges() (n int) {
	for i := 1; i < len(s); i++ {
		if s[i] && !s[i-1] {
			n++
		}
	}
	return n
}

// add acks the offsets, unless that leaves too many ranges.
func (s ackedSet) add(offsets positions, limit int) bool {
	next := slices.Clone(s)
	for _, o := range offsets {
		next[o.Offset] = true
	}
	if next.ranges() > limit {
		return false
	}
	copy(s, next)
	return true
}

// ack reports whether all offsets are acked. If they do not fit together, it takes
// each run of consecutive offsets that fits, in ascending order. keys has the ordering key of each offset, or "".
func (s ackedSet) ack(offsets positions, keys []string, limit int) (complete bool) {
	if s.add(offsets, limit) {
		return true
	}
	var run positions
	refusedKeys := map[string]bool{}
	for offset := range len(s) + 1 {
		if at := span(offset, offset+1); slices.Contains(offsets, at[0]) {
			run = append(run, at...)
			continue
		}
		s.ackRun(run, keys, refusedKeys, limit)
		run = nil
	}
	return false
}

// ackRun acks consecutive offsets if they fit, but only up to the first whose key had an earlier message refused.
// That message may be delivered again, and the later ones of its key must be able to follow it.
func (s ackedSet) ackRun(run positions, keys []string, refusedKeys map[string]bool, limit int) {
	end := slices.IndexFunc(run, func(o call.PartitionOffset) bool { return !s[o.Offset] && refusedKeys[keys[o.Offset]] })
	if end < 0 {
		end = len(run)
	}
	s.add(run[:end], limit)
	for _, o := range run {
		if key := keys[o.Offset]; key != "" && !s[o.Offset] {
			refusedKeys[key] = true
		}
	}
}
