package refmodel

import (
	"maps"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// Restore is the loss of the cluster, after its clients' changes were saved, and its replacement.
type Restore struct {
	At            time.Duration             // of the loss
	Ends          map[string][]model.Offset // of the recovered logs, by topic name and by subscription
	Subscriptions map[string]Assignment     // in the new cluster
}

// restore keeps what docs/operations/backup.md lists as saved.
func (s *step) restore(r Restore) {
	s.producers, s.rules, s.tokens = nil, nil, nil
	s.declarations = nil
	for key, count := range s.letters { // order: each by itself
		s.letters[key] = letterCount{most: count.most}
	}
	for i := range s.topics {
		t := &s.topics[i]
		t.restorePending(r.Ends)
		ends := r.Ends[t.name]
		if d := find(s.subscriptions, func(d *sub) bool { return d.topic == t.id }); d != nil {
			ends = r.Ends[d.ref]
		}
		expectEqual("partitions of "+t.name, len(ends), len(t.logs))
		for p := 0; p < len(ends) && t.name != DeadLetterTopic; p++ {
			expect(int(ends[p]) <= len(t.logs[p].messages), "%s/%d ends at %d", t.name, p, ends[p])
			t.logs[p] = partitionLog{messages: t.logs[p].messages[:ends[p]]}
		}
	}
	expectEqual("subscriptions", len(r.Subscriptions), len(s.subscriptions))
	for i := range s.subscriptions {
		d := &s.subscriptions[i]
		d.restore(r.Subscriptions[d.ref], r.Ends[d.ref])
	}
}

func (d *sub) restore(a Assignment, ends []model.Offset) {
	expect(a.View.Generation > d.generation, "%s is at generation %d again", d.ref, a.View.Generation)
	d.id, d.generation, d.members, d.delivery = a.ID, a.View.Generation, nil, 0
	d.settings.Push = restoredPush(d.settings.Push)
	for p, old := range d.partitions {
		d.partitions[p] = partition{messages: make([]message, ends[p]), fence: a.View.Partitions[p].Fence}
		for offset := range ends[p] {
			// The broker's own acks can be too recent for the backup.
			m := old.messages[offset]
			d.partitions[p].messages[offset] = message{acked: m.acked && !m.maybeAcked, maybeAcked: m.maybeAcked}
		}
	}
	d.snapshots = maps.Clone(d.snapshots)
	for name, cursors := range d.snapshots { // order: each by itself
		d.snapshots[name] = make([]model.Offset, len(ends)) // later partitions are at 0
		for p := range cursors {
			d.snapshots[name][p] = min(cursors[p], ends[p])
		}
	}
}
