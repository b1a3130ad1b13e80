package backup

import (
	"time"

	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
)

// quietIntervals is for how many backup intervals the store must not have changed. A leader whose group changes
// writes a manifest in each.
const quietIntervals = 2

// WriteWatch finds out whether nodes that an operator believes gone still write manifests. It cannot notice nodes
// whose groups do not change.
type WriteWatch struct {
	started    bool
	backupTime model.Wall // at the first look
	until      model.Mono
}

// Look takes the time of those nodes' newest manifest, or 0 if there is none. Unless they have written since the first
// look, it returns how long to wait before the next one, or 0 if the store is quiet.
func (w *WriteWatch) Look(s *tier.Service, now, backupTime model.Wall) (pause time.Duration, hasWritten bool) {
	if backupTime == 0 {
		return 0, false
	}
	if !w.started {
		// A date in the future comes from a wrong clock, and says nothing about the age.
		age := max(0, time.Duration(now-backupTime))
		// The writer's clock can be behind by as much as nodes tolerate.
		until := s.Now().Add(quietIntervals*s.Interval + clockTolerance - age)
		*w = WriteWatch{started: true, backupTime: backupTime, until: until}
	}
	if backupTime > w.backupTime {
		return 0, true
	}
	return min(s.Interval, max(0, w.until.Sub(s.Now()))), false
}
