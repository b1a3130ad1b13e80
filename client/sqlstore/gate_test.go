package sqlstore

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestGate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, began := newGate(), time.Now()
		enterAt := func(ctx context.Context, enter entry, want time.Duration) (leave func()) {
			t.Helper()
			leave, err := enter(ctx)
			if got := time.Since(began); err != nil || got != want {
				t.Fatalf("entered after %v, want %v: %v", got, want, err)
			}
			return leave
		}
		abandoned, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		defer enterAt(abandoned, g.shared, 0)()
		time.AfterFunc(time.Second, enterAt(t.Context(), g.shared, 0))
		time.AfterFunc(time.Second, enterAt(t.Context(), g.exclusive, 2*time.Second))
		enterAt(t.Context(), g.shared, 3*time.Second)()
	})
}
