package connlimit

import (
	"context"
	"sync/atomic"
	"time"
)

// The code in abandoned*.go finds the requests that their clients gave up before the node could read them.
//
// The kernel goes on taking requests while a process is frozen. Their clients time out, repeat them at another node
// and go on. If the thawed node ran them, a key would read 1, 2, 3, 2, or a seek would undo a later one. A server
// learns of a cancellation only after it has read the request, which by then has started. So it must check first:
//
//   - A client of HTTP/1, Kafka or net/callnet closes the connection, which [HungUp] sees behind unread data.
//   - A client of HTTP/2 resets the stream with a frame that can lie behind many other requests.
//     [Pauses] holds requests back until the server has had time to read those frames.
//
// A request that has started, or whose cancellation has not arrived, can still take effect.

const (
	checkInterval = 200 * time.Millisecond
	// minPause is the time between two checks that shows that the process did not run.
	minPause = 500 * time.Millisecond
	// catchUpTime is how long servers get after a pause to read what has arrived meanwhile.
	catchUpTime = 250 * time.Millisecond
)

// Pauses notices that the process was frozen. It is safe for concurrent use.
type Pauses struct {
	began time.Time
	// Durations since began:
	checkedAt  atomic.Int64
	caughtUpAt atomic.Int64
}

// NewPauses returns a detector. It takes any time in which Run is not running for a pause.
func NewPauses() *Pauses { return &Pauses{began: time.Now()} }

// Run notes that the process is running, until ctx ends.
func (p *Pauses) Run(ctx context.Context) {
	ticker := time.NewTicker(checkInterval)
	defer ticker.Stop()
	for {
		p.checkedAt.Store(int64(p.check()))
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

// check returns the present time, and notes a pause that has just ended.
func (p *Pauses) check() time.Duration {
	now := time.Since(p.began)
	if now-time.Duration(p.checkedAt.Load()) >= minPause {
		p.caughtUpAt.Store(int64(now + catchUpTime))
	}
	return now
}

// Wait returns at once unless a pause has just ended. It then waits for the servers to catch up, or for ctx to end.
func (p *Pauses) Wait(ctx context.Context) {
	now := p.check() // a request can be first to run after the pause
	remaining := time.Duration(p.caughtUpAt.Load()) - now
	if remaining <= 0 {
		return
	}
	select {
	case <-time.After(remaining):
	case <-ctx.Done():
	}
}
