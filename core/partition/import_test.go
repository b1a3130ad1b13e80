package partition

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group/grouptest"
	"github.com/tapedeck/tapedeck/core/internal/outbox"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// The manifest can be newer than the uploaded segments, so its copies may name messages that the backup lacks.
func TestARestoreDropsTheCopiesOfAScheduleCompaction(t *testing.T) {
	for target, isKept := range map[model.TopicID]bool{testTopic: false, testTopic + 1: true} {
		m := New(Config{Group: 1024, Topic: testTopic})
		h := grouptest.New(m)
		h.Cat.PutTopic(&model.Topic{ID: testTopic, Name: model.StagingName("orders")})
		saved := outbox.State{Epoch: 1, Batches: []call.Outgoing{{Topic: target, Batch: messages(1, batch.Options{})}}}
		var c command
		c.backup.Outbox = wire.Encode(&saved)
		if err := m.importOutbox(h, &c); err != nil {
			t.Fatal(err)
		}
		var restored outbox.State
		if err := wire.Decode(c.backup.Outbox, &restored); err != nil {
			t.Fatal(err)
		}
		if restored.Sending() != isKept || restored.Epoch != 1 {
			t.Errorf("with a batch for topic %d, the restored outbox is %+v", target, restored)
		}
	}
}
