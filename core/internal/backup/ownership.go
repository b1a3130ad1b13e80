package backup

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
)

// Ownership lets this cluster delete another one's objects, which destroys that cluster's messages if it still runs.
// The metadata leader therefore treats the request like the confirmation of a recovery:
//
//	looking -> quiet       a WriteWatch finds no write; the request is granted
//	looking -> refusing    the other cluster has written since the restore, or during the watch
//	refusing -> looking    a report has shown that write to the operator, as a warning
//
// Nothing of this is replicated. A new leader finds the write again, and refuses again.

// quietValidity is how long a quiet look counts. A request that was interrupted must not vouch for a later one.
const quietValidity = 5 * time.Second

// ownershipCheck is the state for one cluster. The client's repeated requests drive it.
type ownershipCheck struct {
	cluster    uint64
	task       tier.Task
	watch      WriteWatch
	isQuiet    bool       // until nextLookAt
	nextLookAt model.Mono // the earliest
	lastWrite  model.Wall // the newest one that has caused a refusal; 0: none
	shownWrite model.Wall // lastWrite at the last report
}

// own proposes the command that takes ownership of a cluster, once that has been found quiet.
func (r *Restorer) own(cluster uint64, command call.Request) *model.Error {
	if r.ownership == nil || r.ownership.cluster != cluster {
		r.ownership = &ownershipCheck{cluster: cluster}
	}
	s, c := r.Writer.Service, r.ownership
	isLookCurrent := s.Now() < c.nextLookAt
	switch {
	case c.lastWrite > c.shownWrite:
		return model.Errorf(model.FailedPrecondition, "ownership was not taken: %s; stop that cluster for good, "+
			"print the report again with only --from, and then add --accept-warnings", c.warning())
	case isLookCurrent && c.isQuiet:
		r.Ask(model.MetaGroup, command, func(call.Response, *model.Error) {})
	case !isLookCurrent && c.task.Due(s):
		c.task.Running = true
		r.findWrites(cluster, func(found writes, err error) {
			c.judge(s, r.Writer.Group.Wall(), found, err == nil)
			c.task.Finish(s, model.MetaGroup, err)
		})
	}
	return nil
}

// reportLaterWrite warns of the write that has caused a refusal, which ends the refusal.
func (r *Restorer) reportLaterWrite(report *call.RestoreStatus) {
	c := r.ownership
	if c == nil || c.lastWrite == 0 || slices.Contains(tier.SettingsOf(r.catalog()).Owned, c.cluster) {
		return
	}
	report.AddWarning(c.warning())
	c.shownWrite = c.lastWrite
}

// problem returns the error of the last look. The check may be nil.
func (c *ownershipCheck) problem() error {
	if c == nil {
		return nil
	}
	return c.task.Err
}

// judge takes the result of a look. An incomplete one can only refuse. It is common while a cluster runs, because that
// replaces its manifests.
func (c *ownershipCheck) judge(s *tier.Service, now model.Wall, found writes, isComplete bool) {
	var pause time.Duration
	var wroteDuringWatch bool
	if isComplete {
		pause, wroteDuringWatch = c.watch.Look(s, now, found.newest)
	}
	isNews := found.isAfterRestore && found.newest > c.shownWrite
	c.isQuiet = false
	switch {
	case isNews || wroteDuringWatch:
		c.lastWrite = found.newest
		c.watch = WriteWatch{}
	case pause > 0:
		c.nextLookAt = s.Now().Add(pause)
	case isComplete:
		c.isQuiet = true
		c.nextLookAt = s.Now().Add(quietValidity)
	}
}

func (c *ownershipCheck) warning() string {
	return fmt.Sprintf("cluster %016x has written to the object store since the restore, at %s, so it may still be "+
		"running, and ownership would destroy its messages", c.cluster, dateOf(c.lastWrite))
}

func dateOf(at model.Wall) string { return time.Unix(0, int64(at)).UTC().Format(time.RFC3339) }

// writes describes the manifests of another cluster.
type writes struct {
	newest         model.Wall
	isAfterRestore bool
}

// findWrites reads the newest manifest of each group of a cluster. After an error, done gets what was found so far.
func (r *Restorer) findWrites(cluster uint64, done func(writes, error)) {
	s, report := r.Writer.Service, r.origin().Report
	// This manifest is written once, at the end of the restore.
	load(s, s.Cluster, importedCursors, func(imported loaded, err error) {
		if err != nil {
			done(writes{}, err)
			return
		}
		load(s, cluster, model.MetaGroup, func(catalog loaded, err error) {
			if err != nil {
				done(writes{}, err)
				return
			}
			hasNewCatalog := cluster == report.Source && catalog.written > report.Saved
			newestWrite(s, cluster, r.describe(catalog).Groups, func(newest model.Wall, err error) {
				newest = max(newest, catalog.written)
				isLater := imported.key != "" && clearlyBefore(imported.written, newest)
				done(writes{newest: newest, isAfterRestore: hasNewCatalog || isLater}, err)
			})
		})
	})
}

// newestWrite returns the time of the newest manifest of some groups, and the first error.
func newestWrite(s *tier.Service, cluster uint64, groups []model.GroupID, done func(model.Wall, error)) {
	if len(groups) == 0 {
		done(0, nil)
		return
	}
	var newest model.Wall
	var firstErr error
	slots := tier.Slots{Free: maxImports}
	remaining := len(groups)
	for _, g := range groups {
		slots.Acquire(func() bool {
			load(s, cluster, g, func(l loaded, err error) {
				newest = max(newest, l.written)
				firstErr = cmp.Or(firstErr, err)
				remaining--
				if remaining == 0 {
					done(newest, firstErr)
				}
				slots.Release()
			})
			return true
		})
	}
}
