package sqlstore

import (
	"context"
	"errors"
	"fmt"
	"strings"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

// The broker passes a message that it has given up, as a dead letter or by an operator's discard. The rows must pass
// it too. But a restore of the database leaves the same kind of gap, and the broker only counts what it has given up.
//
// The marker partGivenUp has that count from the last time when the rows were at the end of every partition. So:
//
//	given up since   messages in the gaps   they are
//	none             any                    missing, and are applied
//	n                at most n              taken for given up, and are passed
//	n                more than n            some of each; Run ends with errBehind

// errBehind means that the gaps have more messages than the broker has given up.
var errBehind = errors.New("the database lacks messages that the broker has passed")

// givenUp returns the broker's count. It includes a dead letter that is still being stored.
func givenUp(sub *tapedeckv1.GetSubscriptionResponse) uint64 {
	return sub.GetDeadLetters() + sub.GetDiscardedBySkip()
}

// checkGivenUp fails with errBehind unless the broker may have given up all messages between the rows and the cursors.
func (w *worker) checkGivenUp(ctx context.Context, c *comparison) error {
	left := c.givenUpSince
	for _, behind := range c.behind {
		count, err := w.countUnapplied(ctx, behind, left+1)
		if err != nil {
			return err
		}
		if count > left {
			return w.behindError(c)
		}
		left -= count
	}
	return nil
}

// countUnapplied counts up to a limit the messages of a partition that the database lacks.
func (w *worker) countUnapplied(ctx context.Context, m missing, limit uint64) (count uint64, _ error) {
	err := w.eachGap(ctx, m, func(gap missing) error {
		inGap, err := w.countStored(ctx, gap, limit-count)
		count += inGap
		return err
	})
	if err != nil || count == 0 {
		return 0, err
	}
	// Another worker may have moved the row meanwhile, and deleted the applied offsets before it.
	row, err := w.s.readRow(ctx, w.s.db, int64(m.cursor.Partition))
	if row != nil && uint64(row.next) != m.from {
		return 0, nil
	}
	return count, err
}

// countStored counts up to a limit the subscription's messages in a gap.
func (w *worker) countStored(ctx context.Context, gap missing, limit uint64) (count uint64, _ error) {
	_, name, _ := strings.Cut(w.s.cfg.Subscription, "/")
	for at, end := gap.from, gap.cursor.Offset; at < end && count < limit; {
		r, err := w.c.Fetch(ctx, client.FetchRequest{Topic: w.s.topic, Partition: gap.cursor.Partition, Offset: at,
			MaxMessages: uint32(min(end-at, limit-count, fillAtOnce)), Wait: fillWait, Subscription: name})
		if refused, ok := errors.AsType[*client.Error](err); ok && refused.Reason == client.ReasonOffsetTooOld {
			at = max(refused.Start, at+1)
			continue
		}
		if err != nil {
			return count, fmt.Errorf("fetch partition %d from offset %d: %w", gap.cursor.Partition, at, err)
		}
		for _, m := range r.Messages {
			if m.Offset < end {
				count++
			}
		}
		at = max(r.Next, at+1)
	}
	return count, nil
}

func (w *worker) behindError(c *comparison) error {
	var offsets []string
	for _, m := range c.behind {
		offsets = append(offsets, fmt.Sprintf("%d:%d", m.cursor.Partition, m.from))
	}
	return fmt.Errorf("%[1]s: %[2]w, as after a restore or a seek, and some were dead-lettered or discarded; "+
		"stop the workers, and either run `tapedeck subscription seek %[1]s %[3]s` to get them all again, "+
		"or call Forget to leave them out", w.s.cfg.Subscription, errBehind, strings.Join(offsets, ","))
}

// recordGivenUp follows a catch-up that has moved all rows to the cursors.
func (w *worker) recordGivenUp(ctx context.Context, c *comparison) error {
	if c.givenUpSince == 0 || c.hasLag { // a message that is counted may then lie beyond a cursor
		return nil
	}
	s, count := w.s, int64(givenUp(c.sub))
	return s.transactOwn(ctx, func(t *transaction) error {
		return t.exec(ctx, t.sql.raise, count, s.cfg.Subscription, int64(partGivenUp), int64(s.cfg.SubscriptionID), count)
	})
}
