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
	sub          *tapedeckv1.GetSubscriptionResponse
	behind       []missing
	hasLag       bool   // or a partition is unavailable
	givenUpSince uint64 // see given_up.go
}

// passesGaps reports whether the broker has left out the messages in the gaps on purpose.
func (c *comparison) passesGaps() bool { return c.sub.GetFilter() != "" || c.givenUpSince > 0 }

// catchUp moves the rows to the broker's cursors, and applies the messages that the database lacks.
func (w *worker) catchUp(ctx context.Context) error {
	c, err := w.compare(ctx)
	if errors.Is(err, errNotStarted) || errors.Is(err, errBehind) {
		return err
	}
	if err != nil {
		return nil //nolint:nilerr // an idle worker outlasts an outage of the broker or the database
	}
	isComplete := true
	for _, m := range c.behind {
		if m.hasLag && !w.s.isKeyOrdered { // the next delivery finds the gap
			continue
		}
		err := w.catchUpPartition(ctx, m, c.passesGaps())
		// After a fence or at a lock, another worker is filling the gap.
		if err != nil && !errors.Is(err, ErrFenced) && !errors.Is(err, errLocked) && !errors.Is(err, errBlocked) {
			return err
		}
		isComplete = isComplete && err == nil
	}
	if isComplete {
		_ = w.recordGivenUp(ctx, c) // the next check tries again
	}
	return nil
}

func (w *worker) catchUpPartition(ctx context.Context, m missing, passesGaps bool) (err error) {
	if w.s.isKeyOrdered {
		return w.catchUpKeyOrdered(ctx, m, passesGaps)
	}
	end := m.from
	if !passesGaps {
		end, err = w.fill(ctx, w.gate.exclusive, m.cursor, m.from)
	}
	if err == nil && end < m.cursor.Offset {
		err = w.pass(ctx, m.cursor, end, m.cursor.Offset)
	}
	return err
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
	c := &comparison{sub: sub, hasLag: sub.GetBacklog() == nil}
	if w.hasFilter.Load() && !w.s.isKeyOrdered {
		return c, nil
	}
	rows, err := w.s.readRows(ctx)
	if err != nil {
		return nil, err
	}
	for _, p := range sub.GetPartitions() {
		row := rows[int64(p.GetPartition())]
		c.hasLag = c.hasLag || p.GetLag() > 0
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
	c.givenUpSince = givenUp(sub) - min(givenUp(sub), uint64(rows[partGivenUp].next))
	if c.givenUpSince == 0 || w.hasFilter.Load() {
		return c, nil
	}
	return c, w.checkGivenUp(ctx, c)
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
