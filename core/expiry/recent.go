package expiry

import (
	"maps"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

const (
	// inUseFor is how long a credential counts as in use after a client has presented it.
	inUseFor = time.Hour
	// maxRecent bounds a Recent. Beyond it, credentials are left out, and there is no lack of notices.
	maxRecent = 10_000
	// pruneEvery bounds the time that a full Recent spends looking for room.
	pruneEvery = time.Minute
)

// Recent remembers the expiring credentials that clients have presented in the last hour. The zero value is empty.
type Recent[K comparable] struct {
	seen   map[K]model.Wall
	pruned model.Wall
}

// Note records a use.
func (r *Recent[K]) Note(credential K, now model.Wall) {
	if r.seen == nil {
		r.seen = map[K]model.Wall{}
	}
	if time.Duration(now-r.pruned).Abs() >= pruneEvery {
		r.pruned = now
		maps.DeleteFunc(r.seen, func(k K, _ model.Wall) bool { return !r.inUse(k, now) }) // order: independent deletions
	}
	if _, known := r.seen[credential]; known || len(r.seen) < maxRecent {
		r.seen[credential] = now
	}
}

// inUse reports whether a credential was presented in the last hour.
func (r *Recent[K]) inUse(credential K, now model.Wall) bool {
	at, known := r.seen[credential]
	return known && time.Duration(now-at) < inUseFor
}

// Each calls f for the credentials in use, in no particular order.
func (r *Recent[K]) Each(now model.Wall, f func(K)) {
	for credential := range r.seen { // order: callers add to Notices, which sorts
		if r.inUse(credential, now) {
			f(credential)
		}
	}
}
