package session

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestRejectedMessageRefreshesTopic(t *testing.T) {
	for name, add := range map[string]func(*rig) *model.Error{
		"size":      func(r *rig) *model.Error { return r.p.Add(r.now, batch.Message{Payload: make([]byte, 2000)}, 1) },
		"partition": func(r *rig) *model.Error { return r.p.AddTo(r.now, 1, batch.Message{Payload: []byte("m")}, 1) },
	} {
		t.Run(name, func(t *testing.T) {
			r, limit, reads := newRig(1, ProducerConfig{}, 1), uint32(1024), 0
			r.serve = func(c call.Client) (call.ClientResult, *model.Error) {
				result, err := r.b.serve(c)
				if topic, ok := result.(*call.GetTopicResult); ok {
					topic.Topic.Settings.MaxMessageBytes = limit
					reads++
				}
				return result, err
			}
			r.run(time.Second)
			for range 100 {
				if add(r) == nil {
					t.Fatal("an invalid message was accepted")
				}
				r.run(50 * time.Millisecond)
			}
			if reads > 7 {
				t.Errorf("the topic was read %d times in 6 seconds", reads)
			}
			limit, r.b.partitions, r.b.mapVersion = 4096, 2, r.b.mapVersion+1
			for deadline := r.now.Add(2 * time.Second); add(r) != nil; r.run(50 * time.Millisecond) {
				if r.now > deadline {
					t.Fatal("the producer still uses the old settings")
				}
			}
		})
	}
}
