package schedule

import (
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file handles objects of the staging log that the store has lost, and corrupt ranges without a copy. Reads skip
// them, so that other messages are still released. A gap can hold copies, and its own messages can have copies
// elsewhere, so its offsets do not tell which messages are lost. A search pass therefore reads the whole log,
// and the pending messages that it does not find are the lost ones.

// gapRetryEvery is the time between two reads that test whether a lost object is back.
const gapRetryEvery = 10 * time.Second

// gap is a range of the log that cannot be read.
type gap struct {
	from, to model.Offset
	cause    string
}

// losses is a Releaser's knowledge of lost objects.
type losses struct {
	gaps []gap // the next one to retry is first
	// searchDue is set if the gaps have changed since the last search began.
	searchDue bool
	searchAt  model.Mono
	retryAt   model.Mono

	lost    []model.Offset // the IDs that the last search did not find, ascending
	lostIDs idRange
}

// addGap records that a read from an offset has failed for a lost object.
func (r *Releaser) addGap(from model.Offset, err *model.Error) {
	known := slices.ContainsFunc(r.gaps, func(g gap) bool { return g.from <= from && from < g.to })
	if !known {
		r.gaps = append(r.gaps, gap{from: from, to: err.End, cause: err.Message})
		r.gapsChanged()
	}
}

// removeGaps records that the records [from, to) have been read.
func (r *Releaser) removeGaps(from, to model.Offset) {
	before := len(r.gaps)
	r.gaps = slices.DeleteFunc(r.gaps, func(g gap) bool { return g.from < to && from < g.to })
	if len(r.gaps) < before {
		r.gapsChanged()
	}
}

func (r *Releaser) gapsChanged() {
	r.searchDue = true
	// A compaction relies on the counts of the chunks, which are now wrong. It could trim a record without a copy.
	r.trimTo = 0
	r.surveyedBytes = 0
}

// mayHaveLost reports whether a gap can hold the only record of a pending message. The log must
// not be trimmed then, or putting the object back would not help.
func (r *Releaser) mayHaveLost() bool { return r.searchDue || len(r.Lost()) > 0 }

// startSearch starts a search pass if one is due, and reports whether it did.
func (r *Releaser) startSearch(h group.Host, now model.Wall) bool {
	if !r.searchDue || r.avoidsStore(h.Now()) || h.Now() < r.searchAt {
		return false
	}
	r.searchDue = false
	r.searchAt = h.Now().Add(pollEvery)
	r.pass = &pass{at: r.log.LogStart(), end: r.indexed, limit: key{due: now + loadAhead}, survey: true,
		unseen: r.log.Outbox().Open.Clone()}
	return true
}

// see takes the records that a pass has read.
func (p *pass) see(records []Record) {
	if p.unseen == nil {
		return
	}
	ids := make([]model.Offset, len(records))
	for i := range records {
		ids[i] = records[i].ID
	}
	p.unseen.Close(ids)
}

func (r *Releaser) endSearch() {
	r.lost = slices.Collect(r.pass.unseen.Between(0, r.pass.end))
	r.dropFinishedLost()
}

func (r *Releaser) dropFinishedLost() {
	open := &r.log.Outbox().Open
	r.lost = slices.DeleteFunc(r.lost, func(id model.Offset) bool { return !open.Contains(id) })
	if len(r.lost) == 0 {
		r.lost = nil // frees the array
		return
	}
	from, to := r.lost[0], r.lost[len(r.lost)-1]+1
	r.lostIDs = idRange{from: from, to: to, open: open.Count(from, to)}
}

// Lost returns the IDs of the pending messages that have no readable record, ascending. The caller must
// not keep or change them.
func (r *Releaser) Lost() []model.Offset {
	if len(r.gaps) == 0 {
		r.lost = nil // the objects are back
	}
	if len(r.lost) > 0 && r.lostIDs.changed(&r.log.Outbox().Open) {
		r.dropFinishedLost()
	}
	return r.lost
}

// retryGap reads from a gap while messages are lost. If that succeeds, a search loads them.
func (r *Releaser) retryGap(h group.Host) {
	if r.reading || len(r.Lost()) == 0 || h.Now() < r.retryAt {
		return
	}
	if !r.readSlot.Take(1) {
		return
	}
	g := r.gaps[0]
	r.gaps = append(r.gaps[1:], g)
	r.retryAt = h.Now().Add(gapRetryEvery)
	r.fetch(h, g.from, g.to, func([]Record, model.Offset) {})
}

func (r *Releaser) lostProblem() string {
	lost := len(r.Lost())
	if lost == 0 {
		return ""
	}
	return fmt.Sprintf("%d of %d pending messages cannot be read; put the object or file back, or cancel them: %s",
		lost, r.Pending(), r.gaps[0].cause)
}
