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

// judge checks what every case must show, by comparing the calls of all workers with the topic's log.
func (p *topic) judge() {
	p.t.Helper()
	hasWorkers := func(s *subscription) bool { return len(s.workers) > 0 }
	if p.t.Failed() || !slices.ContainsFunc(p.subscriptions, hasWorkers) {
		return
	}
	p.stopPublishing()
	p.flush()
	p.checkExits()
	log := p.readLog(p.name)
	p.checkLog(log)
	for _, s := range p.subscriptions {
		s.checkCalls(log)
		s.checkConfirmations()
	}
}

// checkExits ends the case if a worker has failed, or has ended although nobody has stopped it.
func (p *topic) checkExits() {
	p.t.Helper()
	for _, s := range p.subscriptions {
		for _, w := range s.workers {
			if w.hasEnded() && !w.mayFail && (w.failure != "" || !w.isStopping) {
				p.t.Fatalf("%s has ended: %s", w.Name, w.failure)
			}
		}
	}
}

// checkLog checks that the stored messages are the ones that the callers gave, each once and in its key's partition.
func (p *topic) checkLog(log []*client.Message) {
	p.t.Helper()
	isStored, partitionOf := map[string]bool{}, map[string]uint32{}
	for _, m := range log {
		key, payload := string(m.Key), string(m.Payload)
		if !strings.HasPrefix(payload, key+":") || isStored[payload] {
			p.t.Fatalf("offset %d of partition %d has the key %q with the payload %q, which is another's or a repeat",
				m.Offset, m.Partition, key, payload)
		}
		if partition, known := partitionOf[key]; known && partition != m.Partition {
			p.t.Fatalf("the key %q is in the partitions %d and %d", key, partition, m.Partition)
		}
		isStored[payload] = true
		partitionOf[key] = m.Partition
	}
	for _, m := range p.messages {
		if !isStored[m.payload] && m.publishedAt.UnixMilli() >= p.createdAt {
			p.t.Fatalf("the test published %q, which is not stored", m.payload)
		}
	}
	for _, s := range p.subscriptions {
		for _, w := range s.workers {
			for _, e := range w.eventsOf("published") {
				if !isStored[e.Payload] && e.At >= p.createdAt {
					p.t.Fatalf("%s published %q, which is not stored", w.Name, e.Payload)
				}
			}
		}
	}
}

// checkCalls checks that the handlers got stored messages, and that two members never had one key at a time. In a
// complete subscription, no message may be missing, and each key must end with its last message.
func (s *subscription) checkCalls(log []*client.Message) {
	s.t.Helper()
	stored := map[string]*client.Message{}
	for _, m := range log {
		stored[string(m.Payload)] = m
	}
	var calls []handlerorder.Call
	for _, call := range s.calls() {
		w, m := s.workers[call.worker], stored[call.start.Payload]
		if m == nil && call.start.At < s.createdAt {
			continue // it is from the earlier topic of this name
		}
		e := &call.start
		if m != nil && !s.isNative() { // the other APIs report no positions
			e.Partition = m.Partition
			e.Offset = m.Offset
		}
		reportsKey := s.isNative() || (s.isGoogle() && s.mode == keyOrdered)
		if m != nil && !reportsKey {
			e.Key = string(m.Key)
		}
		if m == nil || m.Partition != e.Partition || m.Offset != e.Offset || string(m.Key) != e.Key {
			s.t.Fatalf("%s got %+v; the log has %+v", w.Name, *e, m)
		}
		counted := w.counted(call, s.began)
		// After a nack, Google's libraries go on with the key's buffered messages. The nacked one keeps its place
		// in the order, and the others must follow it again.
		counted.Succeeded = counted.Succeeded || (s.isGoogle() && call.end.Result == "failed")
		if counted.Succeeded || counted.End > counted.Start {
			calls = append(calls, counted)
		}
	}
	hasGivenUp := s.isComplete && s.checkNothingIsMissing(log)
	if s.mode == shared {
		return // it has no order
	}
	s.reportKeys(handlerorder.Overlaps(calls))
	// A nacked message of Google's libraries that was given up never comes again.
	if s.isComplete && (!hasGivenUp || !s.isGoogle()) {
		s.reportKeys(handlerorder.Regressions(calls))
	}
}

func (s *subscription) reportKeys(violations []error) {
	s.t.Helper()
	if len(violations) > 0 {
		s.t.Errorf("%s: %d keys, such as: %v", s.ref(), len(violations), violations[0])
	}
}

// checkNothingIsMissing requires that each message has succeeded or was given up, and reports whether any was.
func (s *subscription) checkNothingIsMissing(log []*client.Message) (hasGivenUp bool) {
	s.t.Helper()
	if s.deadLetterTopic != "" {
		for _, letter := range s.readLog(s.deadLetterTopic) {
			s.noteHandled(string(letter.Payload), time.Time{})
		}
	}
	for _, m := range log {
		at, isHandled := s.handledAt(string(m.Payload))
		if !isHandled {
			s.t.Fatalf("%s: offset %d of partition %d is acked, but no handler has finished it",
				s.ref(), m.Offset, m.Partition)
		}
		hasGivenUp = hasGivenUp || at.IsZero()
	}
	return hasGivenUp
}

// checkConfirmations checks that no handler got a message after the broker had confirmed its exactly-once ack.
func (s *subscription) checkConfirmations() {
	if !slices.ContainsFunc(s.workers, func(w *worker) bool { return w.ExactlyOnce }) {
		return
	}
	confirmedAt := map[string]int64{}
	for _, w := range s.workers {
		for _, e := range w.eventsOf("confirmed") {
			if _, isRepeated := confirmedAt[e.Payload]; isRepeated {
				s.t.Errorf("the acks of two deliveries of %q were confirmed", e.Payload)
			}
			confirmedAt[e.Payload] = e.At
		}
	}
	if len(confirmedAt) == 0 {
		s.t.Error("no ack was confirmed")
	}
	for _, call := range s.calls() {
		if at, ok := confirmedAt[call.start.Payload]; ok && call.start.At > at {
			s.t.Errorf("%s got %q %d ms after its confirmed ack", s.workers[call.worker].Name, call.start.Payload,
				call.start.At-at)
		}
	}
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
		Member:    w.Name,
		Partition: call.start.Partition,
		Key:       call.start.Key,
		Offset:    call.start.Offset,
		Start:     time.Duration(start-began) * time.Millisecond,
		End:       time.Duration(max(start, end)-began) * time.Millisecond,
		Succeeded: call.end.Result == "succeeded",
	}
}

// saveEvents writes the workers' events to a log, which is kept after a failure.
func (s *subscription) saveEvents() {
	var text []byte
	for _, w := range s.workers {
		for _, e := range w.eventsOf("") {
			e.At -= s.began
			text = fmt.Appendf(text, "%7d %s %+v\n", e.At, w.Name, e)
		}
		for _, f := range w.freezes {
			text = fmt.Appendf(text, "%7d %s is frozen until %d\n", f.from-s.began, w.Name, f.to-s.began)
		}
	}
	check(s.t, os.WriteFile(filepath.Join(s.cluster.Dir, s.name+"."+s.id+".log"), text, 0o600))
}
