package sqlstore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/sqldialect"
)

// In a key-ordered subscription, several workers apply a partition's messages at once, in no order of offsets. Each
// transaction therefore inserts its offsets into a second table, whose primary key refuses a repeat:
//
//	offset      0 1 2 3 4 5 6 7 8
//	cursor row          ^            all before it are done
//	applied             4   6 7      5 and 8 are not
//
// The periodic check moves the cursor row up to the broker's cursor, and deletes the offsets before it. A transaction
// reads the cursor row after its insert, so it finds a repeat in one of the two places.

// claimOffsets inserts the offsets of a batch. It fails with errAgain if any of them may have been applied.
func (s *Store) claimOffsets(ctx context.Context, t *transaction, b *batch) (progress, error) {
	partition, offsets := b.messages[0].Partition, offsetsOf(b.messages)
	err := t.exec(ctx, t.sql.insertApplied, s.cfg.Subscription, int64(partition), t.sql.dialect.List(offsets))
	if err != nil {
		return progress{}, fmt.Errorf("%w: record the offsets of partition %d: %w", errAgain, partition, err)
	}
	if err := s.refuseStaleRow(ctx, t, partition); err != nil {
		return progress{}, err
	}
	row, err := s.findRow(ctx, t, partition)
	switch {
	case err != nil:
		return progress{}, err
	case row == nil:
		return progress{}, errNotStarted
	case row.next > slices.Min(offsets):
		return progress{}, errAgain
	}
	return progress{done: len(offsets), outcome: Applied}, nil
}

// refuseStaleRow fails with a serialization failure if the cursor row has moved since the transaction's snapshot.
// Only PostgreSQL takes that before the insert. The lock is released at once, so that the row can move.
func (s *Store) refuseStaleRow(ctx context.Context, t *transaction, partition uint32) error {
	if !t.hasSnapshot {
		return nil
	}
	err := t.exec(ctx, "SAVEPOINT tapedeck")
	if err == nil {
		err = t.exec(ctx, t.sql.read+" FOR SHARE", s.cfg.Subscription, int64(partition))
	}
	if err == nil {
		err = t.exec(ctx, "ROLLBACK TO SAVEPOINT tapedeck")
	}
	if err == nil {
		err = t.exec(ctx, "RELEASE SAVEPOINT tapedeck")
	}
	if err != nil {
		return fmt.Errorf("check the row of partition %d: %w", partition, err)
	}
	return nil
}

// finishOffsets removes the offsets that the transaction has had no time for.
func (s *Store) finishOffsets(ctx context.Context, t *transaction, claimed []*client.Message, handled int) error {
	if handled == len(claimed) {
		return nil
	}
	partition, rest := claimed[0].Partition, t.sql.dialect.List(offsetsOf(claimed[handled:]))
	if err := t.exec(ctx, t.sql.removeApplied, rest, s.cfg.Subscription, int64(partition)); err != nil {
		return fmt.Errorf("remove the unused offsets of partition %d: %w", partition, err)
	}
	return nil
}

// skipApplied follows errAgain. It returns the first messages of a key-ordered batch if they are repeats, and otherwise
// ends the batch before its first repeat.
func (s *Store) skipApplied(ctx context.Context, b *batch) (progress, error) {
	if !s.isKeyOrdered {
		return progress{}, nil
	}
	partition, offsets := b.messages[0].Partition, offsetsOf(b.messages)
	var applied []int64
	var row *rowState
	err := s.transactOwn(ctx, func(t *transaction) (err error) {
		applied, err = s.readApplied(ctx, t, partition, slices.Min(offsets), slices.Max(offsets)+1)
		if err == nil {
			row, err = s.findRow(ctx, t, partition)
		}
		return err
	})
	if err != nil || row == nil {
		return progress{}, err
	}
	isRepeat := func(offset int64) bool {
		_, found := slices.BinarySearch(applied, offset)
		return found || offset < row.next
	}
	alike := 1
	for alike < len(offsets) && isRepeat(offsets[alike]) == isRepeat(offsets[0]) {
		alike++
	}
	if isRepeat(offsets[0]) {
		return progress{done: alike, outcome: Repeated, next: uint64(max(row.next, offsets[alike-1]+1))}, nil
	}
	b.messages = b.messages[:alike]
	return progress{}, nil
}

// transactOwn runs a transaction without a handler.
func (s *Store) transactOwn(ctx context.Context, work func(*transaction) error) error {
	statements, err := s.statements(ctx, s.db)
	if err != nil {
		return err
	}
	return s.transact(ctx, statements.dialect.ReadCommitted(), s.cfg.IdleTimeout, work)
}

// readApplied returns the recorded offsets in [from, to), in order.
func (s *Store) readApplied(ctx context.Context, t *transaction, partition uint32, from, to int64) ([]int64, error) {
	rows, err := t.QueryContext(ctx, t.sql.readApplied, s.cfg.Subscription, int64(partition), from, to)
	if err != nil {
		return nil, fmt.Errorf("read the offsets of partition %d: %w", partition, err)
	}
	defer func() { _ = rows.Close() }()
	var offsets []int64
	for err == nil && rows.Next() {
		var offset int64
		err = rows.Scan(&offset)
		offsets = append(offsets, offset)
	}
	if err := errors.Join(err, rows.Err()); err != nil {
		return nil, fmt.Errorf("read the offsets of partition %d: %w", partition, err)
	}
	return offsets, nil
}

// raiseRow moves the cursor row up to an offset, before which all messages are done, and deletes their offsets.
func (s *Store) raiseRow(ctx context.Context, partition uint32, to uint64) error {
	part, id := int64(partition), int64(s.cfg.SubscriptionID)
	err := s.transactOwn(ctx, func(t *transaction) error {
		return t.withoutWaiting(ctx, func() error {
			if row, err := s.findRow(ctx, t, partition); err != nil || row == nil {
				return err
			}
			return t.exec(ctx, t.sql.raise, int64(to), s.cfg.Subscription, part, id, int64(to))
		})
	})
	if err == nil {
		// This takes longer, and does not keep the row locked.
		err = s.transactOwn(ctx, func(t *transaction) error {
			return t.withoutWaiting(ctx, func() error {
				return t.exec(ctx, t.sql.pruneApplied, s.cfg.Subscription, part, int64(to))
			})
		})
	}
	if errors.Is(err, errAgain) || classify(err) == classConflict {
		return errLocked // by another worker's check
	}
	if err != nil {
		return fmt.Errorf("delete the applied offsets of partition %d: %w", partition, err)
	}
	return nil
}

// eachGap visits the ranges between a row and its cursor that are not applied. In ordered mode, there is only one.
func (w *worker) eachGap(ctx context.Context, m missing, visit func(missing) error) error {
	if !w.s.isKeyOrdered {
		return visit(m)
	}
	for from, end := m.from, m.cursor.Offset; from < end; from += maxCompared {
		gaps, err := w.s.findGaps(ctx, m.cursor.Partition, from, min(end, from+maxCompared))
		if err != nil {
			return err
		}
		for _, gap := range gaps {
			if err := visit(gap); err != nil {
				return err
			}
		}
	}
	return nil
}

// maxCompared bounds the offsets that findGaps holds in memory.
const maxCompared = 100_000

// findGaps returns the ranges within [from, to) whose offsets are not recorded.
func (s *Store) findGaps(ctx context.Context, partition uint32, from, to uint64) (gaps []missing, _ error) {
	err := s.transactOwn(ctx, func(t *transaction) error {
		var count uint64
		row := t.QueryRowContext(ctx, t.sql.countApplied, s.cfg.Subscription, int64(partition), int64(from), int64(to))
		if err := row.Scan(&count); err != nil || count == to-from {
			return err
		}
		applied, err := s.readApplied(ctx, t, partition, int64(from), int64(to))
		next := from
		for _, offset := range append(applied, int64(to)) {
			if uint64(offset) > next {
				end := &client.Message{Topic: s.topic, Partition: partition, Offset: uint64(offset)}
				gaps = append(gaps, missing{from: next, cursor: end})
			}
			next = uint64(offset) + 1
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("compare partition %d with the broker's cursor: %w", partition, err)
	}
	return gaps, nil
}

// adoptMode prepares a Store for its subscription's mode.
func (s *Store) adoptMode(ctx context.Context, sub *tapedeckv1.GetSubscriptionResponse) error {
	if sub.GetMode() != tapedeckv1.Mode_MODE_SHARED || s.isKeyOrdered {
		return nil
	}
	if !sub.GetKeyOrdered() {
		return fmt.Errorf("subscription %s is shared and keeps no order; sqlstore requires ordered mode or key ordering",
			s.cfg.Subscription)
	}
	statements, err := s.statements(ctx, s.db)
	if err != nil {
		return err
	}
	if statements.dialect == sqldialect.Other {
		return errors.New("a key-ordered subscription requires PostgreSQL, MySQL, MariaDB or SQLite")
	}
	s.isKeyOrdered = true
	return sqldialect.CreateTable(ctx, s.db, s.cfg.appliedTable(), statements.createApplied)
}

func offsetsOf(messages []*client.Message) []int64 {
	offsets := make([]int64, len(messages))
	for i, m := range messages {
		offsets[i] = int64(m.Offset)
	}
	return offsets
}
