package clientcmd

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"sync"
)

// lineLedger lets a failed pub be repeated without a loss. It finds the line of a file from which to resume, and
// saves the input from a pipe. Partitions store their messages independently, so a count of messages would not do.
type lineLedger struct {
	mu   sync.Mutex
	pipe *inputPipe // nil for other input
	last int        // the last line that was begun; 0 without lines
	// unstored has the begun lines that are not known to be stored, with their bytes if they are from a pipe. pub's
	// read-ahead bounds them.
	unstored map[int][]byte
}

// watch returns the reader through which the input must be read.
func (l *lineLedger) watch(in io.Reader, format string) io.Reader {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pipe = openInputPipe(in, format)
	if l.pipe == nil {
		return in
	}
	return l.pipe
}

// begin precedes the publishing of a line. Lines ascend.
func (l *lineLedger) begin(line int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.unstored == nil {
		l.unstored = map[int][]byte{}
	}
	l.last = line
	l.unstored[line] = nil
	if l.pipe != nil {
		l.unstored[line] = l.pipe.take(line)
	}
}

func (l *lineLedger) stored(line int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.unstored, line)
}

// finish takes pub's outcome, and adds to an error how to go on.
func (l *lineLedger) finish(err error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pipe == nil {
		if err == nil {
			return nil
		}
		return fmt.Errorf("%w%s", err, l.resumeAdvice())
	}
	var advice string
	switch copyName := l.pipe.stop(); {
	case err == nil && copyName != "":
		return os.Remove(copyName)
	case err == nil:
		return nil
	case copyName != "":
		advice = "\n  the input that was read is saved in " + copyName + l.resumeAdvice()
	default:
		var lines [][]byte
		for _, line := range slices.Sorted(maps.Keys(l.unstored)) {
			lines = append(lines, l.unstored[line])
		}
		advice = l.pipe.save(lines)
	}
	// It is not wrapped, because an interrupt or a closed output would be reported without the names of the files.
	return errors.New(err.Error() + advice)
}

// resumeAdvice returns a further line for pub's error, or "" if no line was begun.
func (l *lineLedger) resumeAdvice() string {
	if l.last == 0 {
		return ""
	}
	if len(l.unstored) == 0 {
		return fmt.Sprintf("\n  resume from line %d; all earlier lines are stored", l.last+1)
	}
	return fmt.Sprintf("\n  resume from line %d, as with tail -n +%[1]d; all earlier lines are stored, "+
		"and lines up to %d may then be stored twice", slices.Min(slices.Collect(maps.Keys(l.unstored))), l.last)
}
