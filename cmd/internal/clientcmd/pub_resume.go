package clientcmd

import (
	"fmt"
	"maps"
	"slices"
	"sync"
)

// lineLedger finds the input line from which a failed pub can be repeated without a loss. Partitions store their
// messages independently, so the number of stored messages does not tell.
type lineLedger struct {
	mu       sync.Mutex
	last     int          // the last line that was begun; 0 without lines
	unstored map[int]bool // the begun lines that are not known to be stored; pub's read-ahead bounds them
}

// begin precedes the publishing of a line. Lines ascend.
func (l *lineLedger) begin(line int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.unstored == nil {
		l.unstored = map[int]bool{}
	}
	l.last = line
	l.unstored[line] = true
}

func (l *lineLedger) stored(line int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.unstored, line)
}

// advice returns a further line for pub's error, or "" if no line was begun.
func (l *lineLedger) advice() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last == 0 {
		return ""
	}
	if len(l.unstored) == 0 {
		return fmt.Sprintf("\n  resume from line %d; all earlier lines are stored", l.last+1)
	}
	return fmt.Sprintf("\n  resume from line %d, as with tail -n +%[1]d; all earlier lines are stored, "+
		"and lines up to %d may then be stored twice", slices.Min(slices.Collect(maps.Keys(l.unstored))), l.last)
}
