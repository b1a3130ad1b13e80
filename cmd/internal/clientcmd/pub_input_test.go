package clientcmd

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestReadAheadKeepsTheQueueWithinTheDeliveryTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, messages, delivery = 64 << 10, 1000, 10 * time.Second
		w, link := newReadAhead(delivery/4), make(chan time.Time, messages)
		go func() {
			defer close(link)
			for range messages {
				w.acquire(size)
				link <- time.Now()
			}
		}()
		var longest time.Duration
		for published := range link {
			time.Sleep(time.Second / 4) // 2 Mbit/s
			longest = max(longest, time.Since(published))
			w.release(size, time.Since(published))
		}
		if longest >= delivery {
			t.Errorf("a message waited for %v", longest)
		}
	})
}
