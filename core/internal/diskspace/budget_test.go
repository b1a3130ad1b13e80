package diskspace

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/tapedeck/tapedeck/core/model"
)

func TestABatchThatDoesNotFitMakesTheDiskLow(t *testing.T) {
	b := New(100, 150)
	b.Measure(0, 400, 0)
	if b.Reserve(500) != Full || b.Low() {
		t.Fatal("a refused publish must not affect smaller ones")
	}
	if b.ReserveReplicated(0, 500) || !b.Low() || !b.Exhausted(0) {
		t.Fatal("a replica that cannot advance must report a low disk")
	}
	if b.Measure(model.Mono(time.Second), 550, 0); b.Low() {
		t.Fatal("the disk is low although the batch fits")
	}
	b.ReserveReplicated(0, 600)
	if b.Measure(model.Mono(forgetAfter), 550, 0); b.Low() {
		t.Fatal("the disk is low although no batch is waiting")
	}
}

func TestOnlyLastingThrottlingMakesTheDiskLow(t *testing.T) {
	b := New(100, 150)
	var now model.Mono
	throttleAfter := func(pause time.Duration) {
		now = now.Add(pause)
		b.RefusedAlone(now, 100)
		b.Measure(now, 400, 300)
	}
	b.Measure(now, 400, 300)
	for range 3 {
		throttleAfter(retryAfter)
		throttleAfter(time.Second)
		if b.Low() {
			t.Fatal("short bursts make the disk low")
		}
	}
	throttleAfter(retryAfter - time.Second)
	if !b.Low() {
		t.Fatal("lasting throttling is not reported")
	}
	b.Measure(now.Add(forgetAfter), 400, 0)
	if b.Low() {
		t.Fatal("the disk stays low after the throttling")
	}
}

func TestMessagesLeaveRoomToReplayTheJournal(t *testing.T) {
	b := New(200, 300)
	b.Measure(0, 1000, 0)
	b.Journaled(600)
	if got := b.Reserve(400); got != Later {
		t.Fatalf("beside a journal of 600 bytes: verdict %d, want Later", got)
	}
	b.Journaled(100)
	b.CheckpointStarted(100)
	if got := b.Reserve(400); got != Later {
		t.Fatalf("during the checkpoint: verdict %d, want Later", got)
	}
	b.CheckpointDone()
	if b.Reserve(801) != Full || b.Reserve(800) != Reserved {
		t.Fatal("after the checkpoint, exactly 800 bytes should fit beside the 100 that it carried over")
	}
}

func TestAPeerWithRoomAcceptsTheBatch(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const low = 16 << 10
		leader, follower := New(low, 2*low), New(low, 2*low)
		leader.Measure(0, 1<<30, 0)
		free := rapid.Uint64Range(0, 8*low).Draw(t, "free")
		follower.Measure(0, free, 0)
		room := follower.Room()
		follower.Measure(0, free-min(free, low/16), 0) // small writes after the report
		for _, n := range rapid.SliceOf(rapid.Uint64Range(1, 2*low)).Draw(t, "batches") {
			if leader.Fits(n, room) == Reserved && leader.Reserve(n) == Reserved && follower.Reserve(n) != Reserved {
				t.Fatalf("the follower refuses %d bytes", n)
			}
		}
	})
}

func TestALowDiskTriesAgainAfterARefusal(t *testing.T) {
	b := New(100, 150)
	b.Measure(0, 90, 0)
	const sixBatches, oneBatch = 60, 10
	if b.ReserveReplicated(0, sixBatches) || !b.Exhausted(0) {
		t.Fatal("an append that does not fit must pause fetching")
	}
	later := model.Mono(retryAfter)
	b.Measure(later, 90, 0)
	if b.Exhausted(later) || !b.ReserveReplicated(later, oneBatch) {
		t.Fatal("a copy never fetches the batch that fits")
	}
	if !b.Low() {
		t.Fatal("the disk is still low")
	}
}

// A new leader's first append also commits the follower's last entries, whose room is not released before that.
func TestAFollowerThatWaitsForRoomInVainIsLow(t *testing.T) {
	const free, unapplied, appendBytes = 200, 30, 140
	const resendEvery = retryAfter + time.Second // raft's resends are slower than a publisher's
	b := New(100, 150)
	b.Measure(0, free, unapplied)
	if b.ReserveReplicated(0, appendBytes) || b.Low() {
		t.Fatal("the first refusal must only delay the append")
	}
	now := model.Mono(0)
	for range 3 {
		now = now.Add(resendEvery)
		b.Measure(now, free, unapplied)
		reserved := b.ReserveReplicated(now, appendBytes)
		b.Measure(now, free, unapplied)
		if reserved || !b.Low() {
			t.Fatalf("after %v, reserved is %v and Low is %v", now.Sub(0), reserved, b.Low())
		}
	}
	b.Measure(now, 2*free, unapplied)
	if b.Low() || !b.ReserveReplicated(now, appendBytes) {
		t.Fatal("the disk stays low although it has room")
	}
}
