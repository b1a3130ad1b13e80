package nodecmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/cmd/internal/datadir"
	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/deadletter"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk/journal"
	"github.com/tapedeck/tapedeck/disk/osdisk"
	"github.com/tapedeck/tapedeck/node"
	"github.com/tapedeck/tapedeck/node/live"
)

// ExportCmd prints the messages in data directories of one cluster.
type ExportCmd struct {
	Data  []string `help:"Data directory of a stopped node. Can be repeated." required:"" sep:"none" placeholder:"DIR"`
	Topic string   `help:"Export only this topic (default: all topics)." placeholder:"NAME" env:"-"`

	Scheduled bool `help:"Export the pending scheduled messages instead of the published ones." env:"-"`
}

// exportLine is a message with the name of its topic.
type exportLine struct {
	Topic string `json:"topic"`
	cli.MessageLine
	PartitionChosen bool `json:"partitionChosen,omitempty"` // pub then keeps the partition
}

// isPartitionChosen reports whether the publisher of a message in partition p has overridden the hash of its key, as
// Kafka's producers do.
func isPartitionChosen(v batch.View, key []byte, t *model.Topic, p model.Partition) bool {
	if len(key) == 0 || v.MapVersion() != 0 {
		return false
	}
	if isCopy := v.Producer() >= deadletter.FirstCopyProducer; !isCopy {
		return true
	}
	// A scheduled or redriven message does not record how it was placed.
	hasGrown := t.MapVersion > 1
	return !hasGrown && batch.PartitionIn(t, key) != p
}

// exporter writes messages to stdout and a report to stderr.
type exporter struct {
	dirs    []exportDir
	std     *cli.Stdio
	out     *bufio.Writer
	damaged bool
	// incomplete says that intact directories lack some of the requested messages.
	incomplete bool
	topics     []*model.Topic // including the hidden ones
}

// exportDir is an open data directory.
type exportDir struct {
	fs     *osdisk.FS
	loaded *core.Loaded
}

// storedReplica is a partition in one directory.
type storedReplica struct {
	*core.StoredPartition
	fs *osdisk.FS
}

// open adds a directory.
func (e *exporter) open(dir string) error {
	fs, err := datadir.Open(dir, osdisk.OpenReadOnly)
	if err != nil {
		return err
	}
	loaded, findings, err := node.LoadOffline(fs, journal.ReadOnly(filepath.Join(dir, "journal")))
	if e.dirs = append(e.dirs, exportDir{fs, loaded}); err != nil {
		return fmt.Errorf("read %s: %w", dir, err)
	}
	if len(e.dirs) > 1 && !loaded.SameCluster(e.dirs[0].loaded) {
		return fmt.Errorf("--data: %s belongs to another cluster than the first directory", dir)
	}
	for _, f := range findings {
		e.reportDamage("%s at byte %d: %s; the export ends at the last checkpoint", f.File, f.Position, f.Cause)
	}
	return nil
}

// longestReplica returns the replica of a partition with the highest next offset, or nil if there is none.
// Its ReadStart is the highest of all replicas, because one with the same messages can have missed a deletion.
func (e *exporter) longestReplica(id model.GroupID) (longest *storedReplica, _ error) {
	var readStart model.Offset
	for _, d := range e.dirs {
		p, err := d.loaded.Partition(id)
		if err != nil {
			return nil, err
		}
		if p == nil {
			continue
		}
		if longest == nil || p.End > longest.End {
			longest = &storedReplica{p, d.fs}
		}
		readStart = max(readStart, p.ReadStart)
		longest.ReadStart = readStart
	}
	return longest, nil
}

// reportLostReplica warns if a directory has messages where a recovery has put a gap.
func (e *exporter) reportLostReplica(name string, id model.GroupID, gap batch.View) {
	for _, d := range e.dirs {
		p, _ := d.loaded.Partition(id) // longestReplica has returned any error
		if p != nil && gap.Base() < p.End && p.End < gap.Next() {
			e.reportIncomplete("%s: offsets %d to %d are only in a directory that a recovery has declared lost; "+
				"export that one alone", name, gap.Base(), p.End-1)
		}
	}
}

// Run exports every readable message, and then fails if it found damage or left messages out.
func (c *ExportCmd) Run(ctx context.Context, std *cli.Stdio) error {
	e := &exporter{std: std, out: bufio.NewWriterSize(std.Out, 64<<10)}
	defer func() {
		for _, d := range e.dirs {
			_ = d.fs.Close()
		}
	}()
	for _, dir := range c.Data {
		if err := e.open(dir); err != nil {
			return err
		}
	}
	topics, err := e.dirs[0].loaded.Topics()
	if err != nil {
		return fmt.Errorf("read %s: %w", c.Data[0], err)
	}
	e.topics = slices.Clone(topics)
	topics = slices.DeleteFunc(topics, (*model.Topic).IsHidden)
	if c.Topic != "" {
		if topics = slices.DeleteFunc(topics, func(t *model.Topic) bool { return t.Name != c.Topic }); len(topics) == 0 {
			return fmt.Errorf("--topic: %s has no topic %q", c.Data[0], c.Topic)
		}
	}
	for _, t := range topics {
		export := e.exportTopic
		if c.Scheduled {
			export = e.exportScheduled
		}
		if err := export(ctx, t); err != nil {
			return err
		}
	}
	if e.damaged {
		return errors.New("the directory is damaged, so the export may be incomplete; see above")
	}
	if e.incomplete {
		return errors.New("the export is incomplete; see the warnings above")
	}
	return nil
}

func (e *exporter) exportTopic(ctx context.Context, t *model.Topic) error {
	for number := range t.Partitions {
		if err := e.exportPartition(ctx, t, uint32(number)); err != nil {
			return err
		}
	}
	return e.reportScheduled(t)
}

func (e *exporter) reportDamage(format string, args ...any) {
	e.damaged = true
	e.std.Notef("DAMAGED "+format, args...)
}

// reportIncomplete names messages that the export leaves out, and makes it fail.
func (e *exporter) reportIncomplete(format string, args ...any) {
	e.incomplete = true
	e.std.Notef("warning: "+format, args...)
}

func (e *exporter) exportPartition(ctx context.Context, t *model.Topic, number uint32) error {
	name := fmt.Sprintf("%s/%d", t.Name, number)
	p, err := e.longestReplica(t.Partitions[number])
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if p == nil {
		e.reportIncomplete("%s: not exported, because this node has no replica of it; "+
			"add --data with a node that has one", name)
		return nil
	}
	next, exported := max(p.LogStart, p.ReadStart), 0
	write := func(v batch.View, from model.Offset) (bool, error) {
		if deadletter.IsPrivate(v.Producer(), v.Sequence()) {
			e.std.Notef("%s: offsets %d to %d are left out: they were redriven for one subscription, "+
				"and remain in their dead-letter topic for its retention", name, v.Base(), v.Next()-1)
			return true, ctx.Err()
		}
		var writeErr error
		first, end := v.Span(from, v.Next())
		err := v.Scan(live.NewSlicer().Unpack, first, end, func(i int, stored *batch.Message) bool {
			m := clientMessage(stored)
			m.Partition, m.Offset, m.AppendTime = number, uint64(v.Base())+uint64(i), time.Unix(0, int64(v.AppendTime()))
			writeErr = cli.WriteJSON(e.out, exportLine{Topic: t.Name, MessageLine: cli.LineOf(m),
				PartitionChosen: isPartitionChosen(v, stored.Key, t, model.Partition(number))})
			if writeErr != nil {
				return false
			}
			exported++
			return true
		})
		if err != nil {
			e.reportDamage("%s: cannot decode the batch at offset %d: %v", name, v.Base(), err)
			return false, nil
		}
		if writeErr != nil {
			return false, writeErr
		}
		return true, ctx.Err()
	}
	if chunks := chunksFrom(p.Chunks, p.ReadStart); len(chunks) > 0 {
		if err := e.exportChunks(t, number, chunks, write); err != nil {
			return err
		}
		next = chunks[len(chunks)-1].End
	}
	start := next
	skipTo := func(offset model.Offset) {
		if evicted := min(offset, p.LocalStart); next < evicted {
			e.reportIncomplete("%s: offsets %d to %d are not exported, because they are only in the object store; "+
				"use tapedeck restore", name, next, evicted-1)
			next = evicted
		}
		if next < offset {
			e.reportDamage("%s: offsets %d to %d are missing", name, next, offset-1)
		}
	}
	damage, err := node.ScanPartition(p.fs, p.StoredPartition, func(v batch.View) error {
		if v.Next() <= start {
			return nil
		}
		if v.IsGap() {
			skipTo(v.Base())
			next = v.Next()
			e.reportLostReplica(name, t.Partitions[number], v)
			return nil
		}
		decoded, err := write(v, start)
		if decoded {
			skipTo(v.Base())
			next = v.Next()
		}
		return err
	})
	if err := errors.Join(err, e.out.Flush()); err != nil {
		return err
	}
	skipTo(p.End)
	for _, d := range damage {
		e.reportDamage("%s at byte %d: %s", d.File, d.Position, d.Cause)
	}
	e.std.Notef("%s: exported %s; the next offset is %d", name, cli.Count(exported, "message"), p.End)
	if p.Committed < p.End {
		e.std.Notef("%s: offsets %d to %d are included but may not have been acknowledged", name, p.Committed, p.End-1)
	}
	return nil
}

func clientMessage(m *batch.Message) *client.Message {
	out := &client.Message{Key: m.Key, Payload: m.Payload, Attributes: map[string]string{}, Tombstone: m.IsTombstone()}
	for _, a := range m.Attributes {
		if a.IsID() {
			out.ID = a.Value
		} else {
			out.Attributes[a.Name] = a.Value
		}
	}
	if m.EventTime != 0 {
		out.EventTime = time.Unix(0, int64(m.EventTime))
	}
	return out
}
