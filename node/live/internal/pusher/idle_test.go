package pusher

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// watched is an idleSet whose polls wait for the test's responses.
type watched struct {
	idleSet
	polls     atomic.Int32
	responses chan *call.LocatePartitionsResult // nil fails the poll
}

func newWatched(t *testing.T) *watched {
	w := &watched{responses: make(chan *call.LocatePartitionsResult)}
	ask := func(ctx context.Context, _ string, _ call.Client, _ time.Duration) (call.ClientResult, *model.Error) {
		w.polls.Add(1)
		select {
		case result := <-w.responses:
			if result != nil {
				return result, nil
			}
		case <-ctx.Done():
		}
		return nil, model.Errorf(model.Unavailable, "the poll failed")
	}
	w.idleSet = idleSet{ctx: t.Context(), cfg: &Config{Ask: ask}, spawn: func(f func()) { go f() },
		watches: map[watchKey]*watch{}}
	return w
}

func (w *watched) sleep(cursors ...model.Offset) *sleeper {
	defer synctest.Wait()
	return w.add(&model.Subscription{Topic: 1}, cursors)
}

func (w *watched) respond(position call.LocatedPosition) {
	w.responses <- &call.LocatePartitionsResult{Positions: []call.LocatedPosition{position}}
	synctest.Wait()
}

func (k *sleeper) awake() bool {
	select {
	case <-k.woken:
		return true
	default:
		return false
	}
}

func TestOnePollWakesTheWorkersWithABacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWatched(t)
		behind, current := w.sleep(3), w.sleep(4)
		if w.polls.Load() != 1 || w.count() != 2 {
			t.Fatalf("%d polls for %d idle workers", w.polls.Load(), w.count())
		}
		w.respond(call.LocatedPosition{Located: &call.Located{HighWatermark: 4}})
		if !behind.awake() || current.awake() {
			t.Errorf("awake: %t with a backlog, %t without", behind.awake(), current.awake())
		}
		if !w.sleep(3).awake() || !w.sleep().awake() {
			t.Error("a worker sleeps with a known backlog, or with unknown cursors")
		}
	})
}

func TestFailedPollWakesAllWorkersAndEndsTheWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWatched(t)
		k := w.sleep(0)
		w.responses <- nil
		synctest.Wait()
		if !k.awake() || len(w.watches) > 0 {
			t.Errorf("awake: %t, with %d watches", k.awake(), len(w.watches))
		}
	})
}

func TestUnavailablePartitionIsNotPolledInABusyLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWatched(t)
		k := w.sleep(0)
		w.respond(call.LocatedPosition{Err: model.Errorf(model.Unavailable, "no leader")})
		atOnce := w.polls.Load()
		time.Sleep(watchRetry)
		synctest.Wait()
		if k.awake() || atOnce != 1 || w.polls.Load() != 2 {
			t.Errorf("awake: %t, with %d polls before the pause and %d after it", k.awake(), atOnce, w.polls.Load())
		}
	})
}
