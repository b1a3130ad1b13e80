package sqlstore

import (
	"context"
	"errors"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

// A delivery shows that its own partition's row is behind the broker. An idle partition has no delivery, so a worker
// also compares all rows with the cursors.

// checkInterval is how often it does so while it runs, because a database can fail over to an older copy.
const checkInterval = 10 * time.Second

// errBehind ends a membership, so that catchUp does not call the handler beside the subscriber.
var errBehind = errors.New("the database lacks messages that were acked")

// missing is the messages of a partition from an offset up to the broker's cursor.
type missing struct {
	from   uint64
	cursor *client.Message // it has the row's generation, and so fences no member
}

// catchUp applies the messages that the broker has passed and the database lacks.
func (w *worker) catchUp(ctx context.Context) error {
	sub, err := w.look(ctx)
	if err != nil {
		return err
	}
	if err := retryRace(ctx, func() error { return w.s.start(ctx, sub) }); err != nil {
		return err
	}
	all, err := w.findMissing(ctx, sub)
	if err != nil {
		return err
	}
	for _, m := range all {
		end, err := w.fill(ctx, m.cursor, m.from)
		if err == nil && end < m.cursor.Offset {
			err = w.pass(ctx, m.cursor, end, m.cursor.Offset)
		}
		// After a fence, the partition's owner is filling the gap.
		if err != nil && !errors.Is(err, ErrFenced) {
			return err
		}
	}
	return nil
}

// findMissing reads the rows after the cursors. An ack follows its commit, so a row is then normally not behind.
func (w *worker) findMissing(ctx context.Context, sub *tapedeckv1.GetSubscriptionResponse) ([]missing, error) {
	if w.follows.Load() {
		return nil, nil
	}
	rows, err := w.s.readRows(ctx)
	if err != nil {
		return nil, err
	}
	_, hasStarted := rows[partStarted]
	var all []missing
	for _, p := range sub.GetPartitions() {
		row, exists := rows[int64(p.GetPartition())]
		if (exists || hasStarted) && uint64(row.next) < p.GetCursor() {
			cursor := &client.Message{
				Topic:      w.s.topic,
				Partition:  p.GetPartition(),
				Offset:     p.GetCursor(),
				Generation: uint64(max(row.generation, 1)),
			}
			all = append(all, missing{from: uint64(row.next), cursor: cursor})
		}
	}
	return all, nil
}

// watch returns errBehind once messages are missing, or nil when ctx ends.
func (w *worker) watch(ctx context.Context) error {
	ticker := time.NewTicker(checkInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return nil
		}
		// An idle worker outlasts an outage of the broker or the database, so errors wait for the next check.
		sub, err := w.look(ctx)
		if err != nil {
			continue
		}
		if all, err := w.findMissing(ctx, sub); err == nil && len(all) > 0 {
			return errBehind
		}
	}
}
