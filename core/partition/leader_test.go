package partition

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/group/grouptest"
	"github.com/tapedeck/tapedeck/core/model"
)

// An entry that the leader did not propose takes the offsets that it has stamped on its pending batches.
func TestLeaderRecoversFromAnUnexpectedEntry(t *testing.T) {
	for _, hasPending := range []bool{false, true} {
		h, m := lead(t, Limits{})
		var pending group.Ref
		if hasPending {
			pending = h.Call(appendOf(messages(1, batch.Options{})))
		}
		unexpected := messages(2, batch.Options{})
		unexpected.StampWith(0, grouptest.Epoch, batch.Stamped)
		m.Apply(h, group.Entry{Data: unexpected})

		if hasPending {
			// A batch that was proposed now would be stamped from a view that the pending one may still change.
			refused := h.Call(appendOf(messages(1, batch.Options{})))
			if err := answered(t, h, refused).Err; err == nil || !err.Retryable() {
				t.Fatalf("a publish during the recovery got %v, want a retryable error", err)
			}
			h.Settle()
			wantErr(t, answered(t, h, pending).Err, model.Unavailable, model.ReasonUnknownOutcome)
		}
		if got := put(t, h, messages(1, batch.Options{})); got.Base != 2 {
			t.Errorf("pending=%t: the next batch has offset %d, want 2", hasPending, got.Base)
		}
	}
}
