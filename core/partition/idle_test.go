package partition

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group/grouptest"
	"github.com/tapedeck/tapedeck/core/model"
)

func putBatches(t testing.TB, h *grouptest.Host, id model.ProducerID, n int) {
	for i := range n {
		put(t, h, messages(1, from(id, 1, model.Sequence(i))))
	}
}

func TestAnIdleProducerKeepsItsLastBatches(t *testing.T) {
	for _, clockIsWrong := range []bool{false, true} {
		h, m := lead(t, Limits{})
		if clockIsWrong {
			h, m = leadUntrusted(t, Limits{})
		}
		putBatches(t, h, 1, 70)
		pass(h, model.ProducerIdle-time.Minute, time.Minute)
		if got := put(t, h, messages(1, from(1, 1, 6))); !got.Duplicate {
			t.Fatalf("before the hour: %+v", got)
		}
		pass(h, 3*time.Minute, time.Minute)
		for sequence := range model.Sequence(65) {
			_, err := h.Do(&call.Append{Batch: messages(1, from(1, 1, sequence)), Start: true})
			wantErr(t, err, model.FailedPrecondition, model.ReasonSequenceTooOld)
		}
		for sequence := model.Sequence(65); sequence <= 70; sequence++ {
			got := put(t, h, messages(1, from(1, 1, sequence)))
			if got.Base != model.Offset(sequence) || got.Duplicate != (sequence < 70) {
				t.Errorf("sequence %d: %+v", sequence, got)
			}
		}
		if m.Next() != 71 {
			t.Errorf("the log ends at %d", m.Next())
		}
	}
}

func TestMoreProducersBecomeIdleThanOneCommandShortens(t *testing.T) {
	h, m := lead(t, Limits{})
	for id := range model.ProducerID(3 * maxShortened) {
		putBatches(t, h, 1+id, model.IdleProducerMemory+1)
	}
	pass(h, model.ProducerIdle-time.Minute, time.Minute)
	pass(h, time.Minute+tendMax+5*time.Second, time.Second)
	var counts ProducerCounts
	CountProducers(m, &counts)
	if counts != (ProducerCounts{Idle: 3 * maxShortened, Fullest: 3 * maxShortened}) {
		t.Errorf("after an hour: %+v", counts)
	}
}

func TestAFenceOutlastsItsProducer(t *testing.T) {
	h, m := lead(t, Limits{})
	anonymous, _ := model.AnonymousProducer(1, 1)
	put(t, h, messages(1, from(1, 3, 0)))
	put(t, h, messages(1, from(2, 1, 0)))
	put(t, h, messages(1, from(anonymous, 3, 0)))
	isFenced := func() {
		t.Helper()
		ref := h.Call(&call.Append{Batch: messages(1, from(1, 2, 0)), Start: true})
		wantErr(t, answered(t, h, ref).Err, model.FailedPrecondition, model.ReasonFenced)
	}
	pass(h, model.ProducerExpiry-20*time.Minute, 10*time.Minute)
	h.Advance(time.Hour)
	isFenced() // while the expiry is under way
	h.Call(&call.Fence{Producer: 1, Epoch: 2})
	isFenced()
	h.Settle()
	if m.Producers() != 0 || m.st.producers.fences.count != 1 {
		t.Fatalf("%d producers and %d fences are left", m.Producers(), m.st.producers.fences.count)
	}
	if err := m.Restore(m.Snapshot()); err != nil {
		t.Fatal(err)
	}
	isFenced()
	if _, err := h.Do(&call.Append{Batch: messages(1, from(1, 3, 1)), Start: true}); err != nil {
		t.Fatalf("the newest epoch: %v", err)
	}
	isFenced()
}

func TestAnExpiredEpochDoesNotStartAgain(t *testing.T) {
	h, m := lead(t, Limits{})
	put(t, h, messages(1, from(1, 3, 0)))
	isRefused := func() {
		t.Helper()
		ref := h.Call(&call.Append{Batch: messages(1, from(1, 3, 0)), Start: true})
		wantErr(t, answered(t, h, ref).Err, model.FailedPrecondition, model.ReasonSequenceTooOld)
	}
	pass(h, model.ProducerExpiry-20*time.Minute, 10*time.Minute)
	h.Advance(time.Hour)
	isRefused() // while the expiry is under way
	h.Settle()
	if err := m.Restore(m.Snapshot()); err != nil || m.Producers() != 0 {
		t.Fatalf("%d producers are left: %v", m.Producers(), err)
	}
	isRefused()
	if _, err := h.Do(&call.Append{Batch: messages(1, from(1, 4, 0)), Start: true}); err != nil {
		t.Fatalf("the next epoch: %v", err)
	}
}

func TestFencesAreLimited(t *testing.T) {
	var table producers
	for id := range model.ProducerID(maxFences + 1) {
		table.keepFence(&producer{id: 1 + id, epoch: 2})
	}
	if table.fences.count != maxFences || table.fenceOf(1) != 0 || table.fenceOf(2) != 2 {
		t.Errorf("%d fences; the oldest are at epochs %d and %d", table.fences.count, table.fenceOf(1), table.fenceOf(2))
	}
}

// A restored replica packs other producers than one that has applied every entry. A checkpoint keeps its pieces
// while the state moves on.
func TestPackingChangesNoSnapshot(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		h, m := lead(t, Limits{MaxProducers: 6})
		restored := New(m.cfg)
		follower := grouptest.New(restored)
		follower.Log = h.Log
		next := map[model.ProducerID]model.Sequence{}
		epochs := map[model.ProducerID]model.Epoch{}
		for range rapid.IntRange(1, 40).Draw(rt, "steps") {
			pieces, before := m.SnapshotPieces(), slices.Clone(m.Snapshot())
			id := model.ProducerID(rapid.IntRange(1, 8).Draw(rt, "producer"))
			if rapid.IntRange(0, 4).Draw(rt, "reopens") == 0 {
				epochs[id]++
				next[id] = 0
			}
			for range rapid.IntRange(0, 8).Draw(rt, "batches") {
				ref := h.Call(&call.Append{Batch: messages(1, from(id, 1+epochs[id], next[id])), Start: true})
				if a, refused := h.Answers[ref]; refused {
					wantErr(t, a.Err, model.ResourceExhausted, model.ReasonThrottled)
					break
				}
				next[id]++
			}
			h.Advance(rapid.SampledFrom([]time.Duration{0, 10 * time.Minute, 65 * time.Minute}).Draw(rt, "pause"))
			h.Settle()
			follower.CatchUp()
			if !bytes.Equal(restored.Snapshot(), m.Snapshot()) {
				rt.Fatal("the replicas differ")
			}
			if !bytes.Equal(pieces.Join(), before) {
				rt.Fatal("the pieces of an earlier snapshot have changed")
			}
			if err := restored.Restore(restored.Snapshot()); err != nil {
				rt.Fatal(err)
			}
		}
	})
}
