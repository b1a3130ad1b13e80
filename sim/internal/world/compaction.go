package world

import (
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/core/replica"
)

const (
	chunksOutliveIndex = "chunks outlive their references"
	chunksAreCompact   = "chunks hold one message per key"
)

// compactionChecks compare a partition's index of chunks with the partition that stores them. An audit
// cannot, because the two are different raft groups.
type compactionChecks struct {
	byOwner, byChunkGroup map[model.GroupID]*compactedLog
	catalogIndex          uint64 // the highest metadata entry whose topics were observed
}

// compactedLog is the newest state of a compacted partition that any replica has applied.
type compactedLog struct {
	owner, chunkGroup model.GroupID
	applied           uint64
	positions         map[model.Offset]bool // of the chunks in the index
	unused            model.Offset          // above all positions that the index has had
	uploads           bool                  // the partition had objects before its latest entries

	// createdAfter is a metadata entry before the chunk topic's creation.
	createdAfter uint64

	// stored has the batches of the chunk group by position, except those that were imported by a restore.
	stored map[model.Offset]batch.View
}

func newCompactionChecks() compactionChecks {
	return compactionChecks{byOwner: map[model.GroupID]*compactedLog{}, byChunkGroup: map[model.GroupID]*compactedLog{}}
}

func (c *compactionChecks) observeCatalog(cat call.Catalog, applied uint64) {
	for _, t := range cat.Topics() {
		c.observeTopic(cat, t)
	}
	c.catalogIndex = max(c.catalogIndex, applied)
}

func (c *compactionChecks) observeTopic(cat call.Catalog, t *model.Topic) {
	if t.Cleanup.Policy == 0 {
		return
	}
	for p, g := range t.Partitions {
		chunkGroup, ok := model.ChunkGroup(cat, t.ID, model.Partition(p))
		if ok && c.byOwner[g] == nil {
			l := &compactedLog{owner: g, chunkGroup: chunkGroup, stored: map[model.Offset]batch.View{}}
			l.createdAfter = c.catalogIndex
			c.byOwner[g], c.byChunkGroup[chunkGroup] = l, l
		}
	}
}

func (c *compactionChecks) noteCommitted(g model.GroupID, entry []byte) {
	l := c.byChunkGroup[g]
	if l == nil {
		return
	}
	if _, isBatch := batch.StampOf(entry); isBatch {
		l.stored[batch.View(entry).Base()] = entry
	}
}

// NotePlan allows the loss of chunks if the plan of a recovery has warned of it. See "Damaged files" in
// docs/reference/storage.md.
func (w *World) NotePlan(plan *call.RecoveryStatus) {
	for _, r := range plan.Damaged {
		if r.CompactedPartition != "" {
			w.Objects.ChunksLost = true
		}
	}
}

func (w *World) mayLackChunks() bool {
	b := w.Objects
	return w.wasSetBack() || w.Excused(recoveryLosesChunks, b.ChunksLost) ||
		w.Excused(restoreLacksObjects, b.Restored && b.Damaged)
}

// check runs after a replica of any partition has applied entries.
func (c *compactionChecks) check(n *Node, view *replica.View, m *partition.Machine) {
	isCompacted := c.byOwner[view.Group] != nil || c.byChunkGroup[view.Group] != nil
	if !isCompacted || n.World.mayLackChunks() {
		return
	}
	if l := c.byOwner[view.Group]; l != nil && view.Applied > l.applied {
		l.applied = view.Applied
		l.checkIndex(n, m)
	}
	l := c.byChunkGroup[view.Group]
	if l == nil {
		return
	}
	first := l.unused
	for position := range l.positions { // order: it is a minimum
		first = min(first, position)
	}
	if len(l.positions) > 0 && m.ReadStart() > first {
		n.World.Violate(chunksOutliveIndex, "%s group %d starts at %d, but group %d needs the chunk at %d",
			n.ID, view.Group, m.ReadStart(), l.owner, first)
	}
}

func (l *compactedLog) checkIndex(n *Node, m *partition.Machine) {
	w := n.World
	chunks, _ := m.Chunks()
	positions, unused := make(map[model.Offset]bool, len(chunks)), l.unused
	for i := range chunks {
		position := chunks[i].Position
		positions[position] = true
		if l.positions[position] {
			continue
		}
		if position < l.unused {
			w.Violate(chunksOutliveIndex, "%s group %d adds the chunk at %d after the one at %d, so it may be deleted",
				n.ID, l.owner, position, l.unused-1)
		}
		if tiered := w.Objects.partitions[l.chunkGroup]; l.uploads && (tiered == nil || tiered.TieredEnd <= position) {
			w.Violate(chunksOutliveIndex, "%s group %d adds the chunk at %d before its upload", n.ID, l.owner, position)
		}
		mustBeSaved := l.uploads && l.createdAfter > 0 && !w.Objects.Damaged
		if mustBeSaved && uint64(w.Objects.NewestManifest(model.MetaGroup).First) <= l.createdAfter {
			w.Violate(chunksOutliveIndex, "%s group %d adds the chunk at %d before the catalog's backup has its topic",
				n.ID, l.owner, position)
		}
		unused = max(unused, position+1)
	}
	if unused > l.unused {
		l.checkKeys(n, m)
	}
	l.positions, l.unused = positions, unused
	l.uploads = l.uploads || m.TieredEnd() > m.LogStart()
}

// checkKeys reads the compacted messages. Only a private copy may follow another message of its key.
func (l *compactedLog) checkKeys(n *Node, m *partition.Machine) {
	chunks, from := m.Chunks()
	seen := map[string]model.Offset{}
	for i := range chunks {
		chunk, start := &chunks[i], from
		from = chunk.End
		stored := l.stored[chunk.Position]
		if stored == nil {
			continue // it left the smallest log window within the step that applied it
		}
		batches, err := chunk.Batches(&call.ReadResult{Run: stored}, start, Decompress)
		if err != nil {
			n.World.Violate(chunksAreCompact, "%s group %d: the chunk that ends at %d: %v", n.ID, l.owner, chunk.End, err)
			return
		}
		for _, v := range batches {
			messages, _ := v.Messages(Decompress) // compaction keeps an undecodable batch whole
			for k := range messages {
				key, offset := string(messages[k].Key), v.Base()+model.Offset(k)
				if key == "" || offset < start {
					continue
				}
				if earlier, ok := seen[key]; ok && !isPrivateCopy(v) {
					n.World.Violate(chunksAreCompact, "%s group %d has key %q at the compacted offsets %d and %d",
						n.ID, l.owner, key, earlier, offset)
				}
				seen[key] = offset
			}
		}
	}
}

// isPrivateCopy reports whether a redrive has sent a batch to one subscription. See core/internal/outbox.
func isPrivateCopy(v batch.View) bool {
	const firstAudience = 1 << 20
	return v.Producer() >= FirstOutboxProducer && v.Sequence() >= firstAudience
}

// FirstOutboxProducer plus its group is the producer of the messages that a partition releases or redrives.
const FirstOutboxProducer = 1 << 63
