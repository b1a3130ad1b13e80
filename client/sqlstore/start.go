package sqlstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"strconv"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/internal/clientinfo"
	"github.com/tapedeck/tapedeck/internal/sqldialect"
)

// A partition without a row begins at the broker's cursor. After a restore that would lose messages, so the first Run
// records all cursors. A row that has applied nothing has generation 0, and so have these markers at first.
const (
	// partStarted says that all partitions had rows. One without a row was added later, and begins at offset 0.
	// The marker's offset counts the messages that were passed by then.
	partStarted = -1
	// partForgotten says that the user has chosen to begin at the broker's cursors.
	partForgotten = -2
	// partCluster has the cluster's ID as its offset. Another cluster gives its subscriptions the same IDs.
	partCluster = -3
	// partGivenUp says that the broker lists all messages that it has given up beyond the rows; see given_up.go.
	partGivenUp = -4
)

// errNotStarted means that the start marker has gone while Run was running.
var errNotStarted = errors.New("the cursor table has lost the subscription's rows")

// racePause is the first pause after a statement that may have lost to another process. It doubles.
const racePause = 20 * time.Millisecond

// retryRace repeats a step that processes take together when they start. Drivers have no common error for a conflict.
func retryRace(ctx context.Context, step func() error) error {
	for try := 1; ; try++ {
		err := step()
		if err == nil || try == tries || errors.Is(err, ErrReplaced) {
			return err
		}
		if !clientinfo.Sleep(ctx, racePause<<(try-1)) {
			return err
		}
	}
}

// start makes sure that the table has the start marker.
func (w *worker) start(ctx context.Context, sub *tapedeckv1.GetSubscriptionResponse) error {
	return retryRace(ctx, func() error { return w.tryStart(ctx, sub) })
}

// tryStart records the cursors of the partitions without a row, unless an earlier Run has.
func (w *worker) tryStart(ctx context.Context, sub *tapedeckv1.GetSubscriptionResponse) error {
	s := w.s
	rows, err := s.readRows(ctx)
	if err != nil {
		return err
	}
	_, wasForgotten := rows[partForgotten]
	for part, row := range rows {
		if row.id == int64(s.cfg.SubscriptionID) {
			continue
		}
		if err := s.checkUnused(ctx, part, row); err != nil {
			return err
		}
		delete(rows, part) // of a deleted subscription, which has applied nothing there
	}
	if marker, hasStarted := rows[partStarted]; hasStarted {
		w.marker.Store(&marker)
		return w.checkCluster(ctx, rows)
	}
	if lost := w.marker.Load(); lost != nil && !wasForgotten {
		return w.restoreMarker(ctx, lost)
	}
	var added []*tapedeckv1.SubscriptionPartition
	var passed uint64
	for _, p := range sub.GetPartitions() {
		row, exists := rows[int64(p.GetPartition())]
		if exists {
			passed += uint64(row.next)
			continue
		}
		added = append(added, p)
		passed += max(p.GetCursor(), p.GetLogStart()) - p.GetLogStart()
	}
	if err := s.insertCursors(ctx, added, passed); err != nil {
		return err
	}
	w.marker.Store(&rowState{next: int64(passed)})
	// These were either meant to be left out, or the database is from a backup without the rows.
	for _, p := range added {
		if p.GetCursor() > p.GetLogStart() && !wasForgotten && sub.GetEarliest() != nil {
			s.reportSkipped(ctx, p.GetPartition(), p.GetLogStart(), p.GetCursor())
		}
	}
	return w.checkCluster(ctx, nil)
}

// checkUnused fails with ErrReplaced if a deleted subscription has applied messages of a row's partition.
func (s *Store) checkUnused(ctx context.Context, part int64, row rowState) error {
	var applied uint64
	if s.isKeyOrdered { // its row moves only with the next check
		statements, err := s.statements(ctx, s.db)
		if err != nil {
			return err
		}
		count := s.db.QueryRowContext(ctx, statements.countApplied, s.cfg.Subscription, part, 0, int64(math.MaxInt64))
		if err := count.Scan(&applied); err != nil {
			return fmt.Errorf("count the applied offsets of partition %d: %w", part, err)
		}
	}
	if row.generation != 0 || applied > 0 {
		return fmt.Errorf("subscription %s: %w", s.cfg.Subscription, ErrReplaced)
	}
	return nil
}

// checkCluster compares the marker partCluster. It adds the marker if rows lacks it, as in a table of release 0.7.0.
func (w *worker) checkCluster(ctx context.Context, rows map[int64]rowState) error {
	cluster, err := strconv.ParseUint(w.c.ClusterID(), 16, 64)
	if err != nil {
		return fmt.Errorf("read the ID of the cluster: %w", err)
	}
	row, exists := rows[partCluster]
	if !exists {
		return w.s.insertUnused(ctx, w.s.db, partCluster, cluster)
	}
	if uint64(row.next) != cluster {
		return fmt.Errorf("subscription %s was in cluster %016x: %w", w.s.cfg.Subscription, uint64(row.next), ErrReplaced)
	}
	return nil
}

func (s *Store) reportSkipped(ctx context.Context, partition uint32, from, to uint64) {
	if s.cfg.Skipped != nil {
		s.cfg.Skipped(partition, from, to)
		return
	}
	slog.ErrorContext(ctx, "sqlstore: messages were deleted or acknowledged before they were applied",
		"subscription", s.cfg.Subscription, "partition", partition, "first", from, "last", to-1)
}

// restoreMarker follows the restore of a backup from before the first Run. If that Run began with the oldest messages,
// the marker alone has them all applied again. Otherwise the offsets at which it began are lost.
func (w *worker) restoreMarker(ctx context.Context, lost *rowState) error {
	if lost.next > 0 || w.hasFilter.Load() {
		return fmt.Errorf("%s: %w, as after a restore; stop the members, call Forget, "+
			"seek to the first messages that the database lacks, and start them again", w.s.cfg.Subscription, errNotStarted)
	}
	return w.s.insertCursors(ctx, nil, 0)
}

func (s *Store) insertCursors(ctx context.Context, partitions []*tapedeckv1.SubscriptionPartition, passed uint64,
) error {
	return s.transactOwn(ctx, func(t *transaction) error {
		err := t.exec(ctx, t.sql.removeUnused, s.cfg.Subscription, int64(s.cfg.SubscriptionID), int64(partForgotten))
		if err != nil {
			return fmt.Errorf("remove the unused rows of %s: %w", s.cfg.Subscription, err)
		}
		if err := s.insertUnused(ctx, t, partStarted, passed); err != nil {
			return err
		}
		if err := s.insertUnused(ctx, t, partGivenUp, 0); err != nil {
			return err
		}
		if s.isKeyOrdered {
			// These are from before Forget.
			if err := t.exec(ctx, t.sql.forgetApplied, s.cfg.Subscription); err != nil {
				return fmt.Errorf("remove the applied offsets of %s: %w", s.cfg.Subscription, err)
			}
		}
		for _, p := range partitions {
			if err := s.insertUnused(ctx, t, int64(p.GetPartition()), max(p.GetCursor(), p.GetLogStart())); err != nil {
				return err
			}
		}
		return nil
	})
}

func (s *Store) insertUnused(ctx context.Context, q sqldialect.Querier, part int64, next uint64) error {
	statements, err := s.statements(ctx, q)
	if err != nil {
		return err
	}
	id := int64(s.cfg.SubscriptionID)
	if _, err := q.ExecContext(ctx, statements.insert, s.cfg.Subscription, part, id, int64(next), int64(0)); err != nil {
		return fmt.Errorf("insert the cursor row of partition %d: %w", part, err)
	}
	return nil
}

// addLaterPartition inserts the row of a partition that was added after the first Run. It returns nil before that Run.
func (s *Store) addLaterPartition(ctx context.Context, tx *transaction, partition uint32) (*rowState, error) {
	started, err := s.readRow(ctx, tx, partStarted)
	if err != nil || started == nil || started.id != int64(s.cfg.SubscriptionID) {
		return nil, err
	}
	if err := s.insertUnused(ctx, tx, int64(partition), 0); err != nil {
		return nil, fmt.Errorf("%w: %w", errAgain, err) // another member may have inserted it
	}
	return &rowState{id: started.id}, nil
}

// readRows returns the subscription's rows by partition, with the markers.
func (s *Store) readRows(ctx context.Context) (map[int64]rowState, error) {
	statements, err := s.statements(ctx, s.db)
	if err != nil {
		return nil, err
	}
	result, err := s.db.QueryContext(ctx, statements.readAll, s.cfg.Subscription)
	if err != nil {
		return nil, fmt.Errorf("read the rows of %s: %w", s.cfg.Subscription, err)
	}
	defer func() { _ = result.Close() }()
	rows := map[int64]rowState{}
	for err == nil && result.Next() {
		var part int64
		var row rowState
		err = result.Scan(&part, &row.id, &row.next, &row.generation)
		rows[part] = row
	}
	if err := errors.Join(err, result.Err()); err != nil {
		return nil, fmt.Errorf("read the rows of %s: %w", s.cfg.Subscription, err)
	}
	return rows, nil
}
