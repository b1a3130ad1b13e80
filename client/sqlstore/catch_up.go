package sqlstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/clientinfo"
)

// A delivery shows that its own partition's row is behind the broker. An idle partition has no delivery, so a worker
// also compares all rows with the cursors.

// checkInterval is how often it does so while it runs, because a database can fail over to an older copy.
const checkInterval = 10 * time.Second

// errBlocked means that the handler has failed on a fetched message. The broker can no longer retry it or make it a
// dead letter, so its partition waits for the operator.
var errBlocked = errors.New("blocked by a message that the broker has passed and the database lacks")

// missing is the messages of a partition from an offset up to the broker's cursor.
type missing struct {
	from   uint64
	cursor *client.Message // it has the row's generation, and so fences no member
	hasLag bool
}

// comparison is of the rows with the broker's cursors.
type comparison struct {
	sub              *tapedeckv1.GetSubscriptionResponse
	behind           []missing
	hasGivenUpMarker bool // see given_up.go
}

// catchUp moves the rows to the broker's cursors, and applies the messages that the database lacks.
func (w *worker) catchUp(ctx context.Context) error {
	c, err := w.compare(ctx)
	if errors.Is(err, errNotStarted) {
		return err
	}
	if err != nil {
		return nil //nolint:nilerr // an idle worker outlasts an outage of the broker or the database
	}
	if w.s.isKeyOrdered {
		for _, p := range c.sub.GetPartitions() {
			_ = w.s.recordGivenUp(ctx, p) // the next check tries again
		}
	}
	isComplete := true
	unfilled := map[uint32]bool{}
	for _, m := range c.behind {
		if m.hasLag && !w.s.isKeyOrdered { // the next delivery finds the gap
			isComplete = false
			continue
		}
		isFilled, err := w.catchUpPartition(ctx, m, w.leftOutOf(ctx, c, m.cursor.Partition, m.from))
		// After a fence or at a lock, another worker is filling the gap.
		if err != nil && !errors.Is(err, ErrFenced) && !errors.Is(err, errLocked) && !errors.Is(err, errBlocked) {
			return err
		}
		unfilled[m.cursor.Partition] = !isFilled
		isComplete = isComplete && err == nil
	}
	w.unfilled.Store(&unfilled)
	if isComplete {
		_ = w.insertGivenUpMarker(ctx, c) // the next check tries again
	}
	return nil
}

// catchUpPartition applies a partition's missing messages, and then moves its row to the broker's cursor.
func (w *worker) catchUpPartition(ctx context.Context, m missing, left leftOut) (isFilled bool, err error) {
	end := m.from
	if left.next(m.from) < m.cursor.Offset {
		err = w.eachGap(ctx, m, func(gap missing) (err error) {
			end, err = w.fill(ctx, w.gate.exclusive, gap.cursor, gap.from, left)
			return err
		})
	}
	if err != nil {
		return false, err
	}
	if end < m.cursor.Offset || w.s.isKeyOrdered {
		err = w.pass(ctx, m.cursor, end, m.cursor.Offset)
	}
	return true, err
}

// compare reads the rows after the cursors. An ack follows its commit, so a row is then normally not behind.
func (w *worker) compare(ctx context.Context) (*comparison, error) {
	sub, err := w.look(ctx)
	if err != nil {
		return nil, err
	}
	if err := w.start(ctx, sub); err != nil {
		return nil, err
	}
	rows, err := w.s.readRows(ctx)
	if err != nil {
		return nil, err
	}
	c := &comparison{sub: sub}
	_, c.hasGivenUpMarker = rows[partGivenUp]
	if w.hasFilter.Load() && !w.s.isKeyOrdered {
		return c, nil
	}
	for _, p := range sub.GetPartitions() {
		row := rows[int64(p.GetPartition())]
		if uint64(row.next) < p.GetCursor() {
			cursor := &client.Message{
				Topic:      w.s.topic,
				Partition:  p.GetPartition(),
				Offset:     p.GetCursor(),
				Generation: uint64(max(row.generation, 1)),
			}
			c.behind = append(c.behind, missing{from: uint64(row.next), cursor: cursor, hasLag: p.GetLag() > 0})
		}
	}
	return c, nil
}

// watch catches up until that fails or ctx ends. It runs beside the subscriber, whose end cancels it.
func (w *worker) watch(ctx context.Context) error {
	for {
		if err := w.catchUp(ctx); err != nil {
			return err
		}
		if !clientinfo.Sleep(ctx, checkInterval) {
			return nil
		}
	}
}

// reportBlocked tells the operator how to move the row from its offset past a fetched message that has failed.
func (w *worker) reportBlocked(ctx context.Context, m *client.Message, from uint64, cause error) error {
	s := w.s
	if s.isKeyOrdered {
		_ = s.raiseRow(ctx, m.Partition, from) // for the statement below; if this fails, the next report does it
	}
	row, err := s.readRow(ctx, s.db, int64(m.Partition))
	if err == nil && row == nil {
		// A later partition's row was rolled back with its first message, and the statement below needs it.
		// If this fails, another member has inserted it, or the next report does.
		_ = s.insertUnused(ctx, s.db, int64(m.Partition), from)
	}
	statement := fmt.Sprintf("UPDATE %s SET next_offset = %d WHERE subscription = '%s' AND part = %d AND next_offset = %d",
		s.cfg.Table, m.Offset+1, strings.ReplaceAll(s.cfg.Subscription, "'", "''"), m.Partition, from)
	err = fmt.Errorf("partition %d of %s is %w: offset %d: %w; fix the cause, or to leave the message out, "+
		"run: %s", m.Partition, s.cfg.Subscription, errBlocked, m.Offset, cause, statement)
	if s.cfg.Blocked != nil {
		s.cfg.Blocked(err)
	} else {
		slog.ErrorContext(ctx, "sqlstore: a partition is blocked", "error", err)
	}
	return err
}
