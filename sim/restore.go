package sim

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/simstore"
)

// Invariants of a restore.
const (
	restoredMessages = "a restore recovers the saved messages"
	restoredCursors  = "restored cursors skip nothing"
	restoredIDs      = "a restored cluster reuses no id"
)

// Probes of a restore.
const (
	probeRestored      = "cluster restored"
	probeRestoredTwice = "restored cluster restored"
	probeCursorClamped = "restored cursor clamped"
	probeSourceDeleted = "object of the source cluster deleted"
)

// successor starts a cluster with empty disks on a store. It has no faults until its nemesis starts.
func (r *run) successor(store *simstore.Store, line func(string)) *run {
	o := r.w.opts.clone()
	o.Seed, o.Tape, o.Planned, o.Strikes = o.Seed+1<<40, nil, true, nil
	o.Operator = OperatorOptions{Retention: o.Operator.Retention}
	// A restore relies on complete listings. Frequent crashes interrupt it.
	o.Objects.Stale, o.Objects.Disaster, o.Objects.Interrupt = 0, 0, 10*o.Objects.Interrupt
	w := newWorld(o, View{Line: line})
	w.loop.now, w.probes = r.w.loop.now, r.w.probes
	w.objects.attach(store)
	w.objects.damaged, w.objects.restored = r.w.objects.damaged, true
	for _, n := range w.nodes {
		n.start()
	}
	return &run{w: w, rec: &recorder{w: w}, counts: r.counts, processed: map[message]bool{}}
}

// restore repeats a Restore call until it is done or refused.
func (r *run) restore(c *client, q *call.Restore, done answer) {
	r.w.objects.ownsSource = q.TakeOwnership
	c.ask(q, 3*time.Second, func(result call.ClientResult, err *model.Error) {
		if err == nil && result.(*call.RestoreStatus).Done || err != nil && !err.Retryable() {
			done(result, err)
			return
		}
		c.later(200*time.Millisecond, func() { r.restore(c, q, done) })
	})
}

// drill restores a finished run's backup in a new cluster and compares the two.
type drill struct {
	*run
	source *run
	saved  *objects // the source's view of the store at the disaster
	exact  bool     // the source was idle then, so its cursors were all saved
	c      *client
	report *call.RestoreStatus
}

// restoreDrill returns what the restored cluster failed to do in time, or "".
func (r *run) restoreDrill() string {
	saved := *r.w.objects
	if saved.store == nil || r.w.opts.Objects.Disaster == 0 || r.w.broken != nil {
		return ""
	}
	if saved.store = cmp.Or(saved.atDisaster, saved.store); saved.newestManifest(model.MetaGroup).group == 0 {
		return ""
	}
	d := &drill{run: r.successor(saved.store.Clone(), r.w.trace.Line), source: r, saved: &saved,
		exact: saved.atDisaster == nil}
	defer d.w.closeEngines()
	d.c = d.newClient("restore")
	var stuck string
	for _, phase := range []func() string{d.restoreUnderFaults, d.checkCursors, d.checkIDs, d.resume, d.checkMessages,
		d.settle, d.restoreAgain} {
		if stuck == "" && d.w.broken == nil {
			stuck = phase()
		}
	}
	r.w.trace.note(r.w.loop.now, 0, kindPhase, d.w.trace.Hash())
	if r.w.broken = d.w.broken; stuck != "" {
		return "restore: " + stuck
	}
	return ""
}

// call makes a call until it succeeds.
func (d *drill) call(q call.Client) (result call.ClientResult, stuck string) {
	stuck = d.until(d.must(d.c, q, func(r call.ClientResult) { result = r }), fmt.Sprintf("%T", q))
	return result, stuck
}

func (d *drill) restoreUnderFaults() string {
	w, finished := d.w, false
	nemesis := w.startNemesis()
	// This message must not get an offset before the partition has been restored.
	d.must(d.newClient("early"), &call.Publish{Topic: w.opts.Topics[0].Name, HasPartition: true,
		Messages: []batch.Message{{Payload: []byte("early")}}}, nil)
	q := &call.Restore{Source: d.saved.clusterID, TakeOwnership: d.c.rand.IntN(2) == 0}
	d.restore(d.c, q, func(result call.ClientResult, err *model.Error) {
		if finished = true; err != nil {
			w.violate(restoredMessages, "the restore was refused: %v", err)
			return
		}
		w.probe(probeRestored)
		d.report = result.(*call.RestoreStatus)
		w.objects.atDisaster = w.objects.store.Clone()
	})
	w.run(15*time.Second, func() bool { return finished })
	nemesis.stop()
	w.choices = nil
	return d.until(&finished, "the restore")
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
	for _, old := range d.source.final.Subscriptions {
		i := slices.IndexFunc(d.report.Subscriptions,
			func(s call.RestoredSubscription) bool { return s.Ref == old.Subscription })
		if i < 0 {
			if d.exact {
				d.w.violate(restoredCursors, "subscription %s is missing", old.Subscription)
			}
			continue
		}
		result, stuck := d.call(&call.GetSubscription{Subscription: old.Subscription})
		if result == nil {
			return stuck
		}
		got := result.(*call.GetSubscriptionResult)
		if d.refs = append(d.refs, old.Subscription); d.report.Subscriptions[i].Clamped > 0 {
			d.probe(probeCursorClamped)
		}
		if got.Subscription.ID <= d.report.Subscriptions[i].SourceID {
			d.w.violate(restoredIDs, "subscription %s has id %d", old.Subscription, got.Subscription.ID)
		}
		for _, p := range got.Partitions {
			end := d.recovered(got.Subscription.TopicName, p.Partition).End
			behind := func(c checker.Cursor) bool { return c.Partition == p.Partition && p.Cursor < min(c.Offset, end) }
			if p.Cursor > end || d.exact && slices.ContainsFunc(old.Partitions, behind) {
				d.w.violate(restoredCursors, "%s partition %d: cursor %d, recovered end %d, original cursors %v",
					old.Subscription, p.Partition, p.Cursor, end, old.Partitions)
			}
		}
	}
	return ""
}

func (d *drill) checkIDs() string {
	result, stuck := d.call(&call.OpenProducerCall{Name: "restored"})
	catalog, why := d.w.catalog()
	if result == nil || why != "" {
		return stuck
	}
	for _, log := range d.source.final.Logs {
		for _, m := range log.Messages {
			if _, valid := catalog.Producer(m.Producer); valid || m.Producer >= result.(*call.OpenProducerCallResult).ID {
				d.w.violate(restoredIDs, "the source's producer id %d is valid or will be assigned again", m.Producer)
			}
		}
	}
	return ""
}

// resume publishes to every partition, restarts all nodes, and consumes every subscription to its end.
func (d *drill) resume() string {
	for _, p := range d.report.Partitions {
		result, stuck := d.call(&call.Publish{Topic: p.Topic, HasPartition: true, Partition: p.Partition,
			Messages: []batch.Message{{Payload: []byte("new")}}})
		if result == nil {
			return stuck
		}
	}
	for _, n := range d.w.nodes {
		n.crash(d.w.drawUnsynced(d.c.rand))
		n.start()
	}
	c := d.newClient("resumed")
	defer func() { c.dead = true }()
	for _, ref := range d.refs {
		d.consume(c, ref)
	}
	return d.eventually(d.w.opts.Liveness, d.undrained(d.c))
}

func (d *drill) consume(c *client, ref string) {
	again := func(call.ClientResult, *model.Error) { c.later(time.Millisecond, func() { d.consume(c, ref) }) }
	d.must(c, &call.Pull{Subscription: ref, Member: "resumed", Wait: time.Second}, func(result call.ClientResult) {
		pulled := result.(*call.PullResult)
		ack := &call.Ack{Subscription: ref, Member: pulled.Member, Generation: pulled.Generation}
		for _, r := range pulled.Ranges {
			for o := r.From; o < r.To; o++ {
				ack.Offsets = append(ack.Offsets, call.PartitionOffset{Partition: r.Partition, Offset: o})
			}
		}
		c.ask(ack, 3*time.Second, again)
	})
}

func (d *drill) checkMessages() string {
	if stuck := d.readBack(d.c); stuck != "" || d.w.broken != nil {
		return stuck
	}
	for _, old := range d.source.final.Logs {
		i := slices.IndexFunc(d.final.Logs,
			func(l checker.FinalLog) bool { return l.Topic == old.Topic && l.Partition == old.Partition })
		if i >= 0 {
			d.compare(&old, &d.final.Logs[i])
		} else if d.exact {
			d.w.violate(restoredMessages, "%s/%d is missing", old.Topic, old.Partition)
		}
	}
	return ""
}

func (d *drill) compare(old, got *checker.FinalLog) {
	r := d.recovered(old.Topic, old.Partition)
	g := d.saved.groups[fmt.Sprintf("%s/%d", old.Topic, old.Partition)]
	manifest := d.saved.newestManifest(g)
	for _, state := range d.saved.history[g] {
		if state.applied <= uint64(manifest.first) && r.End < state.tieredEnd {
			d.w.violate(restoredMessages, "%s/%d ends at %d instead of %d", old.Topic, old.Partition, r.End, state.tieredEnd)
		}
	}
	if got.HighWatermark < r.End || !d.retains() && got.LogStart > 0 ||
		len(got.Messages) != int(got.HighWatermark-got.LogStart) {
		d.w.violate(restoredMessages, "%s/%d has %d messages in [%d, %d), but the report says [%d, %d)",
			old.Topic, old.Partition, len(got.Messages), got.LogStart, got.HighWatermark, r.Start, r.End)
		return
	}
	for _, m := range old.Messages {
		if got.LogStart <= m.Offset && m.Offset < r.End && got.Messages[m.Offset-got.LogStart] != m {
			d.w.violate(restoredMessages, "%s/%d has %+v instead of %+v", old.Topic, old.Partition,
				got.Messages[m.Offset-got.LogStart], m)
		}
	}
}

func (d *drill) settle() string {
	return d.eventually(d.w.opts.Liveness, func() string { return cmp.Or(d.w.objects.unfinished(), d.w.diverging()) })
}

// restoreAgain sometimes destroys the restored cluster at the moment when its restore was done.
func (d *drill) restoreAgain() string {
	if d.c.rand.IntN(4) > 0 {
		return ""
	}
	d.probe(probeRestoredTwice)
	d.w.opts.Objects.Disaster, d.w.opts.Objects.Interrupt = 1, d.source.w.opts.Objects.Interrupt
	return d.restoreDrill()
}
