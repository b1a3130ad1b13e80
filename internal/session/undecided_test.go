package session

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// A partition recognizes a retry only among a producer's last model.ProducerMemory batches.
func TestProducerStaysWithinRetryRangeOfAnUnansweredBatch(t *testing.T) {
	r := newRig(1, ProducerConfig{MaxBatchMessages: 1, InFlight: 8}, 1)
	r.run(time.Second)
	const messages = 2 * model.ProducerMemory
	for token := range uint64(messages) {
		if err := r.p.Add(r.now, batch.Message{Payload: []byte("m")}, token+1); err != nil {
			t.Fatal(err)
		}
	}

	var sent []Send
	answer := func(s Send) {
		result, err := r.b.serve(s.Call.(*call.PublishBatch))
		r.p.Done(r.now, s.ID, result, err)
	}
	answerAllButTheFirst := func() {
		for due := r.p.Poll(r.now); len(due) > 0; due = r.p.Poll(r.now) {
			for _, s := range due {
				sent = append(sent, s)
				if len(sent) > 1 {
					answer(s)
				} else if _, err := r.b.serve(s.Call); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	answerAllButTheFirst()
	if len(sent) < 2 || len(sent) > model.ProducerMemory {
		t.Fatalf("%d batches were sent while the first had no response, want 2 to %d", len(sent), model.ProducerMemory)
	}
	answer(sent[0])
	answerAllButTheFirst()
	if len(sent) != messages {
		t.Errorf("%d of %d batches were sent after the response arrived", len(sent), messages)
	}
}
