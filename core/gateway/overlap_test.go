package gateway

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func (f *fake) pullOne(sequence uint64, ahead bool) {
	p := pullOf(sequence, 0)
	p.MaxMessages, p.Ahead = 1, ahead
	f.request(sequence, p)
}

// serveOne serves the pull of a sequence from a log of ten messages.
func (f *fake) serveOne(sequence uint64) *call.PullResult {
	f.t.Helper()
	from := model.Offset(sequence - 1)
	f.grant(false, call.Range{From: from})
	f.answer(f.next(), &call.ReadResult{Run: stored(from, from+1), Next: from + 1, HighWatermark: 10})
	if d := f.delivery(); d.PullSequence != sequence {
		f.t.Fatalf("delivered sequence %d instead of %d", d.PullSequence, sequence)
	}
	return f.result(sequence).(*call.PullResult)
}

func (f *fake) wantDeclined(sequence uint64) {
	f.t.Helper()
	if r := f.result(sequence).(*call.PullResult); !r.Declined || len(f.asks) > 0 {
		f.t.Fatalf("pull %d: %+v, and %d calls", sequence, r, len(f.asks))
	}
}

func withBacklog(t *testing.T) *fake {
	f := newFake(t)
	f.pullOne(1, false)
	if !f.serveOne(1).More {
		t.Fatal("the backlog is not reported")
	}
	return f
}

func TestOverlappingPullsAreServedInSequence(t *testing.T) {
	f := withBacklog(t)
	f.pullOne(4, true)
	f.pullOne(3, true)
	f.pullOne(2, false)
	for sequence := uint64(2); sequence <= 4; sequence++ {
		if len(f.asks) != 1 {
			t.Fatalf("%d pulls are served at once", len(f.asks))
		}
		f.serveOne(sequence)
	}
	f.idle()
}

func TestOverlappingPullsAreDeclined(t *testing.T) {
	t.Run("after a failed pull", func(t *testing.T) {
		f := withBacklog(t)
		f.pullOne(2, false)
		f.pullOne(3, true)
		f.refuse(f.next(), model.Invalid("pull_sequence", "is wrong"))
		f.wantDeclined(3)
		f.idle()
	})
	t.Run("if the previous pull does not arrive", func(t *testing.T) {
		f := withBacklog(t)
		f.pullOne(3, true)
		f.pass(100 * time.Millisecond)
		f.wantDeclined(3)
		f.idle()
	})
	t.Run("beyond the queue's limit", func(t *testing.T) {
		f := withBacklog(t)
		f.pullOne(11, true)
		f.wantDeclined(11)
	})
}
