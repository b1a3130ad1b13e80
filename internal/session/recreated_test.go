package session

import (
	"encoding/binary"
	"fmt"
	"testing"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// recreatedTopic serves a topic that a test can delete and create again.
type recreatedTopic struct {
	*rig
	id        model.TopicID
	deleted   bool
	ignoresID bool // the producer must also notice by the other errors
}

func newRecreatedTopic(seed uint64, partitions int) *recreatedTopic {
	r := &recreatedTopic{rig: newRig(seed, ProducerConfig{MaxBatchMessages: 3}, partitions), id: 1}
	r.serve = r.answer
	return r
}

func (r *recreatedTopic) recreate(partitions int) {
	r.id++
	r.deleted = false
	r.b.partitions = partitions
	clear(r.b.logs)
}

func (r *recreatedTopic) answer(c call.Client) (call.ClientResult, *model.Error) {
	if _, opens := c.(*call.OpenProducerCall); r.deleted && !opens {
		return nil, model.Errorf(model.NotFound, "no such topic")
	}
	if c, ok := c.(*call.PublishBatch); ok {
		if c.TopicID != 0 && c.TopicID != r.id && !r.ignoresID {
			return nil, model.Errorf(model.NotFound, "the name belongs to another ID")
		}
		if int(c.Partition) >= r.b.partitions {
			return nil, model.Invalid("partition", "does not exist")
		}
		v := batch.View(c.Batch)
		if w := r.b.log(c.Partition).writer(v.Producer()); c.Start && w.epoch == 0 {
			w.epoch, w.expected = v.Epoch(), v.Sequence() // a new partition accepts any first sequence
		}
	}
	result, err := r.b.serve(c)
	if topic, ok := result.(*call.GetTopicResult); ok {
		topic.Topic.ID = r.id
	}
	return result, err
}

// publish adds 100 messages over 20 keys, with tokens from first on, and waits for their outcomes.
func (r *recreatedTopic) publish(t *testing.T, first uint64) {
	t.Helper()
	for token := first; token < first+100; token++ {
		if err := r.add(fmt.Sprint("key-", token%20), token); err != nil {
			t.Fatal(err)
		}
	}
	for !r.p.Idle() {
		r.step(r.p.Next())
		r.pump()
	}
}

// checkStored expects the messages of one publish, in their keys' partitions and in order.
func (r *recreatedTopic) checkStored(t *testing.T) {
	t.Helper()
	count, last := 0, map[string]uint64{}
	for partition := range model.Partition(r.b.partitions) {
		for _, m := range r.b.log(partition).messages {
			token := binary.BigEndian.Uint64(m.Payload)
			want := batch.PartitionFor(m.Key, uint32(r.b.partitions), model.XXH64)
			if want != partition || token <= last[string(m.Key)] {
				t.Fatalf("message %d of %s is in partition %d after %d", token, m.Key, partition, last[string(m.Key)])
			}
			last[string(m.Key)] = token
			count++
		}
	}
	if count != 100 || len(r.twice) > 0 {
		t.Fatalf("%d of 100 messages are stored; two outcomes for %v", count, r.twice)
	}
}

func TestProducerFollowsARecreatedTopic(t *testing.T) {
	for _, ignoresID := range []bool{false, true} {
		for _, counts := range [][2]int{{2, 4}, {4, 2}, {3, 3}} {
			t.Run(fmt.Sprint(ignoresID, counts), func(t *testing.T) {
				for seed := range uint64(20) {
					r := newRecreatedTopic(seed, counts[0])
					r.ignoresID = ignoresID
					r.publish(t, 1)
					r.recreate(counts[1])
					r.publish(t, 101)
					r.checkStored(t)
				}
			})
		}
	}
}

func TestProducerFailsWhileItsTopicIsDeleted(t *testing.T) {
	r := newRecreatedTopic(1, 2)
	r.publish(t, 1)
	r.deleted = true
	r.publish(t, 101)
	for token := uint64(101); token <= 200; token++ {
		if o := r.outcomes[token]; o.Err == nil || o.Err.Code != model.NotFound || o.Maybe {
			t.Fatalf("message %d: %+v", token, o)
		}
	}
	r.recreate(4)
	r.publish(t, 201)
	r.checkStored(t)
}
