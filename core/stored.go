package core

import (
	"errors"
	"fmt"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/compaction"
	"github.com/tapedeck/tapedeck/core/internal/outbox"
	"github.com/tapedeck/tapedeck/core/internal/schedule"
	"github.com/tapedeck/tapedeck/core/meta"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
)

// StoredPartition describes the messages of a partition in a stopped node's data directory.
type StoredPartition struct {
	LogStart, LocalStart model.Offset
	// ReadStart is the first offset that clients can read. Deleted records before it can still be stored, and
	// compacted ones can precede LogStart. It follows deletions that are not known to be committed, too.
	ReadStart model.Offset
	// The node did not record whether the offsets in [Committed, End) were committed. They
	// may still have been acknowledged, because the commit index is written later.
	Committed, End model.Offset
	Segments       SegmentMark  // the offsets in segment files
	Journal        []batch.View // the batches after the checkpoint
	// Chunks hold the compacted messages, in order. They replace the other batches up to the last one's End.
	Chunks []StoredChunk

	outbox *outbox.State // at End
}

// Pending returns the number of scheduled messages that wait in a staging partition.
func (p *StoredPartition) Pending() uint64 { return p.outbox.Open.Count(0, p.End) }

// Releasing reports whether a staging partition has messages that are no longer pending, but may not
// have reached their topic.
func (p *StoredPartition) Releasing() bool { return p.outbox.Sending() }

// Scheduled returns the pending messages in a batch of a staging partition. A later batch can have
// a message again, with the same ID.
func (p *StoredPartition) Scheduled(staging *model.Topic, v batch.View) ([]call.ScheduledMessage, error) {
	records, err := schedule.RecordsFrom(v, v.Base())
	if err != nil {
		return nil, err
	}
	var pending []call.ScheduledMessage
	for i := range records {
		r := &records[i]
		r.Identify(p.outbox.Open.Contains)
		if !p.outbox.Open.Contains(r.ID) {
			continue
		}
		m, err := r.Message()
		if err != nil {
			return nil, err
		}
		m.ID = schedule.FormatID(staging, r.ID)
		pending = append(pending, m)
	}
	return pending, nil
}

// StoredChunk names the message of the chunk topic that holds the offsets [From, End) of a compacted partition.
type StoredChunk struct{ From, End, Position model.Offset }

// Batches unpacks the chunk topic's batch at the chunk's position. The first can start before From.
func (c StoredChunk) Batches(stored batch.View, unpack batch.Unpack) ([]batch.View, error) {
	return (&compaction.Chunk{End: c.End, Position: c.Position}).Batches(&call.ReadResult{Run: stored}, c.From, unpack)
}

func storedChunks(p *partition.Machine) (stored []StoredChunk) {
	chunks, from := p.Chunks()
	for _, c := range chunks {
		stored, from = append(stored, StoredChunk{From: from, End: c.End, Position: c.Position}), c.End
	}
	return stored
}

// Replay makes a group's machine of what the folder holds, as a restart would:
// its checkpoint, then the entries up to and with upto. It says whose replica it
// is. False: there is no such group, or its log does not reach from one to the other.
func (l *Loaded) Replay(id model.GroupID, upto uint64, limits Limits, h group.Host) (m group.Machine,
	self model.ReplicaID, ok bool) {
	g := l.groups[id]
	if g == nil || l.founding == nil {
		return nil, 0, false
	}
	s := Shard{env: env{cfg: Config{Limits: limits.withDefaults()}}, founding: l.founding}
	m = blankMachine(g.definition.group, &s.cfg, s.founding)
	if state := g.loader.Machine(); state != nil {
		if err := m.Restore(state); err != nil {
			return nil, 0, false
		}
	}
	r, _ := g.definition.group.On(l.self, l.disk)
	return m, r.ID, g.loader.Replay(m, h, upto)
}

// SameCluster reports whether two directories belong to one cluster.
func (l *Loaded) SameCluster(other *Loaded) bool {
	return l.Founded() && other.Founded() && l.founding.Cluster == other.founding.Cluster
}

// Topics returns the topics at the end of the metadata log, and those whose deletion is not
// known to be committed.
func (l *Loaded) Topics() (topics []*model.Topic, _ error) {
	g := l.groups[model.MetaGroup]
	if g == nil {
		return nil, errors.New("the directory has no cluster metadata")
	}
	committed, last := g.loader.Indexes()
	names := map[string]bool{}
	for _, upto := range []uint64{last, committed} {
		m, _, ok := l.Replay(model.MetaGroup, upto, Limits{}, &group.Offline{})
		if !ok {
			return nil, errors.New("cannot replay the cluster metadata")
		}
		for _, t := range m.(*meta.Machine).Catalog().Topics() {
			if !names[t.Name] {
				topics, names[t.Name] = append(topics, t), true
			}
		}
	}
	return topics, nil
}

// Partition replays a partition's log. It returns nil if the node has no replica of it.
func (l *Loaded) Partition(id model.GroupID) (*StoredPartition, error) {
	g := l.groups[id]
	if g == nil {
		return nil, nil
	}
	mark, err := g.mark(Limits{}.withDefaults())
	if err != nil {
		return nil, err
	}
	var host group.Offline
	committed, last := g.loader.Indexes()
	atCommit, _, _ := l.Replay(id, committed, Limits{}, &group.Offline{})
	atEnd, _, _ := l.Replay(id, last, Limits{}, &host)
	p, ok := atCommit.(*partition.Machine)
	if !ok {
		return nil, fmt.Errorf("cannot replay group %d as a partition", id)
	}
	// The latest index names the chunks that are most likely still on disk. Its steps are valid even if uncommitted.
	end := atEnd.(*partition.Machine)
	var journal []batch.View
	for _, b := range host.Batches {
		journal = append(journal, b)
	}
	return &StoredPartition{LogStart: p.LogStart(), LocalStart: p.LocalStart(), ReadStart: end.ReadStart(),
		Committed: p.Next(), End: end.Next(), Segments: mark, Journal: journal, Chunks: storedChunks(end),
		outbox: end.Outbox()}, nil
}
