package sqlstore

import (
	"context"
	"log/slog"
	"math"
	"sort"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

// The broker passes a message that it has given up, as a dead letter or by an operator's discard. The rows must pass
// it too. A restore of the database leaves the same kind of gap, so the broker's list of offsets decides.
//
// That list begins with cluster version 8. The marker partGivenUp says that the rows have passed all earlier ones.

// leftOut is the offsets of a partition that the broker has passed on purpose.
type leftOut struct {
	below  uint64 // all lower offsets
	ranges []*tapedeckv1.GivenUpMessages_Range
}

// next returns the first offset from o on that is not left out.
func (l leftOut) next(o uint64) uint64 {
	o = max(o, l.below)
	i := sort.Search(len(l.ranges), func(i int) bool { return l.ranges[i].GetTo() > o })
	if i < len(l.ranges) && l.ranges[i].GetFrom() <= o {
		return l.ranges[i].GetTo()
	}
	return o
}

// leftOutOf returns what to leave out of a partition whose row is at an offset.
func (w *worker) leftOutOf(ctx context.Context, c *comparison, partition uint32, row uint64) leftOut {
	var list *tapedeckv1.GivenUpMessages
	if partitions := c.sub.GetPartitions(); int(partition) < len(partitions) {
		list = partitions[partition].GetGivenUp()
	}
	mayHaveGivenUp := c.sub.GetDeadLetterTopic() != "" || c.sub.GetDeadLetters()+c.sub.GetDiscardedBySkip() > 0
	isListed := list != nil && c.hasGivenUpMarker
	if c.sub.GetFilter() != "" || (mayHaveGivenUp && !isListed) {
		return leftOut{below: math.MaxUint64}
	}
	if row < list.GetCompleteFrom() {
		slog.ErrorContext(ctx, "sqlstore: the broker no longer knows which of these messages became dead letters; "+
			"those that the database lacks are not applied",
			"subscription", w.s.cfg.Subscription, "partition", partition, "first", row, "last", list.GetCompleteFrom()-1)
	}
	return leftOut{below: list.GetCompleteFrom(), ranges: list.GetRanges()}
}

// insertGivenUpMarker follows a catch-up that has moved all rows to the cursors.
func (w *worker) insertGivenUpMarker(ctx context.Context, c *comparison) error {
	partitions := c.sub.GetPartitions()
	isListed := len(partitions) > 0 && partitions[0].GetGivenUp() != nil
	if c.hasGivenUpMarker || !isListed {
		return nil
	}
	return w.s.insertUnused(ctx, w.s.db, partGivenUp, 0)
}

// recordGivenUp marks a key-ordered partition's given-up messages beyond its cursor as done. Otherwise a seek would
// have one applied, and its redrive too.
func (s *Store) recordGivenUp(ctx context.Context, p *tapedeckv1.SubscriptionPartition) error {
	var offsets []int64
	for _, r := range p.GetGivenUp().GetRanges() {
		for o := max(r.GetFrom(), p.GetCursor()); o < r.GetTo() && len(offsets) < maxCompared; o++ {
			offsets = append(offsets, int64(o))
		}
	}
	if len(offsets) == 0 {
		return nil
	}
	name, part := s.cfg.Subscription, int64(p.GetPartition())
	return s.transactOwn(ctx, func(t *transaction) error {
		return t.withoutWaiting(ctx, func() error {
			return t.exec(ctx, t.sql.insertIfAbsent, name, part, t.sql.dialect.List(offsets), name, part)
		})
	})
}
