package nodecmd

import (
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node"
	"github.com/tapedeck/tapedeck/node/live"
)

// batchWriter exports a batch's messages from an offset on, and reports whether it could decode them.
type batchWriter func(v batch.View, from model.Offset) (bool, error)

// chunksFrom leaves out the offsets below start.
func chunksFrom(chunks []core.StoredChunk, start model.Offset) (rest []core.StoredChunk) {
	for _, c := range chunks {
		if c.End > start {
			c.From = max(c.From, start)
			rest = append(rest, c)
		}
	}
	return rest
}

// exportChunks writes a partition's compacted messages, which are in a replica of its chunk topic.
func (e *exporter) exportChunks(t *model.Topic, number uint32, chunks []core.StoredChunk,
	write batchWriter) (err error) {
	name := fmt.Sprintf("%s/%d", t.Name, number)
	var store *storedReplica
	i := slices.IndexFunc(e.topics, func(c *model.Topic) bool { return c.Name == model.ChunkTopicName(t.Name) })
	if i >= 0 && int(number) < len(e.topics[i].Partitions) {
		if store, err = e.longestReplica(e.topics[i].Partitions[number]); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	if store == nil {
		e.reportMissing(name, chunks, "this node has no replica of "+model.ChunkTopicName(t.Name)+
			"; add --data with a node that has one")
		return nil
	}
	for len(chunks) > 0 && err == nil {
		n := 1 // one scan reads chunks with rising positions
		for n < len(chunks) && chunks[n].Position > chunks[n-1].Position {
			n++
		}
		err, chunks = e.scanChunks(name, store, chunks[:n], write), chunks[n:]
	}
	return err
}

func (e *exporter) scanChunks(name string, from *storedReplica, chunks []core.StoredChunk, write batchWriter) error {
	store := *from.StoredPartition
	skipTo := func(position model.Offset) {
		n := 0
		for n < len(chunks) && chunks[n].Position < position {
			n++
		}
		if n > 0 && chunks[0].Position < store.LocalStart {
			e.reportMissing(name, chunks[:n], "they are not on this disk; use tapedeck restore or another node")
		} else if n > 0 {
			e.reportMissing(name, chunks[:n], "this node's copy is behind or damaged; export another node")
		}
		chunks = chunks[n:]
	}
	store.LogStart = max(store.LogStart, chunks[0].Position)
	damage, err := node.ScanPartition(from.fs, &store, func(stored batch.View) error {
		if skipTo(stored.Base()); len(chunks) == 0 || chunks[0].Position != stored.Base() {
			return nil
		}
		views, err := chunks[0].Batches(stored, live.NewSlicer().Unpack)
		if err != nil {
			return nil //nolint:nilerr // skipTo reports the chunk
		}
		for i := 0; i < len(views) && err == nil; i++ {
			_, err = write(views[i], chunks[0].From)
		}
		chunks = chunks[1:]
		return err
	})
	if err != nil {
		return err
	}
	skipTo(^model.Offset(0))
	for _, d := range damage {
		e.reportDamage("%s at byte %d: %s", d.File, d.Position, d.Cause)
	}
	return nil
}

func (e *exporter) reportMissing(name string, chunks []core.StoredChunk, cause string) {
	e.reportIncomplete("%s: the compacted messages at offsets %d to %d are not exported, because %s",
		name, chunks[0].From, chunks[len(chunks)-1].End-1, cause)
}
