package session

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
)

// runningScript returns a consumer that has taken 0:0-4 and 1:0, and has started 0:0.
func runningScript(t *testing.T) *deliveryScript {
	cfg := ConsumerConfig{Subscription: "t/s", Member: "m", Handover: true, MaxBuffered: 12}
	s := &deliveryScript{t: t, c: NewConsumer(cfg), open: map[reflect.Type]Send{}, taken: map[string]Delivery{}}
	for _, s.line = range []string{"pull 1 2 0:0-4/2/0 1:0-0/2/0", "gets 0:0-4 1:0-0", "assign 2 0/2 1/2"} {
		s.poll()
		s.step(strings.Fields(s.line))
	}
	first := s.taken["0:0"]
	if s.c.Start(s.now, &first) != Admitted {
		t.Fatal("the first message was not admitted")
	}
	s.taken["0:0"] = first
	return s
}

func TestStartNextIsProcessedAndStart(t *testing.T) {
	fast, slow := runningScript(t), runningScript(t)
	finished := fast.taken["0:0"]
	for _, name := range []string{"0:1", "0:2", "0:3", "0:4"} {
		slow.c.Processed(slow.now, finished)
		want := slow.taken[name]
		slow.c.Start(slow.now, &want)

		next := fast.taken[name]
		deadline, pollBefore := fast.c.HandlerDeadline(&finished), fast.c.Next()
		pollAt, ok := fast.c.StartNext(fast.now, &finished, &next)
		if !ok || !reflect.DeepEqual(next, want) || !reflect.DeepEqual(fast.c, slow.c) {
			t.Fatalf("%s: started %v with the state\n%+v, want\n%+v", name, ok, fast.c, slow.c)
		}
		if got := min(pollAt, pollBefore); got != slow.c.Next() {
			t.Errorf("%s: the next poll is at %v, want %v", name, got, slow.c.Next())
		}
		if got := fast.c.HandlerDeadline(&next); got != deadline {
			t.Errorf("%s: the deadline has moved from %v to %v", name, deadline, got)
		}
		fast.poll()
		slow.poll()
		finished = next
	}
}

func TestStartNextDeclinesWithoutAChange(t *testing.T) {
	assign := func(a call.Assignment) func(*deliveryScript) {
		a.Generation = 3
		return func(s *deliveryScript) { s.c.assign(s.now, &a) }
	}
	for name, c := range map[string]struct {
		next  string
		event func(*deliveryScript)
	}{
		"another partition": {"1:0", func(*deliveryScript) {}},
		"a message between": {"0:2", func(*deliveryScript) {}},
		"a late heartbeat":  {"0:1", func(s *deliveryScript) { s.now = s.now.Add(time.Hour) }},
		"a nack":            {"0:1", func(s *deliveryScript) { s.c.Nack(s.now, s.taken["0:1"], 0) }},
		"a watched ack":     {"0:1", func(s *deliveryScript) { s.c.ProcessedAndWatch(s.now, s.taken["0:3"]) }},
		"a drain":           {"0:1", func(s *deliveryScript) { s.c.Drain(s.now, nil) }},
		"a leave":           {"0:1", func(s *deliveryScript) { s.c.Leave(s.now) }},
		"a lost partition":  {"0:1", assign(call.Assignment{})},
		"a seek":            {"0:1", assign(call.Assignment{Partitions: []call.AssignedPartition{{Fence: 3}}})},
		"a handover": {"0:1", assign(call.Assignment{
			Partitions: []call.AssignedPartition{{Fence: 2, Handover: 1, TimeLeft: time.Minute}},
		})},
		"a skip": {"0:1", assign(call.Assignment{
			Partitions: []call.AssignedPartition{{Fence: 2}}, Skipped: []call.PartitionOffset{{Offset: 1}},
		})},
	} {
		t.Run(name, func(t *testing.T) {
			s, untouched := runningScript(t), runningScript(t)
			c.event(s)
			c.event(untouched)
			finished, next := s.taken["0:0"], s.taken[c.next]
			if _, ok := s.c.StartNext(s.now, &finished, &next); ok {
				t.Fatal("the message was started")
			}
			for _, consumer := range []*Consumer{s.c, untouched.c} { // the last lookups are no state
				consumer.ordered.lastTrack, consumer.handlers.last = nil, nil
			}
			if !finished.running || next.running || !reflect.DeepEqual(s.c, untouched.c) {
				t.Error("the state has changed")
			}
		})
	}
}
