package apptest

import (
	"context"
	"errors"
	"time"
	"unsafe"
)

// Under tapedeck-sim test, the runtime stops the goroutines of a killed process. Under plain go test they run on,
// with a canceled context and no connections, until they return or reach stopIfDead.

// exitTimeout is how long a killed function may try to reconnect before it is abandoned.
const exitTimeout = 2 * time.Second

var errProcessEnded = errors.New("the process has ended")

// runtimeHooks is set by the runtime that tapedeck-sim test builds with; see kill.go.txt in its package overlay.
//
//go:linkname runtimeHooks
var runtimeHooks struct {
	beginProcess func() unsafe.Pointer
	tryKill      func(process unsafe.Pointer) bool
}

func canStopGoroutines() bool { return runtimeHooks.tryKill != nil }

// requestKill reports whether this is the first request to kill the process.
func (p *Process) requestKill(cause string) bool {
	isFirst := p.isDoomed.CompareAndSwap(false, true)
	if isFirst {
		p.kill <- cause
	}
	return isFirst
}

// stopGoroutines reports false under plain go test.
func (p *Process) stopGoroutines() bool {
	if !canStopGoroutines() {
		return false
	}
	for !runtimeHooks.tryKill(p.goroutines) {
		time.Sleep(time.Nanosecond) // time passes only when all goroutines are blocked
	}
	return true
}

// stopIfDead blocks a goroutine of a dead process until the test is over, and then returns an error.
func (p *Process) stopIfDead() error {
	if !p.isDead() {
		return nil
	}
	select {
	case p.parked <- struct{}{}:
	default:
	}
	<-p.cluster.over
	return errProcessEnded
}

// awaitExit waits for a killed function, so that it does not run beside its successor. It abandons a function that
// is stopped, or that keeps reconnecting: an idempotent Kafka producer ignores its context until a node has answered.
func (c *Cluster) awaitExit(p *Process) {
	select {
	case <-p.returned:
		return
	case <-p.parked:
	case <-time.After(exitTimeout):
		select {
		case <-p.returned:
			return
		case <-p.parked:
		case <-p.dialed:
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.abandoned = append(c.abandoned, p)
}

// releaseAbandoned lets the abandoned functions go on and reconnect, because synctest needs all goroutines to end.
// The test and the check are over, so their requests no longer matter.
func (c *Cluster) releaseAbandoned() {
	close(c.over)
	abandoned := snapshot(c, &c.abandoned)
	for _, p := range abandoned {
		p.network.Revive()
	}
	ctx, cancel := context.WithTimeout(context.Background(), recoveryTimeout)
	defer cancel()
	for _, p := range abandoned {
		select {
		case <-p.returned:
		case <-ctx.Done(): // reportLeak reports it, unless it ends during the shutdown
		}
		p.network.Kill()
	}
}
