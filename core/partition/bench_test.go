package partition

import (
	"encoding/binary"
	"fmt"
	"testing"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
)

// benchHost keeps nothing but proposals under way: the cost measured is the machine's.
type benchHost struct {
	group.Offline
	cat      call.Catalog
	wall     model.Wall
	proposed [][]byte
	replies  int
}

func (h *benchHost) Now() model.Mono                              { return model.Mono(h.wall) }
func (h *benchHost) Wall() model.Wall                             { h.wall++; return h.wall }
func (h *benchHost) WallTrusted() bool                            { return true }
func (h *benchHost) WallShared() bool                             { return true }
func (h *benchHost) Propose(data []byte) bool                     { h.proposed = append(h.proposed, data); return true }
func (h *benchHost) Reply(group.Ref, call.Response, *model.Error) { h.replies++ }
func (h *benchHost) Wake(model.Mono)                              {}
func (h *benchHost) Catalog() call.Catalog                        { return h.cat }
func (h *benchHost) SegmentAppend([]byte)                         {}
func (h *benchHost) SegmentRoll(model.Offset)                     {}

// publishes prepares a machine; each call of once takes a publish from request to
// answer, raft left out.
func publishes(t testing.TB, producer model.ProducerID, size int) (v batch.View, once, check func()) {
	g, m := lead(t, Limits{})
	h := &benchHost{cat: g.Cat, wall: g.WallNow}
	v = batch.Encode([]batch.Message{{Payload: make([]byte, size)}}, from(producer, 1, 0))
	req := call.Append{Batch: v}
	n := 0
	once = func() {
		// The bytes are reused, which only this may do.
		v.StampWith(0, 0, 0)
		setSequence(v, model.Sequence(n))
		n++
		m.Handle(h, group.Ref(n), &req)
		for _, data := range h.proposed {
			m.Apply(h, group.Entry{Data: data})
		}
		h.proposed = h.proposed[:0]
	}
	check = func() {
		if int(m.Next()) < n || h.replies < n {
			t.Fatalf("%d appended, %d answered of %d", m.Next(), h.replies, n)
		}
	}
	return v, once, check
}

func BenchmarkAppendApply(b *testing.B) {
	for _, producer := range []model.ProducerID{0, 1} {
		for _, size := range []int{1 << 10, 64 << 10} {
			b.Run(fmt.Sprintf("producer=%t/bytes=%d", producer > 0, size), func(b *testing.B) {
				v, once, check := publishes(b, producer, size)
				b.ReportAllocs()
				b.SetBytes(int64(len(v)))
				for b.Loop() {
					once()
				}
				check()
			})
		}
	}
}

// BenchmarkAppendApplyIndexed is a small publish that extends the time index.
func BenchmarkAppendApplyIndexed(b *testing.B) {
	g, m := lead(b, Limits{})
	h := &benchHost{cat: g.Cat, wall: g.WallNow}
	content := []batch.Message{{Payload: make([]byte, 1<<10)}}
	v, flags := batch.Encode(content, batch.Options{}), batch.StampVerified|batch.TimesOf(content)
	req := &call.Append{Batch: v}
	for n := 0; b.Loop(); n++ {
		v.StampWith(0, 0, flags)
		m.Handle(h, group.Ref(n), req)
		for _, data := range h.proposed {
			m.Apply(h, group.Entry{Data: data})
		}
		h.proposed = h.proposed[:0]
	}
}

// TestPublishAllocates holds what a batch takes from memory, whatever is in it.
func TestPublishAllocates(t *testing.T) {
	_, once, check := publishes(t, 1, 64<<10)
	if n := testing.AllocsPerRun(1000, once); n > 1 {
		t.Errorf("a publish makes %v allocations", n)
	}
	check()
}

// setSequence changes a batch's sequence in place; only checksums would tell.
func setSequence(v batch.View, s model.Sequence) { binary.LittleEndian.PutUint64(v[64:], uint64(s)) }
