package world

import (
	"cmp"
	"math"
	"sort"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
)

const retentionKeeps = "retention keeps its time and bytes"

// retention checks every deletion of messages, whether or not a client reads them. It measures ages
// in the log's own time; the history check compares that time with the true one.
type retention map[model.GroupID]*retainedLog

type retainedLog struct {
	// The strictest limits that the topic has had.
	time  time.Duration
	bytes uint64

	compacts  bool // the topic ever did
	compacted compactedSize

	applied uint64
	next    model.Offset
	appends []appended // of the messages that are kept, oldest first
	seen    []appended // of all messages, with the true time at which a replica first applied them
}

// appended is the append time of the message before an offset.
type appended struct {
	next model.Offset
	at   model.Wall
}

func (r retention) observeTopic(t *model.Topic) {
	if t.IsHidden() { // it trims finished messages; the workloads check that the others survive
		return
	}
	for _, g := range t.Partitions {
		if r[g] == nil {
			r[g] = &retainedLog{time: math.MaxInt64, bytes: math.MaxUint64}
		}
		l := r[g]
		l.compacts = l.compacts || t.Cleanup.Compacts()
		if t.Cleanup.Policy == model.CleanupCompact {
			continue
		}
		l.time = min(l.time, cmp.Or(t.Settings.RetentionTime, model.DefaultRetention))
		l.bytes = min(l.bytes, cmp.Or(t.Settings.RetentionBytes, math.MaxUint64))
	}
}

// deletedBelow returns the offset below which a group may lose messages at any age.
func (n *Node) deletedBelow(g model.GroupID) model.Offset {
	if catalog := n.Host.Shard().Catalog(); catalog != nil && len(n.World.Opts.Topics) > 0 {
		if t, ok := catalog.Topic(n.World.Opts.Topics[0].Name); ok && t.Partitions[0] != g {
			return 0
		}
	}
	return n.World.Deletable
}

// check runs after a replica has applied entries.
func (r retention) check(n *Node, g model.GroupID, applied uint64, m *partition.Machine) {
	l := r[g]
	if l == nil || applied <= l.applied || n.World.wasSetBack() {
		return
	}
	deleted := 0
	for deleted < len(l.appends) && l.appends[deleted].next <= m.ReadStart() {
		deleted++
	}
	size := m.Bytes()
	l.compacted.observe(m) // also before the topic compacts, because only local segments show their size
	if l.compacts {
		size = l.compacted.from(m.ReadStart())
	}
	if deleted > 0 && size < l.bytes && l.appends[deleted-1].next > n.deletedBelow(g) {
		newest := l.appends[deleted-1]
		if age := time.Duration(m.LogTime() - newest.at); age < l.time {
			n.World.Violate(retentionKeeps, "%s group %d deleted offset %d at the age of %v, and keeps %d bytes",
				n.ID, g, newest.next-1, age, size)
		}
	}
	if l.appends = l.appends[deleted:]; m.Next() > max(l.next, m.LogStart()) {
		l.appends = append(l.appends, appended{m.Next(), m.LastAppendTime()})
	}
	if m.Next() > l.next {
		l.seen = append(l.seen, appended{m.Next(), n.World.TrueTime()})
	}
	l.applied, l.next = applied, m.Next()
}

// FirstApplied returns the true time at which a committed message was first applied, if that was observed.
func (w *World) FirstApplied(g model.GroupID, offset model.Offset) (at model.Wall, observed bool) {
	l := w.Invariants.retention[g]
	if l == nil {
		return 0, false
	}
	i := sort.Search(len(l.seen), func(i int) bool { return l.seen[i].next > offset })
	if i == len(l.seen) {
		return 0, false
	}
	return l.seen[i].at, true
}

// checkLag checks that a subscription's lag counts the kept messages from its cursor on.
func (w *World) checkLag(result call.ClientResult) {
	r, ok := result.(*call.GetSubscriptionResult)
	if !ok {
		return
	}
	for _, p := range r.Partitions {
		if from := max(p.Cursor, p.LogStart); p.Err == nil && p.Lag != p.KnownGaps().Count(from, p.HighWatermark) {
			w.Violate("lag counts kept messages", "%s reports %+v", r.Subscription.Ref(), p)
		}
	}
}
