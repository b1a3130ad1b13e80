package faults

import (
	"bytes"
	"path"
	"strconv"
	"strings"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

// This file damages whole segment files of one node, within the budget of World.MayHarm, so the
// other replicas keep a good copy. The node must start, and must repair the files (see Unmended).

// segmentFault is damage to one file.
type segmentFault struct {
	name  string // of its probe
	file  string
	apply func(*simdisk.Disk) error
}

func (m *Nemesis) drawSegmentDamage(s *random.Stream) *config.Strike {
	k := &config.Strike{Kind: config.StrikeSegmentDamage, Node: m.target(s).ID, Draw: s.Uint64()}
	if s.IntN(3) == 0 {
		k.Unsynced = []string{string(m.w.DrawUnsynced(s))}
	}
	if !m.w.MayHarm(m.w.Node(k.Node)) {
		return nil
	}
	return k
}

// damageSegments damages up to three files of a running node. If the strike says what
// becomes of unsynced data, the node is down meanwhile.
func (m *Nemesis) damageSegments(n *world.Node, k *config.Strike) {
	if !m.w.MayHarm(n) {
		return
	}
	s := random.NewStream(k.Draw, "segment damage")
	var faults []segmentFault
	for range random.Pick(s, 1, 1, 2, 3) {
		if f, ok := drawSegmentFault(n, s, len(k.Unsynced) == 0); ok {
			faults = append(faults, f)
		}
	}
	if len(faults) == 0 {
		return
	}
	if len(k.Unsynced) > 0 {
		n.Crash(k.UnsyncedAt(0))
		defer n.Start()
	}
	intact := n.Disk.Clone()
	for _, f := range faults {
		if mayLookTorn(n, f.file) || !isCheckpointed(n, intact, f) || f.apply(n.Disk) != nil {
			continue
		}
		n.Harm.Damaged = true
		m.w.Fault(n.ID, world.KindNotice, "%s: %s", f.name, f.file)
		m.w.Probe(f.name)
	}
	if n.Harm.Damaged {
		m.w.Harmed++
		watchMending(n, n.Disk)
	}
}

// DamageMessage corrupts four bytes of the first segment file that holds a payload, or deletes that file. It reports
// whether there is one. It ignores the budget, so it can destroy the last copy.
func DamageMessage(n *world.Node, payload []byte, deleteFile bool) bool {
	at, ok := findMessage(n, payload)
	if !ok {
		return false
	}
	n.World.Destroyed = append(n.World.Destroyed, at.group)
	n.Harm.Damaged = true
	if deleteFile {
		return n.Disk.Delete(at.file) == nil
	}
	return n.Disk.Overwrite(at.file, at.position, []byte("????")) == nil
}

// HasMessage reports whether a segment file holds a payload.
func HasMessage(n *world.Node, payload []byte) bool {
	_, ok := findMessage(n, payload)
	return ok
}

type storedMessage struct {
	group    model.GroupID
	file     string
	position int64
}

func findMessage(n *world.Node, payload []byte) (storedMessage, bool) {
	for _, f := range n.Disk.Files() {
		position := bytes.Index(n.Disk.Bytes(f.Name), payload)
		group, err := strconv.ParseUint(strings.TrimPrefix(path.Dir(f.Name), "segments/"), 10, 64)
		if position >= 0 && err == nil {
			return storedMessage{model.GroupID(group), f.Name, int64(position)}, true
		}
	}
	return storedMessage{}, false
}

// isCheckpointed reports whether the offline check sees a fault. It reads only what a checkpoint
// covers, so it could not tell when other damage is repaired.
func isCheckpointed(n *world.Node, intact *simdisk.Disk, f segmentFault) bool {
	trial := intact.Clone()
	return f.apply(trial) == nil && unsoundDisk(n.World, trial, nil) != ""
}

func drawSegmentFault(n *world.Node, s *random.Stream, running bool) (segmentFault, bool) {
	var files []string
	for _, f := range n.Disk.Files() {
		isActive := strings.HasSuffix(f.Name, ".active")
		mayDamage := strings.HasSuffix(f.Name, ".segment") || (isActive && (!running || hasOnlySmallBatches(n.World)))
		if mayDamage && f.Size >= batch.HeaderSize {
			files = append(files, f.Name)
		}
	}
	if len(files) == 0 {
		return segmentFault{}, false
	}
	file := random.Pick(s, files...)
	content := bytes.Clone(n.Disk.Bytes(file))
	position := nearEdge(s, len(content))
	replace := func(name string, with []byte) (segmentFault, bool) {
		return segmentFault{name, file, func(d *simdisk.Disk) error { return d.Replace(file, with) }}, true
	}
	switch s.IntN(6) {
	case 0:
		return replace("segment truncated", content[:position])
	case 1:
		return replace("segment emptied", nil)
	case 2:
		return segmentFault{"segment deleted", file, func(d *simdisk.Disk) error { return d.Delete(file) }}, true
	case 3:
		spoil := func(d *simdisk.Disk) error { return d.MakeUnreadable(file, int64(position)) }
		return segmentFault{"segment unreadable", file, spoil}, true
	}
	other := bytes.Clone(n.Disk.Bytes(random.Pick(s, files...)))
	if batch.View(other).Base() == batch.View(content).Base() && !isRecognizable(n, file, content, other) {
		return segmentFault{}, false
	}
	return replace("segment misplaced", other)
}

// hasOnlySmallBatches reports whether the journal holds all batches itself. A large one that is written to a
// deleted file just before a crash looks like a torn write.
func hasOnlySmallBatches(w *world.World) bool {
	limit := w.Opts.Limits.StraightBytes
	return limit < 0 || ((limit == 0 || limit >= 64<<10) && w.Opts.Load.Payload <= 200)
}

// isRecognizable reports whether a node can tell its file from another partition's with the same first offset.
// It compares the first append time with its list of segments, from which only the first entry is never merged away.
func isRecognizable(n *world.Node, file string, own, other batch.View) bool {
	group, err := strconv.ParseUint(path.Base(path.Dir(file)), 10, 64)
	r := n.Host.Shard().Replica(model.GroupID(group))
	if err != nil || r == nil {
		return false
	}
	holder, ok := r.Machine().(world.Holder)
	return ok && holder.LocalStart() == own.Base() && own.AppendTime() != other.AppendTime()
}

// hasPlaceholder reports whether a running node has lost a batch that it has not applied yet. Its repair begins only
// then, so no damaged range shows it.
func hasPlaceholder(n *world.Node) bool {
	shard := n.Host.Shard()
	for _, id := range shard.Replicas() {
		r := shard.Replica(id)
		view := r.View()
		for i := view.Applied + 1; i <= view.Last; i++ {
			if _, data, ok := r.Entry(i); ok && batch.IsPlaceholder(data) {
				return true
			}
		}
	}
	return false
}
