//go:build integration

package handlertest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/handlerorder"
)

// noticeMs is the time that a handler on a busy machine gets to notice that its context has ended.
const noticeMs = 1000

// checkLog checks that the stored messages are the ones that the callers gave, each once and in its key's partition.
func (c *testCase) checkLog(log []*client.Message) {
	c.t.Helper()
	isStored, partitionOf := map[string]bool{}, map[string]uint32{}
	for _, m := range log {
		key, payload := string(m.Key), string(m.Payload)
		if !strings.HasPrefix(payload, key+":") || isStored[payload] {
			c.t.Fatalf("offset %d of partition %d has the key %q with the payload %q, which is another's or a repeat",
				m.Offset, m.Partition, key, payload)
		}
		if p, known := partitionOf[key]; known && p != m.Partition {
			c.t.Fatalf("the key %q is in the partitions %d and %d", key, p, m.Partition)
		}
		isStored[payload] = true
		partitionOf[key] = m.Partition
	}
	for _, w := range c.workers {
		for _, e := range w.events {
			if e.Event == "published" && !isStored[e.Payload] && e.At >= c.createdAt {
				c.t.Fatalf("%s published %q, which is not stored", w.name, e.Payload)
			}
		}
	}
}

// checkCalls checks the handler calls of a drained subscription. All workers have ended.
func (c *testCase) checkCalls(log []*client.Message) {
	c.t.Helper()
	stored := map[string]*client.Message{}
	for _, m := range log {
		stored[string(m.Payload)] = m
	}
	isHandled := map[string]bool{}
	var calls []handlerorder.Call
	for _, w := range c.workers {
		for _, call := range w.calls() {
			m, e := stored[call.start.Payload], call.start
			if m == nil && e.At < c.createdAt {
				continue // it is from the earlier topic of this name
			}
			if m != nil && c.isPubsub { // that API has no positions
				call.start.Partition, call.start.Offset = m.Partition, m.Offset
				e = call.start
			}
			if m == nil || m.Partition != e.Partition || m.Offset != e.Offset || string(m.Key) != e.Key {
				c.t.Fatalf("%s got %+v; the log has %+v", w.name, e, m)
			}
			isHandled[e.Payload] = isHandled[e.Payload] || call.end.Result == "succeeded"
			counted := w.counted(call, c.began)
			// After a nack, Google's libraries go on with the key's buffered messages. The nacked one keeps its place
			// in the order, and the others must follow it again.
			counted.Succeeded = counted.Succeeded || (c.isPubsub && call.end.Result == "failed")
			if counted.Succeeded || counted.End > counted.Start {
				calls = append(calls, counted)
			}
		}
	}
	for _, m := range log {
		if !isHandled[string(m.Payload)] {
			c.t.Fatalf("offset %d of partition %d is acked, but no handler has finished it", m.Offset, m.Partition)
		}
	}
	for _, violations := range [][]error{handlerorder.Overlaps(calls), handlerorder.Regressions(calls)} {
		if len(violations) > 0 {
			c.t.Errorf("%d keys, such as: %v", len(violations), violations[0])
		}
	}
}

// saveEvents writes the workers' events to a log, which is kept after a failure.
func (c *testCase) saveEvents() {
	var text []byte
	for _, w := range c.workers {
		for _, e := range w.events {
			e.At -= c.began
			text = fmt.Appendf(text, "%7d %s %+v\n", e.At, w.name, e)
		}
		for _, f := range w.freezes {
			text = fmt.Appendf(text, "%7d %s is frozen until %d\n", f.from-c.began, w.name, f.to-c.began)
		}
	}
	check(c.t, os.WriteFile(filepath.Join(c.dir, c.topic+".log"), text, 0o600))
}

// handlerCall is the handling of one message. It has no end if the process died.
type handlerCall struct{ start, end event }

func (w *worker) calls() (calls []handlerCall) {
	ends := map[int]event{}
	for _, e := range w.events {
		if e.Event == "end" {
			ends[e.Call] = e
		}
	}
	for _, e := range w.events {
		if e.Event == "start" {
			calls = append(calls, handlerCall{start: e, end: ends[e.Call]})
		}
	}
	return calls
}

// counted returns the part of a call in which the manual promises that no other member has its key.
//
// docs/reference/delivery.md allows an overlap if "a handler goes on after its context has ended", and "that includes a
// process that was frozen".
func (w *worker) counted(call handlerCall, began int64) handlerorder.Call {
	start, end := call.start.At, call.end.At
	if call.end.Result == "interrupted" {
		end -= noticeMs
	}
	isFrozen := func(f interval) bool { return start < f.to && call.end.At >= f.to }
	if i := slices.IndexFunc(w.freezes, isFrozen); i >= 0 {
		end = min(end, w.freezes[i].from)
	}
	return handlerorder.Call{
		Member:    w.name,
		Partition: call.start.Partition,
		Key:       call.start.Key,
		Offset:    call.start.Offset,
		Start:     time.Duration(start-began) * time.Millisecond,
		End:       time.Duration(max(start, end)-began) * time.Millisecond,
		Succeeded: call.end.Result == "succeeded",
	}
}
