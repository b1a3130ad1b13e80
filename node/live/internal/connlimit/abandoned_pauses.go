package connlimit

import (
	"context"
	"sync/atomic"
	"time"
)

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
