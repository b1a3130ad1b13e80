package node_test

import (
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
)

func TestConcurrentSegmentReadsGetSmaller(t *testing.T) {
	const messages, readers = 20, 100
	c := newCluster(t, 1, core.Limits{HotBytes: kilo})
	c.createTopic("orders", 1, 1)
	for range messages + 2 {
		c.publish("n1", "orders", "k", strings.Repeat("x", 100*kilo))
	}
	c.rest(time.Second)
	var ids []uint64
	for range readers {
		c.seq++
		ids = append(ids, c.seq)
		c.nodes["n1"].host.Step(core.Request{ID: c.seq, Deadline: c.now.Add(30 * time.Second),
			Call: &call.Fetch{Topic: "orders", MaxBytes: messages * 101 * kilo}})
	}
	if done, _ := c.answers("n1", ids); done != readers {
		t.Fatalf("%d of %d fetches succeeded", done, readers)
	}
	total := 0
	for i, id := range ids {
		got := int(c.nodes["n1"].replies[id].result.(*call.FetchResult).Next)
		if got == 0 || i == 0 && got != messages {
			t.Errorf("reader %d got %d messages", i, got)
		}
		total += got
	}
	if total > messages*readers/3 {
		t.Errorf("%d readers hold %d MB at once", readers, total/10)
	}
}
