package gateway

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
)

// The leader stamps a batch in place and keeps it in the log. If the log shared the caller's bytes, sending the
// request again would overwrite the first entry's offset.
func TestAppendDoesNotShareTheCallersBatch(t *testing.T) {
	f := newFake(t)
	sent := batch.Encode([]batch.Message{{Payload: []byte("m")}}, batch.Options{})
	request := &call.PublishBatch{Topic: "orders", Batch: sent}
	f.request(1, request)
	first := batch.View(f.next().req.(*call.Append).Batch)
	first.Stamp(7, 1)

	f.request(2, request)
	second := batch.View(f.next().req.(*call.Append).Batch)
	second.Stamp(8, 2)
	if first.Base() != 7 {
		t.Errorf("the first batch has offset %d after the second was stamped, want 7", first.Base())
	}
}
