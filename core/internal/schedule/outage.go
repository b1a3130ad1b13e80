package schedule

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// This file handles an object store that is unavailable while a part of the log is evicted. A pass skips
// the evicted chunks. They keep their earliest keys, so only the messages that sort after those wait.

// storeRetryEvery is the time from a failed read of evicted records to the next one that no release needs.
// Such a read can take until its timeout, and delays the indexing of new messages.
const storeRetryEvery = 30 * time.Second

// outage is a Releaser's knowledge of an unavailable object store.
type outage struct {
	storeRetryAt model.Mono
	storeProblem string // why the last pass skipped chunks, while an unloaded message is due soon
}

// avoidsStore reports whether counts and copies must wait, because a read from the store has just failed.
func (o *outage) avoidsStore(now model.Mono) bool { return now < o.storeRetryAt }

// storeFailed follows a failed read of evicted records, which has set readProblem.
func (r *Releaser) storeFailed(now model.Mono, from model.Offset) {
	r.storeRetryAt = now.Add(storeRetryEvery)
	p := r.pass
	if p == nil || p.at != from {
		return
	}
	if r.insideChunk() {
		// The new counts lack the rest of the chunk, whose messages would be overtaken or trimmed.
		c := &r.chunks[r.chunkAt(p.at)]
		c.live = p.entered.live
		c.ids = p.entered.ids
		c.earliest.lower(p.entered.earliest)
		p.inside = false
	}
	p.failure = r.readProblem
	p.survey = false
	if p.unseen != nil { // it would report the skipped messages as lost
		p.unseen = nil
		r.searchDue = true
	}
}
