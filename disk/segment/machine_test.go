package segment

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

// machine compares a store with a list of batches, over crashes and full disks.
type machine struct {
	d       *simdisk.Disk
	s       *Store
	batches []batch.View // stored ones, adjacent
	rolls   []model.Offset
	end     model.Offset
	time    model.Wall
	// The manifest's, as of the last checkpoint.
	start, durable model.Offset

	// What a raft log has behind end, and what of it the journal names: each as long as
	// its generation is there.
	log        []batch.View
	named      []namedBatch
	generation uint64
}

type namedBatch struct {
	place      Place
	bytes      batch.View
	generation uint64
}

func (m *machine) open(t *rapid.T) {
	s, err := open(m.d.FS(), dir, m.start, m.durable, 500, m.names(t))
	if err != nil {
		t.Fatalf("open [%d, %d): %v", m.start, m.durable, err)
	}
	m.s, m.log = s, nil
	for len(m.batches) > 0 && m.batches[len(m.batches)-1].Next() > m.durable {
		m.batches = m.batches[:len(m.batches)-1]
	}
	m.end = m.durable
	if m.start == m.durable {
		m.batches = nil
	}
	for len(m.batches) > 0 && m.batches[0].Next() <= s.Start() {
		m.batches = m.batches[1:]
	}
	for len(m.rolls) > 0 && m.rolls[len(m.rolls)-1] > m.end {
		m.rolls = m.rolls[:len(m.rolls)-1]
	}
}

// try runs a write that a full disk may fail, and tries it again with room.
func (m *machine) try(t *rapid.T, f func() error) {
	err := f()
	if errors.Is(err, disk.ErrNoSpace) {
		m.check(t)
		m.d.SetFree(1 << 30)
		err = f()
	}
	if err != nil {
		t.Fatal(err)
	}
}

// names reads all that the journal names, as a start does.
func (m *machine) names(t *rapid.T) map[string]uint64 {
	named := map[string]uint64{}
	for _, n := range m.named {
		b, file, err := Fetch(m.d.FS(), dir, n.place)
		if err != nil || !bytes.Equal(b, n.bytes) {
			t.Fatalf("the journal's batch at offset %d: %d bytes of %d, %v", n.bytes.Base(), len(b), len(n.bytes), err)
		}
		named[file] = max(named[file], n.generation)
	}
	return named
}

func (m *machine) batch(t *rapid.T, base model.Offset) batch.View {
	m.time += model.Wall(rapid.IntRange(0, 3).Draw(t, "later"))
	return make1(base, m.time, rapid.IntRange(1, 3).Draw(t, "count"), rapid.IntRange(0, 400).Draw(t, "size"))
}

// append commits what is next in the log, or something else that makes it void.
func (m *machine) append(t *rapid.T) {
	var b batch.View
	if len(m.log) > 0 && rapid.IntRange(0, 9).Draw(t, "other") > 0 {
		b, m.log = m.log[0], m.log[1:]
	} else {
		b, m.log = m.batch(t, m.end), nil
	}
	m.try(t, func() error { return m.s.Append(b) })
	m.batches, m.end = append(m.batches, b), b.Next()
}

// straight adds to the log, mostly behind what is there.
func (m *machine) straight(t *rapid.T) {
	if len(m.log) > 0 && rapid.IntRange(0, 9).Draw(t, "conflict") == 0 {
		m.log = m.log[:rapid.IntRange(0, len(m.log)-1).Draw(t, "keep")]
	}
	base := m.end
	if n := len(m.log); n > 0 {
		base = m.log[n-1].Next()
	}
	b := m.batch(t, base)
	rule := Rule{Batch: rapid.SampledFrom([]int{1, 300}).Draw(t, "least"), Segment: 700 * leastPart}
	place, ok, err := m.s.Straight(b, m.generation, rule)
	if err == nil {
		err = m.s.SyncStraight()
	}
	if errors.Is(err, disk.ErrNoSpace) {
		m.crash(t) // the node stops
		m.d.SetFree(1 << 30)
		return
	}
	if err != nil {
		t.Fatal(err)
	}
	m.log = append(m.log, b)
	if ok {
		m.named = append(m.named, namedBatch{place, b, m.generation})
	}
}

func (m *machine) roll(t *rapid.T) {
	m.try(t, func() error { return m.s.Roll(m.end) })
	m.rolls = append(m.rolls, m.end)
}

// checkpoint makes all durable, writes the manifest, and drops below its start.
func (m *machine) checkpoint(t *rapid.T) {
	m.generation++
	if rapid.Bool().Draw(t, "meanwhile") {
		m.straight(t)
	}
	if err := m.s.Sync(); err != nil {
		t.Fatal(err)
	}
	for len(m.batches) > 0 && m.batches[0].Next() <= min(m.start, m.s.Start()) {
		m.batches = m.batches[1:] // the sync resumed an earlier drop
	}
	m.s.Settled(m.generation)
	m.named = slices.DeleteFunc(m.named, func(n namedBatch) bool { return n.generation < m.generation })
	m.durable = m.end
	m.start = max(m.start, m.s.Start())
	if len(m.rolls) > 0 && rapid.Bool().Draw(t, "drop") {
		m.start = max(m.start, rapid.SampledFrom(m.rolls).Draw(t, "start"))
		if err := m.s.Drop(m.start); err != nil {
			t.Fatal(err)
		}
		for len(m.batches) > 0 && m.batches[0].Next() <= m.s.Start() {
			m.batches = m.batches[1:]
		}
	}
}

func (m *machine) reset(t *rapid.T) {
	m.end += model.Offset(rapid.IntRange(0, 10).Draw(t, "gap"))
	m.start, m.durable, m.batches, m.rolls, m.log = m.end, m.end, nil, nil, nil
	if err := m.s.Reset(m.end); err != nil {
		t.Fatal(err)
	}
}

func (m *machine) crash(t *rapid.T) {
	if kills := rapid.IntRange(0, 2).Draw(t, "kills"); kills > 0 { // unsynced changes stay in the page cache
		for range kills {
			m.open(t)
		}
		return
	}
	rng := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "crash"), 0))
	m.d.Crash(simdisk.CrashMode{Keep: rapid.SampledFrom([]simdisk.Keep{0, 1, 2}).Draw(t, "keep")}, rng)
	m.open(t)
}

func (m *machine) full(t *rapid.T) {
	m.d.SetFree(rapid.Uint64Range(0, 1500).Draw(t, "free"))
}

// check holds the store to the list.
func (m *machine) check(t *rapid.T) {
	if m.s.End() != m.end {
		t.Fatalf("end is %d, want %d", m.s.End(), m.end)
	}
	start := m.end
	if len(m.batches) > 0 {
		start = m.batches[0].Base()
	}
	if m.s.Start() != start {
		t.Fatalf("start is %d, want %d", m.s.Start(), start)
	}
	segs := m.s.segments()
	for i := 1; i < len(segs); i++ {
		if segs[i].Start != segs[i-1].End || !segs[i-1].Rolled {
			t.Fatalf("segments %+v", segs)
		}
	}
	m.names(t)
	for _, b := range m.batches {
		run, err := m.s.Read(b.Next()-1, 1)
		if err != nil || !bytes.Equal(run, b) {
			t.Fatalf("read %d: %d bytes, %v", b.Next()-1, len(run), err)
		}
	}
}

func (m *machine) read(t *rapid.T) {
	offset := model.Offset(rapid.IntRange(0, int(m.end)+2).Draw(t, "offset"))
	most := rapid.IntRange(0, 5000).Draw(t, "max")
	run, err := m.s.Read(offset, most)
	switch {
	case offset < m.s.Start():
		if !errors.Is(err, errBelowStart) {
			t.Fatalf("read %d below start %d: %v", offset, m.s.Start(), err)
		}
		return
	case err != nil:
		t.Fatal(err)
	case offset >= m.end && len(run) == 0:
		return
	}
	vs, err := batch.Split(run)
	if err != nil || len(vs) == 0 || vs[0].Base() > offset || vs[0].Next() <= offset || len(vs) > 1 && len(run) > most {
		t.Fatalf("read %d of at most %d gave %d batches in %d bytes, %v", offset, most, len(vs), len(run), err)
	}
	i := 0
	for m.batches[i].Base() != vs[0].Base() {
		i++
	}
	for j, v := range vs {
		if !bytes.Equal(v, m.batches[i+j]) {
			t.Fatalf("read %d: batch %d is not what was written", offset, j)
		}
	}
}

func (m *machine) readAt(t *rapid.T) {
	at := model.Wall(rapid.IntRange(0, int(m.time)+1).Draw(t, "at"))
	run, err := m.s.ReadAt(at)
	if err != nil {
		t.Fatal(err)
	}
	var want batch.View
	for _, b := range m.batches {
		if b.AppendTime() >= at {
			want = b
			break
		}
	}
	if !bytes.Equal(run, want) {
		t.Fatalf("read at %d gave %d bytes, want %d", at, len(run), len(want))
	}
}

func TestMachine(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &machine{d: simdisk.New(), generation: 1}
		m.open(t)
		t.Repeat(map[string]func(*rapid.T){
			"append": m.append, "append more": m.append, "append again": m.append, "roll": m.roll,
			"straight": m.straight, "straight again": m.straight, "straight more": m.straight,
			"checkpoint": m.checkpoint, "reset": m.reset, "crash": m.crash, "full": m.full,
			"read": m.read, "read at": m.readAt, "": m.check,
		})
	})
}
