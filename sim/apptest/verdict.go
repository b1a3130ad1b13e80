package apptest

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/internal/testkit/appreplay"
	"github.com/tapedeck/tapedeck/sim"
	"github.com/tapedeck/tapedeck/sim/internal/testrun"
)

// judgeCoverage reports what the faults have met. A run that has not failed is undecided if a service never got
// to work, if a fault of its file had no effect, or if it asked for faults and they met no message.
func (c *Cluster) judgeCoverage() {
	v := measureCoverage(c.history.exchanges, c.faultPeriods, c.appHosts())
	v.Kills = int(c.kills.Load())
	v.Exits = int(c.exits.Load())
	v.NotChecked = c.notChecked
	for _, a := range snapshot(c, &c.apps) {
		if a.hasMetPointFault {
			v.addPointFault(a.host)
		}
	}
	// tapedeck-sim exec exists to inject faults, but a Go test or an empty fault file may do without them.
	wantsFaults := (c.faultCalls > 0 || c.inRealTime()) && !c.allowsNoFaults
	if wantsFaults {
		v.Untested = slices.DeleteFunc(c.appHosts(), v.hasMetFault)
		testrun.Printf(c.t, "traffic: %v", v.Coverage)
	}
	if v.Kills > 0 && !c.inRealTime() && !canStopGoroutines() {
		testrun.Printf(c.t, "note: go test cannot stop a killed program between its commits, HTTP calls and crash "+
			"points, so its other code ran on; tapedeck-sim test stops all of it")
	}
	c.respond(appreplay.Report{Coverage: &v.Coverage, Effective: c.effective})
	if c.t.Failed() || c.t.Skipped() {
		return
	}
	if why := c.whyUndecided(v, wantsFaults); why != "" {
		c.fail(sim.Undecided, "%s", why)
		testrun.Printf(c.t, "the run is undecided: it has neither passed nor found a bug")
	}
}

// whyUndecided returns "" if the run can count as passed.
func (c *Cluster) whyUndecided(v *coverage, wantsFaults bool) string {
	for _, a := range snapshot(c, &c.apps) {
		if why := c.whyBroken(a, wantsFaults); why != "" {
			return why
		}
	}
	if !wantsFaults {
		return ""
	}
	for _, f := range c.planned {
		if !f.Optional && !slices.Contains(c.effective, f) {
			return fmt.Sprintf("a fault of the file had no effect: %v; run the test for longer, or change the line", f)
		}
	}
	if why := v.whyUntested(c.appHosts(), c.inRealTime()); why != "" {
		return "the faults tested nothing: " + why
	}
	return ""
}

// whyBroken explains why a service cannot have done its work, or returns "". One that is merely idle may be a spare.
func (c *Cluster) whyBroken(a *app, wantsFaults bool) string {
	// A test without faults may well examine how a program treats a missing name.
	if name := c.missingName(a.host); name != "" && wantsFaults {
		return fmt.Sprintf("%s uses %.200q, which does not exist", a.host, name)
	}
	hasReachedCluster := slices.ContainsFunc(c.history.exchanges, func(x exchange) bool {
		movesMessages := x.op.Pull != nil || x.op.Fetch != nil || x.op.Publish != nil
		return x.client == a.host && movesMessages && x.hasSucceeded()
	})
	if a.failures == 0 || hasReachedCluster || a.hasRecovered() {
		return ""
	}
	lastError, _, _ := strings.Cut(a.lastError.Error(), "\n")
	return fmt.Sprintf("%s failed %d times without ever reading or publishing, last with %.200q", a.host, a.failures,
		lastError)
}

// missingName returns a topic or subscription that a host has asked for and that nobody has ever found, or "".
func (c *Cluster) missingName(host string) string {
	exists := map[string]bool{}
	for i := range c.history.exchanges {
		if x := &c.history.exchanges[i]; x.hasSucceeded() {
			exists[subject(&x.op)] = true
		}
	}
	for i := range c.history.exchanges {
		x := &c.history.exchanges[i]
		if x.client == host && x.isNotFound && x.op.Delete == nil && !exists[subject(&x.op)] {
			return subject(&x.op)
		}
	}
	return ""
}
