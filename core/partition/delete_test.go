package partition

import (
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

func TestDeletedRecordsAreHiddenAndTrimmed(t *testing.T) {
	h, m := lead(t, Limits{SegmentBytes: int64(2 * len(messages(1, batch.Options{})))})
	fill(t, h, 6, time.Second)
	if _, err := h.Do(&call.LogStart{Offset: 3}); err != nil {
		t.Fatal(err)
	}
	pass(h, 5*time.Second, time.Second)
	restored := New(Config{})
	if err := restored.Restore(m.Snapshot()); err != nil || restored.ReadStart() != 3 || restored.LogStart() != 2 {
		t.Fatalf("reads start at %d and segments at %d (%v)", restored.ReadStart(), restored.LogStart(), err)
	}
	_, err := h.Do(&call.Read{Offset: 2})
	wantErr(t, err, model.OutOfRange, model.ReasonOffsetTooOld)
	if _, err := h.Do(&call.Read{Offset: 2, Stored: true}); err != nil {
		t.Fatalf("a replica cannot copy the segment: %v", err)
	}
}

func TestDeletedTimeIsLocatedWithTheTimeOfTheStart(t *testing.T) {
	for _, hotBytes := range []int{1, 1 << 20} {
		h, _ := lead(t, Limits{HotBytes: hotBytes})
		fill(t, h, 6, time.Second)
		locate := func(req *call.Locate) call.Located {
			resp, err := h.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			return *resp.(*call.Located)
		}
		deleted := locate(&call.Locate{Where: model.Start{Kind: model.StartOffsets}, Offset: 1}).OldestTime
		if _, err := h.Do(&call.LogStart{Offset: 3}); err != nil {
			t.Fatal(err)
		}
		got, want := locate(&call.Locate{Where: model.Start{Kind: model.StartTime, Time: deleted}}), locate(&call.Locate{})
		if got.Offset != 3 || got.OldestTime != want.OldestTime {
			t.Errorf("with a cache of %d bytes: got %+v, want %+v", hotBytes, got, want)
		}
	}
}

func TestDeletedRecordsStayHiddenAfterARestore(t *testing.T) {
	source := New(Config{})
	source.st.remote.Append(tier.Ref{End: 10, Bytes: 100})
	source.st.deletedBelow = 4
	c := command{kind: cmdImport}
	if err := wire.Decode(source.BackupState(), &c.backup); err != nil {
		t.Fatal(err)
	}
	h, m := lead(t, Limits{})
	if err := m.importOutbox(h, &c); err != nil || c.kind != cmdImportOutbox {
		t.Fatalf("got command %d (%v), want one of cluster version 3", c.kind, err)
	}
	h.Propose(encodeCommand(c))
	if h.Settle(); m.ReadStart() != 4 {
		t.Fatalf("reads start at %d", m.ReadStart())
	}
}

// A redrive reads from the first listed offset, so it would fail for good on a deleted one.
func TestRetainedOpenOffsetsExcludeDeletedRecords(t *testing.T) {
	h, _ := lead(t, Limits{})
	fill(t, h, 5, time.Second)
	if _, err := h.Do(&call.LogStart{Offset: 3}); err != nil {
		t.Fatal(err)
	}
	resp, err := h.Do(&call.ListOpen{Retained: true, Limit: 10})
	if err != nil {
		t.Fatal(err)
	}
	got := resp.(*call.OpenOffsets)
	if want := []model.Offset{3, 4}; got.Count != 2 || !slices.Equal(got.Offsets, want) {
		t.Errorf("got %d open offsets, %v, want %v", got.Count, got.Offsets, want)
	}
}
