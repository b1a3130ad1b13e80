package workload

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk/objectstore"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// Invariants of what the cluster reports about its backup.
const (
	lossReported   = "a restore reports what it lacks"
	backupReported = "a stalled backup is reported"
	ownedIsDeleted = "owned objects are deleted"
)

// inOrder runs steps until one is stuck or an invariant breaks.
func (r *Runner) inOrder(steps ...func() string) (stuck string) {
	for _, step := range steps {
		if stuck == "" && r.World.Broken == nil {
			stuck = step()
		}
	}
	return stuck
}

// require waits for a report to become true, and otherwise violates an invariant.
func (r *Runner) require(invariant string, wrong func() string) string {
	if why := r.Eventually(r.World.Opts.Liveness, wrong); why != "" {
		r.World.Violate(invariant, "%s", why)
	}
	return ""
}

// followUp is what happens to a restored cluster once it has been checked.
func (d *drill) followUp() string {
	o := &d.World.Opts.Objects
	next := o.FollowUp
	o.FollowUp = config.NoFollowUp
	switch next {
	case config.RollBack:
		return d.rollBack()
	case config.RefuseWrites:
		return d.refuseWrites()
	case config.RestoreChain:
		o.FollowUp = config.DeleteTopics
		return d.restoreAgain()
	case config.DeleteTopics:
		return d.deleteTopics()
	case config.NoFollowUp:
	}
	if d.c.rand.IntN(4) > 0 {
		return ""
	}
	return d.restoreAgain()
}

func (d *drill) calls(qs ...call.Client) string {
	return d.All(d.c, d.World.Opts.Liveness, "a request of the operator", qs...)
}

// fill creates a topic whose segments close quickly, with a subscription, and publishes to it.
func (d *drill) fill(topic, payload string, messages int) string {
	replicas := min(5, 1+uint32(len(d.World.Nodes)-1)/2*2)
	qs := []call.Client{
		&call.Admin{Request: &call.CreateTopic{Name: topic, Owner: "sim", Partitions: 1,
			Settings: model.TopicSettings{Replicas: replicas, LocalRetentionTime: time.Second}}},
		&call.CreateSubscriptionCall{Topic: topic, Name: "s"},
	}
	for i := range messages {
		qs = append(qs, &call.Publish{Topic: topic, Messages: []batch.Message{{Payload: fmt.Append(nil, payload, i)}}})
	}
	return d.calls(append(qs, &call.Seek{Subscription: topic + "/s", To: model.Start{Kind: model.StartLatest}})...)
}

func (d *drill) deleteTopic(name string) (stuck string) {
	done := false
	d.retry(d.c, &call.Admin{Request: &call.DeleteTopic{Name: name, Force: true}},
		func(call.ClientResult) { done = true },
		func(err *model.Error) { done = done || err.Code == model.NotFound })
	return d.Until(&done, "deleting "+name)
}

// rollBack sets all directories back to a cold copy, keeps the store, goes on, and restores the result.
func (d *drill) rollBack() string {
	w, s := d.World, d.World.Stream("rollback")
	var cold world.ColdCopy
	saved := func() string { return d.Eventually(w.Opts.Liveness, w.Objects.Unfinished) }
	return d.inOrder(
		func() string { return d.fill("kept", "before", s.IntN(3)) }, saved,
		func() string {
			cold = w.CopyDirectories()
			return cmp.Or(d.fill("kept", "undone", 1+s.IntN(12)), d.fill("undone", "undone", 3))
		}, saved,
		func() string {
			if s.IntN(4) > 0 {
				return ""
			}
			return cmp.Or(d.deleteTopic("kept"), saved())
		},
		func() string {
			w.RollBack(cold)
			return cmp.Or(d.fill("kept", "after", s.IntN(6)), d.fill("later", "after", s.IntN(3)))
		}, saved, d.readAfterRollback,
		func() string {
			w.Objects.AtDisaster, w.Opts.Objects.Disaster = nil, 1
			return d.restoreDrill()
		})
}

// readAfterRollback reads the state that a restore must return. Lost objects must show in the status.
func (d *drill) readAfterRollback() string {
	catalog, why := d.World.Catalog()
	if why != "" {
		return why
	}
	d.Final = checker.Final{}
	for _, t := range slices.DeleteFunc(slices.Clone(catalog.Topics()), (*model.Topic).IsHidden) {
		for p, g := range t.Partitions {
			chunks, compacted := model.ChunkGroup(catalog, t.ID, model.Partition(p))
			if d.World.Objects.Lost(g) || (compacted && d.World.Objects.Lost(chunks)) {
				d.require(backupReported, d.showsProblem(t.Name, p))
				continue
			}
			log, stuck := d.readLog(d.c, t.Name, model.Partition(p))
			if stuck != "" {
				return stuck
			}
			d.Final.Logs = append(d.Final.Logs, log)
		}
	}
	return d.readCursors(d.c, []string{"kept/s", "later/s"})
}

// showsProblem polls a partition's status until its STORE column has an error.
func (d *drill) showsProblem(topic string, p int) func() string {
	return func() string {
		result, stuck := d.call(&call.GetTopic{Name: topic})
		if result == nil {
			return stuck
		}
		if t := result.(*call.GetTopicResult).Partitions[p].Tier; t == nil || t.Problem == "" {
			return fmt.Sprintf("%s/%d is not backed up, but its status is ok", topic, p)
		}
		return ""
	}
}

// refuseWrites makes the store read-only for good, and changes messages, cursors and the catalog.
func (d *drill) refuseWrites() string {
	w := d.World
	w.Probe(world.ProbeWritesRefused)
	w.Objects.RefusesPut, w.Objects.RefusesDelete = true, true
	since := w.Loop.Now
	return d.inOrder(
		func() string { return d.fill("unsaved", "unsaved", 1) },
		func() string { return d.require(backupReported, d.showsProblem("unsaved", 0)) },
		func() string { return d.require(backupReported, func() string { return d.unalerted(since) }) })
}

// unalerted names a metric that hides that the store has refused all writes for a while.
func (d *drill) unalerted(since time.Duration) string {
	ages, up := d.World.BackupMetrics()
	if up > 0 {
		return fmt.Sprintf("the store refuses writes, but %d nodes report it as up", up)
	}
	// The alert needs ages that keep growing. A third allows for the time that the changes took.
	if waited := d.World.Loop.Now - since; slices.Min(ages[:]) < waited/3 {
		return fmt.Sprintf("nothing was saved for %v, but the ages of messages, cursors and the catalog are %v", waited, ages)
	}
	return ""
}

// deleteTopics deletes all topics. The objects of earlier clusters must go too, unless the report names them.
func (d *drill) deleteTopics() string {
	catalog, why := d.World.Catalog()
	if why != "" || !d.report.Owned {
		return why
	}
	d.probe(world.ProbeOwnedDeleted)
	for _, t := range catalog.Topics() {
		if strings.HasPrefix(t.Name, "_deleted.") { // cannot be deleted by name
			return ""
		}
		if t.IsHidden() { // it goes with its topic
			continue
		}
		if stuck := d.deleteTopic(t.Name); stuck != "" {
			return stuck
		}
	}
	_, named := d.report.Notes()
	if len(named) > 0 && d.c.rand.IntN(2) == 0 {
		done := false
		own := &call.Restore{Source: named[0], TakeOwnership: true}
		d.restoreDespiteClocks(own, func(result call.ClientResult, err *model.Error) {
			if done = err == nil; done {
				_, named = result.(*call.RestoreStatus).Notes()
			}
		})
		if stuck := d.Until(&done, "owning an earlier source"); stuck != "" {
			return stuck
		}
	}
	return d.require(ownedIsDeleted, func() string {
		if key := d.World.Objects.Leftover(named); key != "" {
			return key + " remains, although the report says owned and does not name its cluster"
		}
		return ""
	})
}

// checkDamagedBackup checks the restore of a store that lacks objects: whatever has no warning must be complete.
func (d *drill) checkDamagedBackup() string {
	for _, old := range d.source.Final.Logs {
		r := d.recovered(old.Topic, old.Partition)
		if r.Topic == "" || r.Warning != "" && !d.rebuilt(r) {
			continue
		}
		got, stuck := d.readLog(d.c, old.Topic, old.Partition)
		if stuck != "" {
			d.World.Violate(lossReported, "%s, but the report has no warning", stuck)
			return ""
		}
		d.compare(&old, &got)
	}
	for _, r := range d.report.Partitions {
		g := d.saved.Groups[fmt.Sprintf("%s/%d", r.Topic, r.Partition)]
		// A compacted log has no objects of its own for its start. It was read above.
		if r.Warning == "" && !d.World.Opts.Compacts(r.Topic) && !world.Covers(d.backup.Store, g, r.Start, r.End) {
			d.World.Violate(lossReported, "%s/%d lacks objects, but the report has no warning", r.Topic, r.Partition)
		}
	}
	listed := *d.saved
	listed.Store = d.backup.Listed
	for _, s := range d.report.Subscriptions {
		g := d.saved.Coordinators[s.SourceID]
		if s.Warning == "" && listed.NewestManifest(g).Group != 0 && d.saved.NewestManifest(g).Group == 0 {
			d.World.Violate(lossReported, "the cursors of %s are lost, but the report has no warning", s.Ref)
		}
	}
	return ""
}

// rebuilt reports whether a partition has lost only its manifest, so that all messages must be recovered.
func (d *drill) rebuilt(r call.RestoredPartition) bool {
	g := d.saved.Groups[fmt.Sprintf("%s/%d", r.Topic, r.Partition)]
	for _, o := range d.backup.Listed.Objects("") {
		if k := world.ParseObjectKey(o.Key); k.Group == g && k.Data && !d.backup.Store.Intact(o.Key) {
			return false
		}
	}
	// A partition uploads several objects at a time, so the store can lack one and have later ones.
	return !d.saved.RolledBack && d.saved.NewestManifest(g).Group == 0 && !d.retains() &&
		world.Covers(d.backup.Store, g, 0, r.End)
}

// checkWarnings checks that the restore of an idle cluster's intact backup raises no false alarm.
func (d *drill) checkWarnings() string {
	corrupt := func(o objectstore.Info) bool { return !d.backup.Store.Intact(o.Key) }
	if !d.exact || slices.ContainsFunc(d.backup.Store.Objects(""), corrupt) {
		return ""
	}
	warnings, _ := d.report.Notes()
	// A push subscription is restored without its endpoint; checkPushRestored checks that.
	warnings = slices.DeleteFunc(warnings, func(w string) bool { return strings.Contains(w, "its push URL") })
	for _, p := range d.report.Partitions {
		warnings = append(warnings, p.Warning)
	}
	for _, s := range d.report.Subscriptions {
		warnings = append(warnings, s.Warning)
	}
	source := d.source.World
	warnings = slices.DeleteFunc(warnings, func(w string) bool {
		comparesTimes := strings.Contains(w, "manifests conflict") || strings.Contains(w, " is older than the ")
		return source.Excused(world.RestoreWarnsOfClocks, comparesTimes && source.HadWrongClock())
	})
	if warning := cmp.Or(warnings...); warning != "" {
		d.World.Violate(lossReported, "the backup is intact, but the report says: %s", warning)
	}
	return ""
}
