package faults

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/disk/record"
	"github.com/tapedeck/tapedeck/node"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

// harms are the nemesis' habits that concern disks.
func (m *Nemesis) harms() []habit {
	h := &m.w.Opts.Harm
	return []habit{
		{"full disk", h.Full, h.FullFor, m.drawFull},
		{"failing disk", h.Fail, h.FailFor, m.drawFail},
		{"damage", h.Damage, h.DamageFor, m.drawDamage},
		{"segment damage", h.Damage / 2, 0, m.drawSegmentDamage},
		{"wipe", h.Wipe, h.WipeFor, m.drawWipe},
		{"set back", h.SetBack, h.SetBackFor, m.drawOn(config.StrikeSetBack)},
		{"astray", h.Astray, h.AstrayFor, m.drawOn(config.StrikeAstray)},
	}
}

func (m *Nemesis) drawFull(s *random.Stream) *config.Strike {
	k := &config.Strike{Kind: config.StrikeFull, Node: m.target(s).ID, Free: s.Uint64N(2 * m.w.Opts.Limits.FreeLow)}
	if s.IntN(3) == 0 {
		k.Free = 0
	}
	if m.crowd.Hit(2500) {
		m.fillOthers(m.w.Node(k.Node), m.crowd.About(m.w.Opts.Harm.FullFor))
	}
	return k
}

// fillOthers leaves little room on every disk but one: its node leads on, and takes
// nothing that most replicas have no room for.
func (m *Nemesis) fillOthers(but *world.Node, d time.Duration) {
	for _, n := range m.w.Nodes {
		if n == but || n.Harm.Retired {
			continue
		}
		m.w.Loop.After(time.Millisecond, func() {
			if !m.stopped {
				m.strike(config.Strike{Kind: config.StrikeFull, Node: n.ID, At: m.w.Loop.Now - m.began, For: d,
					Free: m.w.Opts.Limits.FreeLow - 1})
			}
		})
	}
}

// full leaves a disk little room, or none, for a while.
func (m *Nemesis) full(n *world.Node, free uint64) func() {
	watched := n.Harm.Watching
	Fill(n, free)
	if n.Up && !watched && m.w.Opts.Harm.Full == 0 {
		n.WatchDisk()
	}
	return func() {
		n.Disk.Heal()
		m.w.Fault(n.ID, world.KindNotice, "disk space restored")
	}
}

func Fill(n *world.Node, free uint64) {
	n.Harm.Watching, n.Harm.Filled = true, true
	n.Disk.SetFree(free)
	n.World.Fault(n.ID, world.KindNotice, "its disk has %d bytes left", free)
	n.World.Probe("disk full")
}

// drawFail draws a call that is to fail, on some of the files.
func (m *Nemesis) drawFail(s *random.Stream) *config.Strike {
	return &config.Strike{Kind: config.StrikeFail, Node: m.target(s).ID, Call: random.Pick(s, "sync", "sync", "write",
		"read"),
		Where: random.Pick(s, "journal", "segments", "", "checkpoint-", "MANIFEST")}
}

// failDisk makes a call fail. A node that goes on all the same loses its power a
// while later: whatever the failed call was about is not on its disk.
func (m *Nemesis) failDisk(n *world.Node, k *config.Strike) func() {
	Failing(n, DiskCalls[k.Call], k.Where)
	boot := n.Boot
	if k.For == 0 {
		return nil
	}
	return func() {
		if n.Up && n.Boot == boot {
			n.Crash(config.LoseUnsynced)
			n.StartIn(500 * time.Millisecond)
		}
	}
}

func Failing(n *world.Node, op simdisk.Op, where string) {
	n.Disk.Fail(op, where, 1)
	n.World.Fault(n.ID, world.KindNotice, "a call of kind %d on %q will fail", op, where)
	n.World.Probe("disk fails")
}

func (m *Nemesis) drawDamage(s *random.Stream) *config.Strike {
	n, how := m.target(s), s.Uint64()
	if !m.w.MayHarm(n) {
		return nil
	}
	k := &config.Strike{Kind: config.StrikeDamage, Node: n.ID, Draw: how, Unsynced: []string{string(m.w.DrawUnsynced(s))}}
	k.Where = whereDamaged(random.NewStream(how, "damage"))
	k.Stays = s.IntN(2) != 0
	if alone := m.alone.Hit(6000); alone && k.Where == "segments/" {
		k.Stays = false
		m.leaveAlone(n, m.alone.Between(10*time.Second, 15*time.Second))
	}
	return k
}

// leaveAlone isolates a node right after its files were damaged, for long enough that
// its scrub meets the damage and nobody can give the batch.
func (m *Nemesis) leaveAlone(n *world.Node, d time.Duration) {
	m.w.Loop.After(time.Millisecond, func() {
		if !m.stopped {
			m.strike(config.Strike{Kind: config.StrikeIsolate, Node: n.ID, At: m.w.Loop.Now - m.began, For: d})
		}
	})
}

func whereDamaged(s *random.Stream) string { return random.Pick(s, "journal/", "segments/", "") }

// damage stops a node, changes durable bytes of its folder, and starts it, at
// once or later. What the start does not refuse the node must mend by itself.
func (m *Nemesis) damage(n *world.Node, k *config.Strike) func() {
	if !m.w.MayHarm(n) {
		return nil
	}
	n.Crash(k.UnsyncedAt(0))
	draw := random.NewStream(k.Draw, "damage")
	whereDamaged(draw) // it was drawn when the strike was
	if !Corrupt(n, draw, k.Where) {
		n.Start()
		return nil
	}
	if !k.Stays {
		n.Start()
	}
	watchMending(n, n.Disk)
	return func() {
		if !n.Up {
			n.Start()
		}
	}
}

// watchMending looks now and then whether a damaged folder is sound again: the
// scrub, or a reader, met the damage, and another replica had the batch.
func watchMending(n *world.Node, folder *simdisk.Disk) {
	n.World.Loop.After(time.Second, func() {
		switch {
		case !n.Harm.Damaged || n.Harm.Retired || n.Disk != folder:
			return // rebuilt, or gone
		case n.Up && n.Host.Shard().Load().DamagedRanges == 0 && !hasPlaceholder(n) && unsound(n, nil) == "":
			n.Harm.Damaged = false
			n.World.Fault(n.ID, world.KindNotice, "corruption repaired")
			if n.Host.Shard().Load().Repaired > 0 {
				n.World.Probe("damage mended by another replica")
			} else {
				n.World.Probe("damage gone with its file")
			}
			return
		}
		watchMending(n, folder)
	})
}

// unsound says what is wrong in a copy of the folder as it is now; "" is nothing.
// Files of which but, if not nil, says so are let pass.
func unsound(n *world.Node, but func(node.Finding) bool) string {
	return unsoundDisk(n.World, n.Disk.Clone(), but)
}

func unsoundDisk(w *world.World, copied *simdisk.Disk, but func(node.Finding) bool) string {
	copied.Heal()
	copied.Crash(simdisk.CrashMode{Keep: simdisk.KeepAll}, nil)
	fs := copied.FS()
	r, err := node.Verify(fs, w.NewEngine(fs))
	if err != nil {
		return err.Error()
	}
	for _, f := range r.Findings {
		if but == nil || !but(f) {
			return fmt.Sprintf("%s at byte %d: %s", f.File, f.Position, f.Cause)
		}
	}
	return ""
}

// Unmended says what a running node owes to its damaged folder.
func Unmended(n *world.Node) string {
	if !n.Up || !n.Harm.Damaged {
		return ""
	}
	if n.Host.Shard().Load().DamagedRanges > 0 {
		return "a repair does not end"
	}
	return unsound(n, func(f node.Finding) bool { return outlived(n, f.File, f.Position) || expiredGap(n, f) })
}

// expiredGap reports whether a finding is about missing files whose offsets retention has removed.
func expiredGap(n *world.Node, f node.Finding) bool {
	var group model.GroupID
	var end model.Offset
	if _, err := fmt.Sscanf(f.File, "segments/%d", &group); err != nil || n.Host.Shard().Replica(group) == nil {
		return false
	}
	m, ok := n.Host.Shard().Replica(group).Machine().(*partition.Machine)
	if !ok {
		return false
	}
	_, err := fmt.Sscanf(f.Cause, "it begins with offset %d", &end)
	if err != nil {
		_, err = fmt.Sscanf(f.Cause, "batches of [%d, %d)", new(model.Offset), &end)
	}
	if err != nil {
		end = m.HighWatermark() // the last file may be short
	}
	return end <= m.LocalStart()
}

// outlived says that retention let go of what a segment file holds at a position. Nobody reads
// it again; it stays until the next checkpoint, which an idle node is in no hurry for.
func outlived(n *world.Node, file string, position int64) bool {
	dir, name := path.Split(file)
	group, err := strconv.ParseUint(path.Base(dir), 10, 64)
	r := n.Host.Shard().Replica(model.GroupID(group))
	if err != nil || r == nil {
		return false
	}
	m, ok := r.Machine().(world.Holder)
	if !ok {
		return false
	}
	for _, f := range n.Disk.Files() {
		base, next := strings.CutPrefix(f.Name, dir)
		if begins, ok := fileBase(base); next && ok && base > name && begins <= m.LocalStart() {
			n.World.Probe("damage to what retention let go of")
			return true
		}
	}
	data := n.Disk.Bytes(file)
	for i := int(position) + 1; i < len(data); i++ {
		if base, ok := batch.StampOf(data[i:]); ok && base == m.LocalStart() {
			return true
		}
	}
	return false
}

// fileBase is the first offset of a segment file, as its name says.
func fileBase(name string) (model.Offset, bool) {
	digits, _, _ := strings.Cut(name, ".")
	base, err := strconv.ParseUint(digits, 10, 64)
	return model.Offset(base), err == nil
}

// Corrupt changes durable bytes of a node that is down: a bit, a write that did
// not reach its place, or one that reached another's. where restricts it to
// files of a prefix. False: there was nothing that may be damaged.
func Corrupt(n *world.Node, s *random.Stream, where string) bool {
	name, off, size, ok := victim(n, s, where)
	if !ok {
		return false
	}
	old := append([]byte(nil), n.Disk.Bytes(name)[off:off+size]...)
	kind := random.Pick(s, "flipped bit", "flipped bit", "lost write", "misdirected write")
	var err error
	switch kind {
	case "flipped bit":
		err = n.Disk.FlipBit(name, 8*off+s.Int64N(8*size))
	case "lost write":
		err = n.Disk.Overwrite(name, off, make([]byte, min(size, 512)))
	default:
		other := make([]byte, min(size, 512))
		for i := range other {
			other[i] = byte(s.Uint32())
		}
		err = n.Disk.Overwrite(name, off, other)
	}
	if err != nil || string(old) == string(n.Disk.Bytes(name)[off:off+size]) {
		return false
	}
	n.Harm.Damaged = true
	n.World.Harmed++
	n.World.Fault(n.ID, world.KindNotice, "%s in %s at byte %d", kind, name, off)
	n.World.Probe(kind)
	return true
}

// kindOfFile is the folder of a file, or its name without a number.
func kindOfFile(name string) string {
	kind, _, _ := strings.Cut(name, "/")
	return strings.TrimRight(kind, "0123456789")
}

// victim picks a stretch of durable bytes whose damage recovery or a reader can
// see: any of a segment's, a checkpoint's, of MANIFEST and IDENTITY, and of a
// journal those of records that a later one says were durable. Each kind of file is
// as likely as any other: a folder has one manifest and many segments.
func victim(n *world.Node, s *random.Stream, where string) (name string, off, size int64, ok bool) {
	files, kinds := map[string][]string{}, []string(nil)
	for _, f := range n.Disk.Files() {
		if f.Size > 0 && strings.HasPrefix(f.Name, where) && !strings.HasSuffix(f.Name, ".tmp") &&
			!strings.HasPrefix(f.Name, "journal/spare/") && f.Name != node.ScrubFile && f.Name != node.OpenSegmentsFile &&
			f.Name != node.DamageFile {
			kind := kindOfFile(f.Name)
			if files[kind] == nil {
				kinds = append(kinds, kind)
			}
			files[kind] = append(files[kind], f.Name)
		}
	}
	which := s.Uint64()
	if len(kinds) == 0 {
		return "", 0, 0, false
	}
	slices.Sort(kinds)
	names := files[kinds[which%uint64(len(kinds))]]
	name = names[which/uint64(len(kinds))%uint64(len(names))]
	data := n.Disk.Bytes(name)
	if !strings.HasPrefix(name, "journal/") {
		off = int64(nearEdge(s, len(data)))
		return name, off, min(512, int64(len(data))-off), !mayLookTorn(n, name)
	}
	frames, _ := witnessed(data, n.Engine.Unwrap)
	if len(frames) == 0 {
		return "", 0, 0, false
	}
	f := frames[nearEdge(s, len(frames))]
	return name, f[0], f[1], true
}

// mayLookTorn reports whether a file can hold a batch that was synced together with a journal record
// that has no witness. Recovery cannot tell damage to that batch from a torn write.
func mayLookTorn(n *world.Node, name string) bool {
	const flags, group, batchesUnsynced = 33, 36, 3
	if !strings.HasPrefix(name, "segments/") {
		return false
	}
	var last []byte // of the journal's files
	for _, f := range n.Disk.Files() {
		if strings.HasPrefix(f.Name, "journal/0") && f.Size > 0 { // tidwall has a folder for each generation
			last = n.Disk.Bytes(f.Name)
		}
	}
	_, tail := witnessed(last, n.Engine.Unwrap)
	return slices.ContainsFunc(tail, func(f [2]int64) bool {
		header := last[f[0]:]
		return header[flags] == batchesUnsynced &&
			path.Base(path.Dir(name)) == strconv.FormatUint(binary.LittleEndian.Uint64(header[group:]), 10)
	})
}

// nearEdge draws an index below n. Half are the first or the last ones, where rules have their limits.
func nearEdge(s *random.Stream, n int) int {
	edge := min(n-1, random.Pick(s, 0, 0, s.IntN(16)))
	return random.Pick(s, edge, n-1-edge, n-1-edge, s.IntN(n), s.IntN(n), s.IntN(n))
}

// witnessed lists the frames of a journal's file, as [start, length), that later
// frames of the same file say were durable. Its first one, the generation's
// start, is durable before any other is written.
// unwrap is the engine's. tail lists the frames that have no witness.
func witnessed(data []byte, unwrap func(data []byte) (start, end int, ok bool)) (out, tail [][2]int64) {
	const sequence, synced = 8, 16
	castagnoli := crc32.MakeTable(crc32.Castagnoli)
	var frames [][2]int64
	var seqs []uint64
	most := uint64(0)
	for at := 0; at < len(data); {
		start, end, ok := unwrap(data[at:])
		if !ok || end-start < record.HeaderSize {
			break
		}
		f := data[at+start : at+end]
		if crc32.Checksum(f[4:], castagnoli) != binary.LittleEndian.Uint32(f) {
			break // torn by a crash: no witness
		}
		frames = append(frames, [2]int64{int64(at + start), int64(len(f))})
		seqs = append(seqs, binary.LittleEndian.Uint64(f[sequence:]))
		most = max(most, binary.LittleEndian.Uint64(f[synced:]))
		at += end
	}
	for i, f := range frames {
		// The last frame is the witness: of itself it tells nothing.
		if i > 0 && i+1 < len(frames) && seqs[i] <= most {
			out = append(out, f)
		} else if i > 0 {
			tail = append(tail, f)
		}
	}
	return out, tail
}

func (m *Nemesis) drawWipe(s *random.Stream) *config.Strike {
	n := m.target(s)
	if !m.w.MayHarm(n) {
		return nil
	}
	return &config.Strike{Kind: config.StrikeWipe, Node: n.ID, Unsynced: []string{string(m.w.DrawUnsynced(s))}}
}

// wipe stops a node and takes its folder away; it comes back empty.
func (m *Nemesis) wipe(n *world.Node, k *config.Strike) func() {
	if !m.w.MayHarm(n) {
		return nil
	}
	n.Crash(k.UnsyncedAt(0))
	n.Wipe()
	return func() {
		if !n.Up {
			n.Start()
		}
	}
}

// astray starts a node on another folder, as a mistyped path does, and after a while
// on its own again, which has lost nothing. What it gathered in the other one is gone
// then: one copy, unless another disk was harmed since.
func (m *Nemesis) astray(n *world.Node, k *config.Strike) func() {
	if !m.w.MayHarm(n) {
		return nil
	}
	n.Crash(k.UnsyncedAt(0))
	own, other := n.Disk, simdisk.New()
	n.Disk = other
	m.w.Fault(n.ID, world.KindNotice, "started on the wrong data directory")
	m.w.Harmed++
	harmed := m.w.Harmed
	n.Start()
	return func() {
		if n.Disk != other || n.Harm.Retired || m.w.Harmed != harmed && !m.w.MayHarm(n) {
			return
		}
		if n.Up {
			n.Crash(config.KeepUnsynced)
		}
		n.Disk, n.Harm.Damaged = own, false
		n.World.Harmed++
		n.World.Fault(n.ID, world.KindNotice, "original data directory restored")
		n.World.Probe("own folder back")
		n.Start()
	}
}

// setBack takes a copy of a folder, and after a while puts it in its place.
func (m *Nemesis) setBack(n *world.Node) func() {
	if n.Harm.Retired || !n.Up {
		return nil
	}
	old, folder := n.Disk.Clone(), n.Disk
	start, end := n.Host.Shard().Incarnation(), n.Host.Shard().JournalEnd()
	return func() {
		if n.Disk != folder || !m.w.MayHarm(n) || !remembered(m.w, n, start, end) {
			return
		}
		n.Crash(config.KeepUnsynced)
		SetBackTo(n, old)
		n.Harm.Recognizes = func(peer *world.Node) bool { return peer.Host.Shard().Remembers(start, end) }
		n.Start()
	}
}

// remembered says that each other node would know a copy of a folder for an old one.
// Any of them may be whom the copy finds its majority with: one that has forgotten,
// or was cut off since, would help it to take back what the folder promised.
func remembered(w *world.World, n *world.Node, start model.Incarnation, end uint64) bool {
	for _, p := range w.Nodes {
		if p != n && !p.Harm.Retired && (!p.Up || p.Paused || !p.Host.Shard().Remembers(start, end)) {
			return false
		}
	}
	return true
}

// SetBackTo gives a node that is down an earlier state of its folder.
func SetBackTo(n *world.Node, old *simdisk.Disk) {
	old.Crash(simdisk.CrashMode{Keep: simdisk.KeepAll}, nil)
	old.Heal()
	n.Disk, n.Harm.Damaged, n.Harm.Past = old, true, true
	n.World.Harmed++
	n.World.Fault(n.ID, world.KindNotice, "data directory replaced by an old copy")
	n.World.Probe("set back")
}
