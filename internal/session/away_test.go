package session

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// Messages without a key go on while a partition has no leader, but for those that were
// on their way to it.
func TestKeylessMessagesGoRoundADeadPartition(t *testing.T) {
	r := newRig(1, ProducerConfig{MaxBatchMessages: 5}, 3)
	dead := true
	r.b.fault = func(c call.Client) *model.Error {
		if b, ok := c.(*call.PublishBatch); ok && b.Partition == 1 && dead {
			return model.Reasoned(model.Unavailable, model.ReasonNoLeader, 0, "no leader")
		}
		return nil
	}
	r.run(time.Second)
	for i := range uint64(100) {
		_ = r.add("", i+1)
		r.run(10 * time.Millisecond)
	}
	if n, _ := r.p.Pending(); n > 5 {
		t.Fatalf("%d messages wait for a partition without a leader", n)
	}
	dead = false
	r.run(5 * time.Second)
	for i := range uint64(100) {
		_ = r.add("", i+101)
		r.run(10 * time.Millisecond)
	}
	r.run(time.Second)
	if r.check(t); len(r.b.log(1).messages) < 20 {
		t.Fatalf("%d messages went to the partition after it had a leader again", len(r.b.log(1).messages))
	}
}

// A topic that is deleted and made anew knows nothing of its producers. A batch that was
// on its way ends with an unknown outcome, and those behind it go on.
func TestAProducerOutlivesItsTopic(t *testing.T) {
	r := newRig(1, ProducerConfig{}, 1)
	r.run(time.Second)
	for i := range uint64(3) {
		_ = r.add("k", i+1)
		r.run(time.Second)
	}
	lost := true
	r.b.fault = func(c call.Client) *model.Error {
		if _, ok := c.(*call.PublishBatch); ok && lost {
			lost = false
			r.b.logs = map[model.Partition]*fakeLog{}
			return model.Reasoned(model.Unavailable, model.ReasonUnknownOutcome, 0, "the group is gone")
		}
		return nil
	}
	for i := range uint64(3) {
		_ = r.add("k", i+4)
		r.run(time.Second)
	}
	for token, o := range r.outcomes {
		if maybe := token == 4; maybe != o.Maybe || maybe != (o.Err != nil) {
			t.Errorf("message %d: %+v", token, o)
		}
	}
	if len(r.outcomes) != 6 {
		t.Errorf("%d of 6 messages have an outcome", len(r.outcomes))
	}
}

// What was sent before the partition count grew stays where it was even if a hole in the
// sequences has it sent anew: a later message of its key may have gone by the new count
// (seed 113120).
func TestASentMessageKeepsItsPartitionAfterAHole(t *testing.T) {
	r := newRig(3, ProducerConfig{MaxBatchMessages: 1}, 2)
	r.run(time.Second)
	before := batch.PartitionFor([]byte("k"), 2, model.XXH64)
	if before == batch.PartitionFor([]byte("k"), 7, model.XXH64) {
		t.Fatal("the key must move")
	}
	r.b.partitions, r.b.mapVersion = 7, 2
	hole := false
	r.b.fault = func(c call.Client) *model.Error {
		b, ok := c.(*call.PublishBatch)
		if !ok || b.Partition != before {
			return nil
		}
		v, _ := batch.Parse(b.Batch)
		switch {
		case !hole && v.Sequence() == 0 && v.MapVersion() == 0: // sent again after STALE_MAP
			hole = true
			return model.Invalid("batch", "the hole")
		case hole && r.now < model.Mono(3*time.Second):
			return model.Reasoned(model.Unavailable, model.ReasonNoLeader, 0, "no leader")
		}
		return nil
	}
	for token := range uint64(5) {
		_ = r.add("k", token+1)
	}
	r.p.parts[before].window = 2 // as after gaps: the others wait to be sent anew
	r.run(100 * time.Millisecond)
	_ = r.add("k", 6)
	r.run(10 * time.Second)
	r.check(t)
	for token := range uint64(4) {
		if o := r.outcomes[token+2]; o.Err != nil || o.Partition != before {
			t.Errorf("message %d went elsewhere: %+v", token+2, o)
		}
	}
}
