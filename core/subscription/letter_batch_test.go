package subscription

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

func (c *cemetery) readKeys(req *call.Read) *call.ReadResult {
	res := &call.ReadResult{Next: req.Offset + model.Offset(max(req.MaxMessages, 1))}
	for offset := req.Offset; offset < res.Next; offset++ {
		m := batch.Message{Key: []byte(c.keys[offset]), Payload: fmt.Append(nil, offset)}
		v := batch.Encode([]batch.Message{m}, batch.Options{})
		v.Stamp(offset, 5)
		res.Run = append(res.Run, v...)
	}
	return res
}

func (c *cemetery) wantPayloads(want string) {
	c.Helper()
	var got []string
	for _, m := range c.letters {
		got = append(got, string(m.Payload))
	}
	if strings.Join(got, " ") != want {
		c.Fatalf("the dead letters are %v, want %s", got, want)
	}
}

func TestABatchOfDeadLettersSurvivesAFailover(t *testing.T) {
	c := newCemetery(t, 5)
	c.Cat.Cluster = compat.V8
	c.keys = strings.Fields("a b c d e f")
	c.down[deadGroup] = true
	c.wantSkipped(rangeSkip(2, 3, true), 1)
	c.wantSkipped(rangeSkip(0, 5, false), 4)
	c.serve()
	c.wantSkipped(rangeSkip(0, 5, true), 0) // all four may be stored already
	if err := New(c.config).Restore(c.machine().Snapshot()); err != nil {
		t.Fatal(err)
	}

	c.down[deadGroup] = false
	c.forgets = true
	c.pass(refusedRetry)
	c.serve()
	c.failover()
	c.pass(refusedRetry)
	c.serve()
	c.wantPayloads("0 1 3 4")
	if cursor := c.view().Partitions[0].Cursor; cursor != 5 {
		t.Fatalf("the cursor is %d, want 5", cursor)
	}

	c.wantSkipped(rangeSkip(5, 6, false), 1)
	c.serve()
	c.wantPayloads("0 1 3 4 5") // its sequence follows the whole batch
}

func TestABatchOfDeadLettersGoesToOnePartition(t *testing.T) {
	c := newCemetery(t, 5)
	c.Cat.Cluster = compat.V8
	dead := &model.Topic{ID: 2, Name: "dead", Partitions: []model.GroupID{deadGroup, deadGroup + 1}}
	c.Cat.PutTopic(dead)
	other := "b"
	for batch.PartitionIn(dead, []byte(other)) == batch.PartitionIn(dead, []byte("a")) {
		other += "b"
	}
	c.keys = []string{"a", other, "a", other, "a"}
	c.wantSkipped(rangeSkip(0, 5, false), 5)
	c.serve()
	c.wantPayloads("0 2 4 1 3")
	var counted uint64
	for _, count := range c.machine().deadLetters {
		counted += count
	}
	if counted != 5 {
		t.Fatalf("the metric counts %d dead letters, want 5", counted)
	}
}
