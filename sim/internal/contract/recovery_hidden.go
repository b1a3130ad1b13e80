package contract

import (
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// This file is the part of recoveryCheck that uses hidden groups: topic "c" is compacted and has scheduled messages.

func (d *disaster) keyed(keys ...string) *call.Publish {
	q := &call.Publish{Topic: "c", Messages: d.messages(len(keys))}
	for i, key := range keys {
		q.Messages[i].Key = []byte(key)
	}
	return q
}

func (d *disaster) scheduleKey(key string, delay time.Duration) {
	message := call.ScheduledMessage{Message: d.keyed(key).Messages[0], Delay: delay}
	d.must(&call.Schedule{Topic: "c", Messages: []call.ScheduledMessage{message}})
}

func (d *disaster) createCompacted(settings model.TopicSettings) {
	d.admin(&call.WithOptions{Request: &call.CreateTopic{Name: "c", Settings: settings},
		Options: call.Options{Cleanup: model.Cleanup{Policy: model.CleanupCompact, MaxLag: 2 * time.Second}}})
	d.must(d.keyed("a", "kept", "a"))
	d.scheduleKey("scheduled before", 20*time.Second)
	if d.coin() {
		d.awaitCompaction()
	}
}

func (d *disaster) awaitCompaction() {
	g := d.topic("c").Topic.Partitions[0]
	d.eventually("the topic is compacted", func() bool {
		leader := d.LeaderOf(g)
		if leader == nil {
			return false
		}
		m := leader.Host.Shard().Replica(g).Machine().(*partition.Machine)
		chunks, _ := m.Chunks()
		return len(chunks) > 0 && chunks[len(chunks)-1].End == m.Next()
	})
}

func (d *disaster) checkCompacted() {
	for _, r := range d.plan.Damaged {
		if r.CompactedPartition != "" {
			d.deleteCompacted(r.To)
		}
	}
	update := d.keyed("a")
	d.must(update)
	d.scheduleKey("scheduled after", time.Second)
	want := []string{"a", "scheduled after"}
	if !d.Objects.ChunksLost && !slices.ContainsFunc(d.losses, func(l call.Loss) bool { return l.Empty }) {
		want = append(want, "kept", "scheduled before")
	}
	d.resolves(func() string {
		values := d.compactedValues()
		for _, key := range want {
			if len(values[key]) == 0 {
				return "the compacted topic lacks the key " + key
			}
		}
		return ""
	})
	d.awaitCompaction()
	d.equal("values of a compacted key", d.compactedValues()["a"], []string{string(update.Messages[0].Payload)})
}

// deleteCompacted is the manual's remedy for a compaction that a recovery has stalled.
func (d *disaster) deleteCompacted(before model.Offset) {
	d.Deletable = max(d.Deletable, before)
	d.must(&call.DeleteRecords{Topic: "c", Before: before})
}

// resumeCompaction follows the manual if the survivor lists a page that the lost nodes had deleted from the store.
func (d *disaster) resumeCompaction() {
	if !d.withoutStore {
		return
	}
	d.wait(5 * time.Second) // for a pass to reach the backup
	p := d.topic("c").Partitions[0]
	awaitsPage := p.Compaction != nil && strings.Contains(p.Compaction.Problem, ".page is missing")
	if d.parent.Excused(world.PageStaysLost, awaitsPage) {
		d.deleteCompacted(p.HighWatermark)
	}
}

func (d *disaster) compactedValues() map[string][]string {
	values := map[string][]string{}
	for q := (call.Fetch{Topic: "c", Offset: d.topic("c").Partitions[0].LogStart}); ; {
		r := d.must(new(q)).(*call.FetchResult)
		for _, v := range r.Batches {
			messages, err := v.Messages(world.Decompress)
			d.require(err == nil, "the batch at %d: %v", v.Base(), err)
			for _, m := range messages {
				values[string(m.Key)] = append(values[string(m.Key)], string(m.Payload))
			}
		}
		if r.Next >= r.HighWatermark {
			return values
		}
		d.require(r.Next > q.Offset, "a fetch at %d makes no progress", q.Offset)
		q.Offset = r.Next
	}
}
