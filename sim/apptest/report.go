package apptest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/internal/testkit/appreplay"
	"github.com/tapedeck/tapedeck/sim"
	"github.com/tapedeck/tapedeck/sim/internal/testrun"
)

const (
	maxLogLines   = 100_000
	printedEvents = 40
)

// The kinds of events, named after the viewer's symbols. Only the timeline shows markUp and markDown.
const (
	markFault    = "network"
	markNotice   = "notice"
	markAppCrash = "client"
	markUp       = "start"
	markDown     = "crash"
)

// event is a fault, an action of the test, or a line of a log or story.
type event struct {
	at   time.Duration
	mark string
	host string // empty if it concerns no single host
	text string
}

func (e event) String() string { return fmt.Sprintf("%9.3fs %s", e.at.Seconds(), e.text) }

// formatEvents returns the last events, one per line.
func formatEvents(events []event, limit int) string {
	var lines []string
	if omitted := len(events) - limit; omitted > 0 {
		lines = []string{fmt.Sprintf("%10s %d earlier lines omitted; cluster.log has all faults", "", omitted)}
		events = events[omitted:]
	}
	for _, e := range events {
		lines = append(lines, e.String())
	}
	return strings.Join(lines, "\n")
}

// eventLog keeps the most recent events and log lines of the nodes.
type eventLog struct {
	start time.Time

	mu       sync.Mutex
	events   []event
	lines    []event // events and the nodes' output
	panicked string  // the last line about a panic that net/http recovered
}

func appendRecent(events []event, e event) []event {
	return append(events[max(0, len(events)+1-maxLogLines):], e)
}

func (l *eventLog) now() time.Duration { return time.Since(l.start) }

func (l *eventLog) event(mark, host, format string, args ...any) {
	e := event{l.now(), mark, host, fmt.Sprintf(format, args...)}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.events, l.lines = appendRecent(l.events, e), appendRecent(l.lines, e)
}

// Write takes one log line of a node.
func (l *eventLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = appendRecent(l.lines, event{at: l.now(), text: strings.TrimSuffix(string(line), "\n")})
	if strings.Contains(string(line), "panic serving") {
		l.panicked = string(line)
	}
	return len(line), nil
}

// faults returns the events without the starts and stops of nodes that they imply.
func (l *eventLog) faults() []event {
	return slices.DeleteFunc(slices.Clone(l.events), func(e event) bool { return e.mark == markUp || e.mark == markDown })
}

// fail fails the test, and tells tapedeck-sim test which exit code the failure deserves.
func (c *Cluster) fail(exit int, format string, args ...any) {
	c.t.Helper()
	c.failAs(exit, sim.ExitName(exit), format, args...)
}

// failAs is fail with a verdict that does not blame the broker.
func (c *Cluster) failAs(exit int, verdict, format string, args ...any) {
	c.t.Helper()
	if !c.t.Failed() {
		failure := appreplay.Report{Exit: exit, Verdict: verdict}
		c.failure.Store(&failure)
		c.respond(failure)
	}
	c.t.Errorf(format, args...)
}

// respond does nothing under plain go test.
func (c *Cluster) respond(part appreplay.Report) {
	if c.request != nil {
		if err := c.request.Respond(part); err != nil {
			c.t.Errorf("cannot report to tapedeck-sim: %v", err)
		}
	}
}

// report logs the faults and, if the test failed, the stories. The cluster has shut down.
func (c *Cluster) report() {
	c.log.mu.Lock()
	defer c.log.mu.Unlock()
	if faults := c.log.faults(); len(faults) > 0 {
		testrun.Printf(c.t, "faults:\n%s", formatEvents(faults, printedEvents))
	}
	if c.log.panicked != "" {
		c.fail(sim.Crashed, "a node panicked: %s", c.log.panicked)
	}
	if left := c.plan.Faults; len(left) > 0 && left[len(left)-1].Call >= c.faultCalls && !c.t.Failed() && !c.t.Skipped() {
		c.rejectPlan(fmt.Errorf("%v: the test called StartFaults %d times", left[len(left)-1], c.faultCalls))
	}
	c.judgeCoverage()
	if c.t.Failed() {
		for _, m := range c.explained {
			testrun.Printf(c.t, "%s", c.tell(m))
		}
	}
	if c.request != nil {
		c.respond(appreplay.Report{Finished: !c.t.Skipped(), Trace: c.trace()})
	}
	if files, ok := artifacts(c.t, c.request); ok {
		files.Write("run.html", c.writeTimeline)
		files.WriteText("cluster.log", formatEvents(c.log.lines, maxLogLines)+"\n")
		files.Write("history.jsonl", func(w io.Writer) error { return checker.Write(w, c.history.checked, c.history.final) })
	}
}

// trace returns the log and the requests. Two runs are the same if their traces and outputs are.
func (c *Cluster) trace() (lines []string) {
	all := slices.Clone(c.log.lines)
	for _, x := range c.history.exchanges {
		op, _ := json.Marshal(x.op) // it has only numbers and strings
		all = append(all, event{at: x.end, text: fmt.Sprintf("%s to %s: %s", x.client, x.node, op)})
	}
	slices.SortStableFunc(all, func(a, b event) int { return cmp.Compare(a.at, b.at) })
	for _, e := range all {
		lines = append(lines, e.String())
	}
	return lines
}

// writeGoroutines writes the stacks of the goroutines that are in a synctest bubble.
func writeGoroutines(w io.Writer) error {
	_, err := io.WriteString(w, strings.Join(bubbleStacks(), "\n\n"))
	return err
}
