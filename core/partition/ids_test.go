package partition

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group/grouptest"
	"github.com/tapedeck/tapedeck/core/model"
)

// withIDs returns the append of a message for each ID. "-" stands for a message without one.
func withIDs(o batch.Options, ids ...string) *call.Append {
	list := make([]batch.Message, len(ids))
	for i, id := range ids {
		if id != "-" {
			list[i].SetID(id)
		}
	}
	return &call.Append{Batch: batch.Encode(list, o), IDs: batch.IDsOf(list)}
}

func numberedIDs(first, count int) *call.Append {
	ids := make([]string, count)
	for i := range ids {
		ids[i] = fmt.Sprint("order-", first+i)
	}
	return withIDs(batch.Options{}, ids...)
}

// offsetsOf lists the offsets of a batch's messages, with a star on each repeat.
func offsetsOf(req *call.Append, resp call.Response) string {
	a := resp.(*call.Appended)
	var texts []string
	for i := range int(batch.View(req.Batch).Count()) {
		offset, isRepeat := batch.Locate(i, a.Base, a.Repeats)
		texts = append(texts, fmt.Sprint(offset)+map[bool]string{true: "*"}[isRepeat])
	}
	return strings.Join(texts, " ")
}

func wantOffsets(t *testing.T, h *grouptest.Host, req *call.Append, want string) {
	t.Helper()
	resp, err := h.Do(req)
	if err != nil {
		t.Fatalf("append for the offsets %s: %v", want, err)
	}
	if got := offsetsOf(req, resp); got != want {
		t.Fatalf("got the offsets %s, want %s", got, want)
	}
}

// letPass moves the clocks on, and commits what the leader proposes meanwhile.
func letPass(h *grouptest.Host, d time.Duration) {
	for ; d > 0; d -= time.Second {
		h.Advance(min(d, time.Second))
		h.Settle()
	}
}

// failOver returns a new leader that starts from a snapshot.
func failOver(t testing.TB, old *grouptest.Host, from *Machine) (*grouptest.Host, *Machine) {
	t.Helper()
	m := New(from.cfg)
	if err := m.Restore(from.Snapshot()); err != nil {
		t.Fatal(err)
	}
	if m.Hash() != from.Hash() {
		t.Fatal("the restored state differs")
	}
	old.StepDown()
	old.Machine = m
	old.Lead()
	old.Settle()
	return old, m
}

func TestRepeatsGetTheFirstOffset(t *testing.T) {
	h, m := lead(t, Limits{})
	wantOffsets(t, h, withIDs(from(1, 1, 0), "a", "b"), "0 1")
	mixed := withIDs(from(2, 1, 0), "c", "b", "-", "c", "d")
	wantOffsets(t, h, mixed, "2 1* 3 2* 4")
	onlyRepeats := withIDs(from(2, 1, 5), "d", "a")
	wantOffsets(t, h, onlyRepeats, "4* 0*")
	wantOffsets(t, h, withIDs(from(2, 1, 7), "e"), "5")

	h, m = failOver(t, h, m)
	wantOffsets(t, h, mixed, "2 1* 3 2* 4")
	wantOffsets(t, h, onlyRepeats, "4* 0*")
	wantOffsets(t, h, withIDs(batch.Options{}, "e", "f"), "5* 6")
	if m.Next() != 7 {
		t.Fatalf("the log ends at %d, want 7", m.Next())
	}

	// The receipts are gone, but the producer is remembered.
	letPass(h, receiptLifetime+2*expireSlack)
	_, err := h.Do(mixed)
	wantErr(t, err, model.FailedPrecondition, model.ReasonSequenceTooOld)
}

func TestRepeatWaitsForTheFirstMessage(t *testing.T) {
	h, m := lead(t, Limits{})
	h.Call(withIDs(batch.Options{}, "a"))
	repeat := h.Call(withIDs(batch.Options{}, "a"))
	waiting(t, h, repeat)

	// Only the announcement survives the leader.
	h.Commit(1)
	h.Lose()
	h, _ = failOver(t, h, m)
	wantErr(t, answered(t, h, repeat).Err, model.Unavailable, model.ReasonUnknownOutcome)
	put(t, h, messages(1, batch.Options{}))
	wantOffsets(t, h, withIDs(batch.Options{}, "a"), "1")
}

func TestRefusedBatchLeavesNoID(t *testing.T) {
	h, _ := lead(t, Limits{})
	h.DropProposals = true
	_, err := h.Do(withIDs(batch.Options{}, "a"))
	wantErr(t, err, model.ResourceExhausted, model.ReasonThrottled)
	h.DropProposals = false
	wantOffsets(t, h, withIDs(batch.Options{}, "b", "a"), "0 1")
}

func TestIDsLastForTheWindow(t *testing.T) {
	h, m := lead(t, Limits{MaxIDs: 2})
	putTopic(h, 1, model.TopicSettings{IDWindow: time.Hour})
	m.CatalogChanged(h)
	wantOffsets(t, h, withIDs(batch.Options{}, "a", "b"), "0 1")
	h, m = failOver(t, h, m)

	letPass(h, time.Hour)
	_, err := h.Do(withIDs(batch.Options{}, "c"))
	wantErr(t, err, model.ResourceExhausted, model.ReasonThrottled)
	if !strings.Contains(err.Message, "limit of 2 message IDs") {
		t.Fatalf("the refusal lacks its reason: %v", err)
	}
	wantOffsets(t, h, withIDs(batch.Options{}, "-", "b"), "2 1*")

	letPass(h, model.DefaultMaxSkew+2*time.Second)
	wantOffsets(t, h, withIDs(batch.Options{}, "c", "a"), "3 4")
	if count, _ := RememberedIDs(m); count != 2 {
		t.Fatalf("%d IDs are remembered, want 2", count)
	}
}

func TestManyIDsAreLoadedAndForgottenInSteps(t *testing.T) {
	const count = 3 * maxIDsPerStep
	h, m := lead(t, Limits{})
	for first := 0; first < count; first += maxIDsPerStep {
		if _, err := h.Do(numberedIDs(first, maxIDsPerStep)); err != nil {
			t.Fatal(err)
		}
	}
	h, m = failOver(t, h, m)
	_, err := h.Do(numberedIDs(count-1, 1))
	wantErr(t, err, model.ResourceExhausted, model.ReasonThrottled)
	letPass(h, time.Millisecond)
	wantOffsets(t, h, numberedIDs(count-1, 1), fmt.Sprint(count-1, "*"))

	letPass(h, model.DefaultIDWindow+model.DefaultMaxSkew+4*time.Second)
	if left, _ := RememberedIDs(m); left != 0 || m.lead.ids.offsets != nil {
		t.Fatalf("%d IDs remain, and %d in the index", left, len(m.lead.ids.offsets))
	}
}

func heapBytes() float64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc)
}

// BenchmarkMemoryOfIDs reports the heap that a million IDs take on a follower and on a leader, and their snapshot.
func BenchmarkMemoryOfIDs(b *testing.B) {
	const million, batchSize = 1_000_000, 1000
	for b.Loop() {
		h, m := lead(b, Limits{})
		for first := 0; first < million; first += batchSize {
			if _, err := h.Do(numberedIDs(first, batchSize)); err != nil {
				b.Fatal(err)
			}
		}
		b.ReportMetric(float64(len(m.Snapshot()))/1e6, "snapshot-MB")
		onLeader := heapBytes()
		m.lead.ids = idIndex{}
		onFollower := heapBytes()
		m.st.ids = idTable{}
		without := heapBytes()
		b.ReportMetric((onLeader-without)/1e6, "leader-MB")
		b.ReportMetric((onFollower-without)/1e6, "follower-MB")
		runtime.KeepAlive(h)
	}
}
