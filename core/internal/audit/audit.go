// Package audit collects the results of the core's consistency checks, which the simulator runs
// between steps. Each package has its checks in a file named audit.go. They change no state.
//
// An audit recomputes counters and indexes, checks limits and lists the work in progress, all of which
// must end after the clients stop. The simulator audits a node every 256 steps, or every 16 in a
// contract. Coverage excludes the audits' own code.
//
// When you add a queue, counter, index or "in progress" flag to core, add it to its package's audit.go.
package audit

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// Report holds the findings for one node. They do not depend on the order of the checks, so a
// check may range over a map.
type Report struct {
	// Inconsistent and Exceeded describe one finding each, or are empty.
	Inconsistent, Exceeded string
	// InProgress names the kinds of unfinished work, possibly more than once.
	InProgress []string
	// HeldCalls counts the calls that wait in some queue, and will therefore get a response.
	HeldCalls int
	// Compactions counts the passes that hold one of the node's slots.
	Compactions int

	now, wakeAt model.Mono // see SetTimer
	isSettled   bool       // see SetProposals
}

func record(finding *string, text string) { *finding = max(*finding, text) }

// Require checks a property of a data structure.
func (r *Report) Require(property string, holds bool) {
	if !holds {
		record(&r.Inconsistent, "violated: "+property)
	}
}

// Equal compares a maintained count with the value computed from the data.
func (r *Report) Equal(what string, counted, actual int) {
	if counted != actual {
		record(&r.Inconsistent, fmt.Sprintf("%s: counted %d, found %d", what, counted, actual))
	}
}

// AtMost checks a limit.
func (r *Report) AtMost(what string, n, limit int) {
	if n > limit {
		record(&r.Exceeded, fmt.Sprintf("%s: %d exceeds the limit of %d", what, n, limit))
	}
}

// Pending reports an amount that must return to zero in a healthy cluster without clients.
func (r *Report) Pending(what string, n int) {
	if n != 0 {
		r.InProgress = append(r.InProgress, what)
	}
}

// SetTimer gives Deadline the time, and when the state machine that is audited next gets its Tick.
func (r *Report) SetTimer(now, wakeAt model.Mono) { r.now, r.wakeAt = now, wakeAt }

// Now returns the time of SetTimer.
func (r *Report) Now() model.Mono { return r.now }

// Deadline checks that the state machine wakes by a deadline, or within retry from now if that is later.
// Clients see a deadline that is missed only as slowness, and the next request usually hides it.
func (r *Report) Deadline(what string, at model.Mono, retry time.Duration) {
	if r.wakeAt > max(at, r.now.Add(retry)) {
		record(&r.Inconsistent, fmt.Sprintf("no timer is set for %s, which is due in %v", what, at.Sub(r.now)))
	}
}

// SetProposals tells AwaitsEntry whether the state machine that is audited next has proposed an entry that it has not
// applied. Without that call, AwaitsEntry checks nothing.
func (r *Report) SetProposals(hasProposals bool) { r.isSettled = !hasProposals }

// AwaitsEntry checks a leader's flag that only the apply of its own entry clears. Such a flag stops timers and their
// checks, so one that stays set would go unnoticed.
func (r *Report) AwaitsEntry(what string, isSet bool) {
	if isSet && r.isSettled {
		record(&r.Inconsistent, what+" waits for an entry, but none is proposed")
	}
}

// Sum adds up the sizes of the items.
func Sum[T any](items []T, size func(T) int) (sum int) {
	for _, item := range items {
		sum += size(item)
	}
	return sum
}

// Count returns the number of flags that are set.
func Count(flags ...bool) (n int) {
	for _, set := range flags {
		if set {
			n++
		}
	}
	return n
}
