package connlimit

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestRequestsWaitOnlyAfterAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPauses()
		expectWait := func(ctx context.Context, when string, want time.Duration) {
			began := time.Now()
			p.Wait(ctx)
			if got := time.Since(began); got != want {
				t.Errorf("%s: waited %v, want %v", when, got, want)
			}
		}
		running, freeze := context.WithCancel(t.Context())
		go p.Run(running)
		time.Sleep(time.Minute)
		expectWait(t.Context(), "on an idle node", 0)

		freeze()
		time.Sleep(time.Second)
		canceled, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		expectWait(canceled, "before the next check, until the cancellation", time.Millisecond)
		go p.Run(t.Context())
		time.Sleep(50 * time.Millisecond)
		expectWait(t.Context(), "after the next check", catchUpTime-50*time.Millisecond)
		expectWait(t.Context(), "after catching up", 0)
	})
}
