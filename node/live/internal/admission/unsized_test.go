package admission

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

func TestUnsizedResponsesTakeTurnsByKind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(NewBudgets(Resources{Memory: 256 << 20}))
		begin := func(kind string, wantWait time.Duration) func() {
			t.Helper()
			start := time.Now()
			end, err := c.BeginUnsized(t.Context(), kind)
			if waited := time.Since(start); err != nil || waited != wantWait {
				t.Fatalf("%s: waited %v, want %v: %v", kind, waited, wantWait, err)
			}
			return end
		}
		var end func()
		for range unsizedSlots {
			end = begin("topics", 0)
		}
		begin("groups", 0)
		end()
		end() // frees no second slot
		begin("topics", 0)

		ctx, cancel := context.WithTimeout(t.Context(), unsizedPatience/2)
		defer cancel()
		if _, err := c.BeginUnsized(ctx, "topics"); err == nil || err.Code != model.DeadlineExceeded {
			t.Errorf("with all slots taken: %v", err)
		}
		begin("topics", unsizedPatience/2) // the stalled ones lose their slots
	})
}

func TestAnnouncedSizeIsCheckedButNotReserved(t *testing.T) {
	budget := newBudget(4<<20, 0)
	client := engine.Client{}
	budget.Hold(client).Force(2 << 20)
	r := reservation{hold: budget.Hold(client)}
	if err := r.expect(1 << 20); err != nil || budget.Load() != 2<<20 {
		t.Errorf("a request that fits: %v, with %d bytes in use", err, budget.Load())
	}
	if err := r.expect(3 << 20); !errors.Is(err, errTakenFull) {
		t.Errorf("a request that does not fit: %v", err)
	}
	denied := model.Errorf(model.PermissionDenied, "denied")
	r.authorize = func() *model.Error { return denied }
	if err := r.expect(1 << 20); !errors.Is(err, denied) {
		t.Errorf("a request without permission: %v", err)
	}
}
