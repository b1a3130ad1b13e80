package engine

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/tapedeck/tapedeck/core"
)

// repeater sends the node's heartbeats while the event loop is too late for them. Its timer never fires on a node
// that keeps up.
type repeater struct {
	send   func(core.Send)
	missed atomic.Int64 // intervals in which the loop sent no heartbeats, including those in which nothing ran

	mu      sync.Mutex
	timer   *time.Timer
	current core.RepeatHeartbeats
	since   time.Time
}

// set replaces the heartbeats to repeat.
func (r *repeater) set(e core.RepeatHeartbeats) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if previous := r.current.Interval; previous > 0 {
		r.missed.Add(int64(max(0, time.Since(r.since)-previous/2) / previous))
	}
	r.current, r.since = e, time.Now()
	first := e.Interval * 3 / 2 // leaves the loop time for its own next ones
	if r.timer == nil {
		r.timer = time.AfterFunc(first, r.repeat)
		return
	}
	r.timer.Reset(first)
}

func (r *repeater) repeat() {
	r.mu.Lock()
	e, elapsed := r.current, time.Since(r.since)
	isDue := elapsed >= e.Interval && elapsed < e.Limit // set or stop may have run since the timer fired
	if isDue {
		r.timer.Reset(e.Interval)
	}
	r.mu.Unlock()
	if !isDue {
		return
	}
	for _, packet := range e.Build(elapsed) {
		r.send(packet)
	}
}

// stop ends the repetition until the next set.
func (r *repeater) stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.current = core.RepeatHeartbeats{}
	if r.timer != nil {
		r.timer.Stop()
	}
}
