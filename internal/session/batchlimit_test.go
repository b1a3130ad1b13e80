package session

import (
	"slices"
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestBatchesShrinkWithEachAttempt(t *testing.T) {
	for maxAttempts, want := range map[uint32][]int{
		0:   {500, 105, 22, 4, 1, 1},
		1:   {500, 1},
		2:   {500, 1},
		3:   {500, 22, 1},
		100: {500, 105, 22, 4, 1, 1},
	} {
		l := newBatchLimiter(500, 4)
		l.setMaxAttempts(maxAttempts)
		var got []int
		for i := range want {
			got = append(got, min(500, l.Limit(0, 0, uint32(i+1)).Size(0)))
		}
		if !slices.Equal(got, want) {
			t.Errorf("with %d attempts the limits are %v; want %v", maxAttempts, got, want)
		}
	}
}

// In ordered mode only a batch's first message uses an attempt.
func TestBadMessageOfAPartitionIsFoundInFewCalls(t *testing.T) {
	const messages, maxAttempts = 400, 5
	for bad := range model.Offset(messages) {
		l, cursor, attempt, failures := newBatchLimiter(500, maxAttempts), model.Offset(0), uint32(1), 0
		for attempt <= maxAttempts {
			batch, limit := []call.PartitionOffset{{Offset: cursor}}, l.Limit(0, cursor, attempt).Size(l.Floor())
			for o := cursor + 1; o < messages && len(batch) < min(limit, l.Limit(0, o, 1).Size(l.Floor())); o++ {
				batch = append(batch, call.PartitionOffset{Offset: o})
			}
			if end := cursor + model.Offset(len(batch)); end <= bad {
				l.Succeeded(len(batch))
				cursor, attempt = end, 1
				continue
			}
			l.Failed(batch)
			attempt++
			failures++
		}
		if cursor != bad || failures > 15 {
			t.Fatalf("offset %d is bad, but %d is the dead letter, after %d failed batches", bad, cursor, failures)
		}
	}
}

func TestBatchesGrowAgainWithEachSuccess(t *testing.T) {
	l := newBatchLimiter(100, 10)
	var got []int
	for range 8 {
		got = append(got, l.Limit(0, 0, 9).Size(l.Floor()))
		l.Succeeded(got[len(got)-1])
	}
	if want := []int{1, 2, 4, 8, 16, 32, 64, 100}; !slices.Equal(got, want) {
		t.Fatalf("the sizes are %v; want %v", got, want)
	}
	if last := l.Limit(0, 0, 10).Size(l.Floor()); last != 1 {
		t.Fatalf("a last attempt is in a batch of %d", last)
	}
}

func TestBatchesAreFullAtOnceAfterAnOutage(t *testing.T) {
	l := newBatchLimiter(100, 0)
	for offset := range model.Offset(outageAfter) {
		l.Failed([]call.PartitionOffset{{Offset: offset}})
	}
	l.Succeeded(1)
	if got := l.Limit(0, 0, 9).Size(l.Floor()); got != 100 {
		t.Fatalf("the limit is %d", got)
	}
}

func TestTheFailureOfAnotherKeyKeepsALimit(t *testing.T) {
	l := newBatchLimiter(500, 5)
	l.Failed([]call.PartitionOffset{{Offset: 10}, {Offset: 14}, {Offset: 18}, {Offset: 22}})
	l.Failed([]call.PartitionOffset{{Offset: 101}, {Offset: 105}})
	if got := l.Limit(0, 14, 1); got != 1 {
		t.Errorf("a message of the first batch has the limit %d", got)
	}
}
