package session

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// The quota passes one batch per interval, and the producer's buffer is always full.
func TestQuotaStarvesNoPartition(t *testing.T) {
	const interval, messages = 100 * time.Millisecond, 1000
	r := newRig(1, ProducerConfig{MaxBatchMessages: 1, MaxPendingMessages: 8, DeliveryTimeout: 3 * time.Second}, 8)
	var now, free model.Mono
	for added := uint64(0); added < messages || !r.p.Idle(); now = max(now, r.p.Next()) {
		for _, s := range r.p.Poll(now) {
			if _, publish := s.Call.(*call.PublishBatch); publish && now < free {
				r.p.Done(now, s.ID, nil, &model.Error{Reason: model.ReasonThrottled, Field: "publish_quota",
					RetryAfter: free.Sub(now)})
				continue
			}
			result, err := r.b.serve(s.Call)
			if r.p.Done(now, s.ID, result, err); err == nil {
				free = max(free, now.Add(-time.Second)).Add(interval)
			}
		}
		for _, o := range r.p.Outcomes() {
			if o.Err != nil {
				t.Fatalf("message %d: %v", o.Token, o.Err)
			}
		}
		for added < messages && r.p.Add(now, batch.Message{Payload: make([]byte, 8)}, added) == nil {
			added++
		}
	}
	if took := time.Duration(free); took > messages*interval*11/10 {
		t.Errorf("took %v at a quota that allows %v", took, messages*interval)
	}
}
