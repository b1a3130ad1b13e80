package kafkaapi

import (
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/node/live/internal/connlimit"
)

// A connection whose reader waits is checked for its client's end at doubling intervals. At the shortest one,
// a thousand stalled clients would keep a core busy.
const firstHangUpPoll, maxHangUpPoll = 20 * time.Millisecond, 320 * time.Millisecond

// clientHasLeft reports whether the client has closed the connection, even if some of its data is still unread.
func (c *conn) clientHasLeft() bool { return connlimit.HungUp(c.socket) }

// watchForHangUp cancels the running requests if the client leaves while the next request waits for its turn.
// The reader does not see the end of the stream meanwhile, so they could take effect after the client has given up.
func (c *conn) watchForHangUp() (stop func()) {
	if len(c.inFlight) == 0 {
		return func() {}
	}
	var mu sync.Mutex
	var timer *time.Timer // nil once stopped
	mu.Lock()
	defer mu.Unlock()
	interval := firstHangUpPoll
	timer = time.AfterFunc(interval, func() {
		if c.clientHasLeft() {
			c.disconnect()
			return
		}
		mu.Lock()
		defer mu.Unlock()
		if timer != nil {
			interval = min(2*interval, maxHangUpPoll)
			timer.Reset(interval)
		}
	})
	return func() {
		mu.Lock()
		defer mu.Unlock()
		timer.Stop()
		timer = nil
	}
}
