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
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/faults"
	"github.com/tapedeck/tapedeck/sim/internal/world"
	"github.com/tapedeck/tapedeck/sim/simstore"
)

// Invariants of a restore.
const (
	restoredMessages = "a restore recovers the saved messages"
	restoredCursors  = "restored cursors skip nothing"
	restoredIDs      = "a restored cluster reuses no id"
)

// Successor starts a cluster with empty disks on a store. It has no faults until its nemesis starts.
func (r *Runner) Successor(store *simstore.Store, line func(string)) *Runner {
	o := r.World.Opts.Clone()
	o.Seed, o.Tape, o.Planned, o.Strikes = o.Seed+1<<40, nil, true, nil
	if o.Operator.Placement.Resize > 0 { // a topic may have grown onto added nodes
		o.Nodes = max(o.Nodes, min(len(r.World.Nodes), 5))
		for i := range o.Topics { // or it has shrunk
			o.Topics[i].Replicas = min(o.Topics[i].Replicas, max(1, o.Operator.Placement.MinReplicas))
		}
	}
	o.Operator = config.OperatorOptions{Retention: o.Operator.Retention}
	// A restore relies on complete listings. Frequent crashes interrupt it.
	o.Objects.Stale, o.Objects.Disaster, o.Objects.Interrupt = 0, 0, 10*o.Objects.Interrupt
	w := world.New(o, world.View{Line: line})
	w.ContinueFrom(r.World)
	w.Probes, w.Deletable = r.World.Probes, r.World.Deletable
	w.UnsupportedClocks = r.World.UnsupportedClocks
	w.Objects.Attach(store)
	w.Objects.Damaged, w.Objects.Restored = r.World.Objects.Damaged, true
	for _, n := range w.Nodes {
		n.Start()
	}
	successor := NewRunner(w)
	successor.Counts, successor.keys, successor.expiresTombstones = r.Counts, r.keys, r.expiresTombstones
	return successor
}

// Restore repeats a Restore call until it is done or refused.
func (r *Runner) Restore(c *Client, q *call.Restore, done world.Answer) {
	r.World.Objects.OwnsSource = q.TakeOwnership
	c.Ask(q, 3*time.Second, func(result call.ClientResult, err *model.Error) {
		if err == nil && result.(*call.RestoreStatus).Done || err != nil && !err.Retryable() {
			done(result, err)
			return
		}
		c.later(200*time.Millisecond, func() { r.Restore(c, q, done) })
	})
}

// drill restores a finished run's backup in a new cluster and compares the two.
type drill struct {
	*Runner
	source     *Runner
	saved      *world.Objects // the source's view of the store at the disaster
	backup     *world.Backup
	exact      bool // the source was idle then, so its cursors were all saved
	c, early   *Client
	report     *call.RestoreStatus
	unfiltered map[string]string // the topics of the subscriptions that get every message
}

// restoreDrill returns what the restored cluster failed to do in time, or "".
func (r *Runner) restoreDrill() string {
	saved := *r.World.Objects
	if saved.Store == nil || r.World.Opts.Objects.Disaster == 0 || r.World.Broken != nil {
		return ""
	}
	backup := saved.AtDisaster
	if backup == nil {
		backup = saved.Snapshot()
	}
	if saved.Store = backup.Listed; !saved.HasCatalog() {
		return ""
	}
	stuck := r.restoreFrom(saved, backup)
	most := r.World.Opts.Objects.Lose
	if stuck != "" || r.World.Broken != nil || most == 0 || saved.Restored {
		return stuck
	}
	damaged := backup.WithoutDataObjects(r.World.Stream("lost objects"), most)
	if !damaged.Incomplete() {
		return ""
	}
	return r.restoreFrom(saved, damaged)
}

// restoreFrom restores one copy of the store in a new cluster.
func (r *Runner) restoreFrom(saved world.Objects, backup *world.Backup) string {
	saved.Store = backup.Store
	d := &drill{Runner: r.Successor(saved.Store.Clone(), r.World.Trace.Line), source: r, saved: &saved, backup: backup,
		exact: saved.AtDisaster == nil, unfiltered: map[string]string{}}
	defer d.World.CloseEngines()
	d.c = d.NewClient("restore")
	stuck := d.restoreUnderFaults()
	switch {
	case stuck != "" || d.report == nil:
	case backup.Incomplete() || d.source.lacksObjects():
		stuck = d.inOrder(d.checkDamagedBackup, d.scheduleAfterRestore)
	default:
		stuck = d.inOrder(d.checkWarnings, d.checkPushRestored, d.checkScheduledRestored, d.checkRedrivesRestored,
			d.checkCursors, d.checkGroup, d.checkIDs, d.scheduleAfterRestore, d.resume, d.checkGroup,
			d.checkMessages, d.checkRestoredLookups, d.settle, d.followUp)
	}
	r.World.Trace.Note(r.World.Loop.Now, 0, world.KindPhase, d.World.Trace.Hash())
	if r.World.Broken = d.World.Broken; stuck != "" {
		return "restore: " + stuck
	}
	return ""
}

// lacksObjects reports whether a history that was undone has deleted objects that the cluster lists.
func (r *Runner) lacksObjects() bool {
	catalog, _ := r.World.Catalog()
	return r.World.Objects.RolledBack && catalog != nil &&
		slices.ContainsFunc(catalog.Groups(), func(g *model.Group) bool { return r.World.Objects.Lost(g.ID) })
}

// call makes a call until it succeeds.
func (d *drill) call(q call.Client) (result call.ClientResult, stuck string) {
	stuck = d.Until(d.must(d.c, q, func(r call.ClientResult) { result = r }), fmt.Sprintf("%T", q))
	return result, stuck
}

func (d *drill) restoreUnderFaults() string {
	w, finished := d.World, false
	if d.backup.Incomplete() {
		w.Probe(world.ProbeCopyIncomplete)
		w.Objects.Damaged = true
	}
	nemesis := faults.StartAtPoints(w, w.Opts.Objects.RestoreFaults)
	// This message must not get an offset before the partition has been restored.
	d.early = d.NewClient("early")
	d.must(d.early, &call.Publish{Topic: w.Opts.Topics[0].Name, HasPartition: true,
		Messages: []batch.Message{{Key: []byte("early"), Payload: []byte("early")}}}, nil)
	q := &call.Restore{Source: d.saved.ClusterID, TakeOwnership: d.c.rand.IntN(2) == 0}
	q.TakeOwnership = q.TakeOwnership || w.Opts.Objects.FollowUp == config.DeleteTopics
	d.restoreDespiteClocks(q, func(result call.ClientResult, err *model.Error) {
		if finished = true; err != nil {
			if d.saved.HasCatalog() {
				w.Violate(restoredMessages, "the restore was refused: %v", err)
			}
			return
		}
		w.Probe(world.ProbeRestored)
		d.report = result.(*call.RestoreStatus)
		w.Objects.AtDisaster = w.Objects.Snapshot()
	})
	w.Run(15*time.Second, func() bool { return finished })
	nemesis.Stop()
	w.Choices = nil
	return d.Until(&finished, "the restore")
}

// restoreDespiteClocks is Restore by an operator who knows that the source is gone. A wrong clock can date one of its
// manifests after the restore, and ownership then needs another report.
func (d *drill) restoreDespiteClocks(q *call.Restore, done world.Answer) {
	d.Restore(d.c, q, func(result call.ClientResult, err *model.Error) {
		source := d.source.World
		seesWrite := err != nil && strings.Contains(err.Message, "has written to the object store")
		if !source.Excused(world.RestoreWarnsOfClocks, seesWrite && source.HadWrongClock()) {
			done(result, err)
			return
		}
		d.Restore(d.c, &call.Restore{}, func(call.ClientResult, *model.Error) { d.restoreDespiteClocks(q, done) })
	})
}

func (d *drill) recovered(topic string, p model.Partition) call.RestoredPartition {
	for _, r := range d.report.Partitions {
		if r.Topic == topic && r.Partition == p {
			return r
		}
	}
	return call.RestoredPartition{}
}

func (d *drill) checkCursors() string {
	for _, old := range d.source.Final.Subscriptions {
		i := slices.IndexFunc(d.report.Subscriptions,
			func(s call.RestoredSubscription) bool { return s.Ref == old.Subscription })
		if i < 0 {
			if d.exact {
				d.World.Violate(restoredCursors, "subscription %s is missing", old.Subscription)
			}
			continue
		}
		result, stuck := d.call(&call.GetSubscription{Subscription: old.Subscription})
		if result == nil {
			return stuck
		}
		got := result.(*call.GetSubscriptionResult)
		if d.Refs = append(d.Refs, old.Subscription); d.report.Subscriptions[i].Clamped > 0 {
			d.probe(world.ProbeCursorClamped)
		}
		if got.Subscription.Settings.Filter == "" {
			d.unfiltered[old.Subscription] = got.Subscription.TopicName
		}
		if got.Subscription.ID <= d.report.Subscriptions[i].SourceID {
			d.World.Violate(restoredIDs, "subscription %s has id %d", old.Subscription, got.Subscription.ID)
		}
		for _, p := range got.Partitions {
			end := d.recovered(got.Subscription.TopicName, p.Partition).End
			behind := func(c checker.Cursor) bool { return c.Partition == p.Partition && p.Cursor < min(c.Offset, end) }
			if p.Cursor > end || d.exact && slices.ContainsFunc(old.Partitions, behind) {
				d.World.Violate(restoredCursors, "%s partition %d: cursor %d, recovered end %d, original cursors %v",
					old.Subscription, p.Partition, p.Cursor, end, old.Partitions)
			}
		}
	}
	return ""
}

func (d *drill) checkIDs() string {
	result, stuck := d.call(&call.OpenProducerCall{Name: "restored"})
	catalog, why := d.World.Catalog()
	if result == nil || why != "" {
		return stuck
	}
	for _, log := range d.source.Final.Logs {
		for _, m := range log.Messages {
			id := m.Producer
			if id >= world.FirstOutboxProducer { // it stands for a partition, which keeps its ID
				continue
			}
			if issuer, _, anonymous := id.Issuer(); anonymous {
				id = issuer
			}
			if _, valid := catalog.Producer(m.Producer); valid || id >= result.(*call.OpenProducerCallResult).ID {
				d.World.Violate(restoredIDs, "the source's producer id %d is valid or will be assigned again", m.Producer)
			}
		}
	}
	return ""
}

// resume publishes to every partition, restarts all nodes, and consumes every subscription to its end.
// The new messages take the offsets of lost ones, so no restored ack may cover them.
func (d *drill) resume() string {
	var owed []message
	for _, p := range d.report.Partitions {
		// The first kind is kept only for its subscriptions, and the second is hidden.
		if strings.HasPrefix(p.Topic, "_deleted.") || strings.Contains(p.Topic, ":") {
			continue
		}
		result, stuck := d.call(&call.Publish{Topic: p.Topic, HasPartition: true, Partition: p.Partition,
			Messages: []batch.Message{{Key: []byte("new"), Payload: []byte("new")}}})
		if result == nil {
			return stuck
		}
		published := result.(*call.PublishResult).Results[0]
		first := p.End
		if o := &d.World.Opts; o.Compacts(p.Topic) || o.Load.Redrive > 0 { // others may be removed, or private
			first = published.Offset
		}
		for _, ref := range d.Refs {
			for o := first; o <= published.Offset && published.Err == nil && d.unfiltered[ref] == p.Topic; o++ {
				owed = append(owed, message{ref, p.Partition, o})
			}
		}
	}
	d.early.dead = true // a later retry could land after the logs are read back
	for _, n := range d.World.Nodes {
		n.Crash(d.World.DrawUnsynced(d.c.rand))
		n.Start()
	}
	c := d.NewClient("resumed")
	defer func() { c.dead = true }()
	for _, ref := range d.Refs {
		d.consume(c, ref)
	}
	stuck := d.Eventually(d.World.Opts.Liveness, d.undrained(d.c))
	for _, m := range owed {
		if stuck == "" && !d.retains() && !d.processed[m] {
			d.World.Violate(restoredCursors, "%s skipped the new message %d@%d", m.ref, m.partition, m.offset)
		}
	}
	return stuck
}

func (d *drill) consume(c *Client, ref string) {
	again := func(call.ClientResult, *model.Error) { c.later(time.Millisecond, func() { d.consume(c, ref) }) }
	d.must(c, &call.Pull{Subscription: ref, Member: "resumed", Wait: time.Second}, func(result call.ClientResult) {
		pulled := result.(*call.PullResult)
		ack := &call.Ack{Subscription: ref, Member: pulled.Member, Generation: pulled.Generation}
		for _, r := range pulled.Ranges {
			for o := r.From; o < r.To; o++ {
				ack.Offsets = append(ack.Offsets, call.PartitionOffset{Partition: r.Partition, Offset: o})
				d.processed[message{ref, r.Partition, o}] = true
			}
		}
		c.Ask(ack, 3*time.Second, again)
	})
}

func (d *drill) checkMessages() string {
	if stuck := d.ReadBack(d.c); stuck != "" || d.World.Broken != nil {
		return stuck
	}
	for _, old := range d.source.Final.Logs {
		i := slices.IndexFunc(d.Final.Logs,
			func(l checker.FinalLog) bool { return l.Topic == old.Topic && l.Partition == old.Partition })
		if i >= 0 {
			d.compare(&old, &d.Final.Logs[i])
		} else if d.exact {
			d.World.Violate(restoredMessages, "%s/%d is missing", old.Topic, old.Partition)
		}
	}
	return ""
}

func (d *drill) compare(old, got *checker.FinalLog) {
	r := d.recovered(old.Topic, old.Partition)
	g := d.saved.Groups[fmt.Sprintf("%s/%d", old.Topic, old.Partition)]
	manifest := d.saved.NewestManifest(g)
	for _, state := range d.saved.History[g] {
		if state.Applied <= uint64(manifest.First) && r.End < state.TieredEnd {
			d.World.Violate(restoredMessages, "%s/%d ends at %d instead of %d", old.Topic, old.Partition, r.End, state.TieredEnd)
		}
	}
	// A copy that lacks the newest manifest, but has an earlier one, is the backup of an earlier moment.
	listed := *d.saved
	listed.Store = d.backup.Listed
	earlier := manifest.Group != 0 && manifest != listed.NewestManifest(g)
	if promised := d.backup.Promised[g]; r.End < promised && !earlier {
		d.World.Violate(restoredMessages, "%s/%d ends at %d, but BACKUP-END was %d", old.Topic, old.Partition,
			r.End, promised)
	}
	if d.exact && r.End > old.HighWatermark {
		d.World.Violate(restoredMessages, "%s/%d ends at %d, beyond the source's %d", old.Topic, old.Partition,
			r.End, old.HighWatermark)
	}
	start := min(old.LogStart, r.Start)
	if r.Warning != "" { // without a manifest, a failed upload can leave only the later objects
		start = r.Start
	}
	compacted := d.World.Opts.Compacts(old.Topic)
	hasGaps := len(got.Messages) != int(got.HighWatermark-got.LogStart)
	if got.HighWatermark < r.End || (!d.retains() && got.LogStart > start) || (hasGaps && !compacted) {
		d.World.Violate(restoredMessages, "%s/%d has %d messages in [%d, %d), but the report says [%d, %d)",
			old.Topic, old.Partition, len(got.Messages), got.LogStart, got.HighWatermark, r.Start, r.End)
		return
	}
	restored := map[model.Offset]checker.LogMessage{}
	for _, m := range got.Messages {
		restored[m.Offset] = m
	}
	for _, m := range old.Messages {
		m.Only = "" // only the source knows its redrives
		if found, ok := restored[m.Offset]; ok && m.Offset < r.End && found != m {
			d.World.Violate(restoredMessages, "%s/%d has %+v instead of %+v", old.Topic, old.Partition, found, m)
		}
	}
	if compacted {
		d.checkLatestValues(old, got, r.End)
	}
}

func (d *drill) settle() string {
	return d.Eventually(d.World.Opts.Liveness,
		func() string { return cmp.Or(d.World.Objects.Unfinished(), d.World.Diverging()) })
}

// restoreAgain destroys the restored cluster at the moment when its restore was done, or now that it is idle.
func (d *drill) restoreAgain() string {
	// A restored scheduled message can become due at any time, so the cluster may not be idle.
	if d.c.rand.IntN(2) == 0 && !d.hasGrownSinceReadBack() {
		d.World.Objects.AtDisaster = nil
	}
	d.probe(world.ProbeRestoredTwice)
	d.World.Opts.Objects.Disaster, d.World.Opts.Objects.Interrupt = 1, d.source.World.Opts.Objects.Interrupt
	return d.restoreDrill()
}

func (d *drill) hasGrownSinceReadBack() bool {
	return slices.ContainsFunc(d.Final.Logs, func(log checker.FinalLog) bool {
		g := d.World.Objects.Groups[fmt.Sprintf("%s/%d", log.Topic, log.Partition)]
		leader := d.World.LeaderOf(g)
		if leader == nil {
			return true // unknown
		}
		m, ok := leader.Host.Shard().Replica(g).Machine().(*partition.Machine)
		return ok && m.Next() > log.HighWatermark
	})
}
