package backup

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// maxMarks bounds a lag. Further changes count as being as old as the newest mark. At two marks per second,
// that happens only after a minute.
const maxMarks = 128

// lag measures how long the oldest unsaved change has waited. Positions are raft indexes or offsets.
type lag struct{ marks []mark }

// mark says that the changes up to a position have waited since a moment.
type mark struct {
	position uint64
	since    model.Mono
}

func (l *lag) update(now model.Mono, saved, current uint64) {
	for len(l.marks) > 0 && l.marks[0].position <= saved {
		l.marks = l.marks[1:]
	}
	switch n := len(l.marks); {
	case current <= saved || n > 0 && current <= l.marks[n-1].position:
	case n == maxMarks:
		l.marks[n-1].position = current
	default:
		l.marks = append(l.marks, mark{current, now})
	}
}

// backdate makes the oldest unsaved change at least as old as a moment.
func (l *lag) backdate(since model.Mono) {
	if len(l.marks) > 0 {
		l.marks[0].since = min(l.marks[0].since, since)
	}
}

func (l *lag) age(now model.Mono) time.Duration {
	if len(l.marks) == 0 {
		return 0
	}
	return now.Sub(l.marks[0].since)
}
