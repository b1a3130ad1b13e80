package partition

import (
	"reflect"
	"testing"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
)

func stampedAt(millis int64) batch.View {
	content := []batch.Message{{EventTime: model.Wall(millis * 1e6)}}
	v := batch.Encode(content, batch.Options{})
	v.StampWith(0, 0, batch.StampVerified|batch.TimesOf(content))
	return v
}

// withoutBound is a message as the releases before cluster version 4 stored it.
func withoutBound(millis int64) batch.View {
	return batch.Encode([]batch.Message{{EventTime: model.Wall(millis * 1e6)}}, batch.Options{})
}

func TestOnlyASnapshotWithATimeIndexNeedsVersion4(t *testing.T) {
	h, m := lead(t, Limits{})
	for i, v := range []batch.View{withoutBound(5), stampedAt(5)} {
		put(t, h, v)
		isIndexed := i == 1
		needed, err := compat.OfSnapshot(model.FirstPartitionGroup, m.Snapshot())
		if err != nil || (needed == compat.V4) != isIndexed {
			t.Errorf("after batch %d, the snapshot needs version %d (%v)", i, needed, err)
		}
	}
}

func TestTimeIndexSurvivesSnapshotAndBackup(t *testing.T) {
	h, m := lead(t, Limits{SegmentBytes: 1})
	put(t, h, withoutBound(7))
	put(t, h, stampedAt(3))
	put(t, h, stampedAt(9))
	if _, err := h.Do(&call.IndexTimeSpans{Spans: []call.TimeSpan{{To: 1, Max: 7}}}); err != nil {
		t.Fatal(err)
	}
	h.Settle()
	want := m.st.times.Spans
	if len(want) != 3 || want[0].Max != 7 || want[1].Max != 3 || want[2].Max != 9 {
		t.Fatalf("the index is %+v", want)
	}

	replica := New(m.cfg)
	if err := replica.Restore(m.Snapshot()); err != nil || !reflect.DeepEqual(replica.st.times.Spans, want) {
		t.Errorf("a replica has %+v (%v), want %+v", replica.st.times.Spans, err, want)
	}

	m.st.remote.Append(tier.Ref{End: 2, Bytes: 1})
	restoredHost, restored := lead(t, Limits{})
	_, _ = restoredHost.Do(&call.ImportLog{Manifest: m.BackupState()}) // it asks for a retry
	restoredHost.Settle()
	if !reflect.DeepEqual(restored.st.times.Spans, want[:2]) {
		t.Errorf("the restored index is %+v, want %+v", restored.st.times.Spans, want[:2])
	}
}

// A leader stamps in place, so the first attempt leaves the bound of LogAppendTime in the batch.
func TestARetryAfterLogAppendTimeEndedKeepsItsEventTimes(t *testing.T) {
	h, _ := lead(t, Limits{})
	future := []batch.Message{{EventTime: h.WallNow + model.Wall(day)}}
	v := batch.Encode(future, batch.Options{})
	v.StampWith(0, 0, batch.StampVerified|batch.TimesOf(future))
	want, _ := v.TimestampBound()

	putTopic(h, 1, model.TopicSettings{TimestampType: model.LogAppendTime})
	h.DropProposals = true
	_, err := h.Do(appendOf(v))
	wantErr(t, err, model.ResourceExhausted, model.ReasonThrottled)
	if !v.HasLogAppendTime() {
		t.Fatal("the first attempt did not stamp the batch")
	}
	h.DropProposals = false
	putTopic(h, 1, model.TopicSettings{})
	put(t, h, v)
	if got, _ := h.Store.Batches[0].TimestampBound(); got != want {
		t.Errorf("the stored bound is %d, want %d", got, want)
	}
}
