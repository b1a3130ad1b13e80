package session

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestStaleDeliveries(t *testing.T) {
	text, err := os.ReadFile("testdata/deliveries.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, block := range strings.Split(string(text), "\ncase ")[1:] {
		lines := strings.Split(strings.TrimSpace(block), "\n")
		t.Run(lines[0], func(t *testing.T) {
			cfg := ConsumerConfig{Subscription: "t/s", Member: "m", Handover: true}
			s := &deliveryScript{t: t, c: NewConsumer(cfg), open: map[reflect.Type]Send{}, taken: map[string]Delivery{}}
			for _, s.line = range lines[1:] {
				s.poll()
				s.step(strings.Fields(s.line))
			}
		})
	}
}

// deliveryScript runs one case of testdata/deliveries.txt.
type deliveryScript struct {
	t     *testing.T
	c     *Consumer
	line  string
	now   model.Mono
	open  map[reflect.Type]Send // the request of each kind that has no response
	taken map[string]Delivery   // by partition:offset
	nack  uint64                // the last one's sequence
}

func (s *deliveryScript) poll() {
	s.now = s.now.Add(maxPace + time.Millisecond)
	for _, send := range s.c.Poll(s.now) {
		s.open[reflect.TypeOf(send.Call)] = send
	}
}

func openRequest[T call.Client](s *deliveryScript) T {
	send, ok := s.open[reflect.TypeFor[T]()]
	if !ok {
		s.t.Fatalf("%s: the consumer has sent no %v", s.line, reflect.TypeFor[T]())
	}
	return send.Call.(T)
}

func (s *deliveryScript) respond(request call.Client, result call.ClientResult, err *model.Error) {
	kind := reflect.TypeOf(request)
	id := s.open[kind].ID
	delete(s.open, kind)
	s.c.Done(s.now, id, result, err)
}

func (s *deliveryScript) number(text string) uint64 {
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		s.t.Fatalf("%s: %v", s.line, err)
	}
	return n
}

func (s *deliveryScript) step(words []string) {
	var refusal *model.Error
	if last := words[len(words)-1]; last == "fenced" || last == "over" {
		refusal = model.Reasoned(model.FailedPrecondition, model.ReasonFenced, 0, "fenced")
	}
	switch words[0] {
	case "pull", "next":
		s.pull(words)
	case "gets":
		s.expectMessages(words[1:])
	case "ack":
		s.c.Processed(s.now, s.taken[words[1]])
	case "nack":
		s.c.Nack(s.now, s.taken[words[1]], 0)
	case "acked":
		ack := openRequest[*call.Ack](s)
		result := call.AckResult{Partition: ack.UpTo[0].Partition, Err: refusal}
		s.respond(ack, &call.AckCallResult{Results: []call.AckResult{result}}, nil)
	case "nacked":
		nack := openRequest[*call.Nack](s)
		s.nack = nack.Sequence
		s.respond(nack, &call.Empty{}, refusal)
	case "assign":
		s.assign(words[1:], refusal)
	case "void", "counts":
		if counts := s.c.Begin(s.taken[words[1]]); counts != (words[0] == "counts") {
			s.t.Fatalf("%s: the message counts: %v", s.line, counts)
		}
	default:
		s.t.Fatalf("%s: unknown step", s.line)
	}
}

func (s *deliveryScript) pull(words []string) {
	pull := openRequest[*call.Pull](s)
	if pull.PullSequence != s.number(words[1]) {
		s.t.Fatalf("%s: the pull has sequence %d", s.line, pull.PullSequence)
	}
	if words[0] == "next" {
		return
	}
	if words[2] == "lost" {
		s.respond(pull, nil, model.Errorf(model.DeadlineExceeded, "no response"))
		return
	}
	result := &call.PullResult{Member: "m", Generation: model.Generation(s.number(words[2]))}
	for _, part := range words[3:] {
		fields := strings.Split(part, "/")
		r := s.parseRange(fields[0])
		if r.From < r.To {
			v := batch.Encode(make([]batch.Message, r.To-r.From), batch.Options{})
			v.Stamp(r.From, 1)
			result.Ranges = append(result.Ranges, call.PulledRange{Range: r, Batches: []batch.View{v}})
		}
		if len(fields) == 1 {
			continue
		}
		k := call.Continuation{
			Partition: r.Partition, Fence: model.Generation(s.number(fields[1])), After: model.Offset(s.number(fields[2])),
		}
		if slices.Contains(fields, "nack") {
			k.Nack = s.nack
		}
		result.Continuations = append(result.Continuations, k)
	}
	s.respond(pull, result, nil)
}

func (s *deliveryScript) parseRange(text string) call.Range {
	partition, offsets, _ := strings.Cut(text, ":")
	r := call.Range{Partition: model.Partition(s.number(partition))}
	if first, last, ok := strings.Cut(offsets, "-"); ok {
		r.From, r.To = model.Offset(s.number(first)), model.Offset(s.number(last))+1
	}
	return r
}

func (s *deliveryScript) expectMessages(ranges []string) {
	var got, want []string
	for _, text := range ranges {
		r := s.parseRange(text)
		for o := r.From; o < r.To; o++ {
			want = append(want, fmt.Sprintf("%d:%d", r.Partition, o))
		}
	}
	deliveries := s.c.Take(0)
	slices.SortStableFunc(deliveries, func(a, b Delivery) int { return int(a.Partition) - int(b.Partition) })
	for _, d := range deliveries {
		name := fmt.Sprintf("%d:%d", d.Partition, d.Offset)
		s.taken[name] = d
		got = append(got, name)
	}
	if !slices.Equal(got, want) {
		s.t.Fatalf("%s: got %v", s.line, got)
	}
}

func (s *deliveryScript) assign(words []string, refusal *model.Error) {
	heartbeat := openRequest[*call.MemberHeartbeat](s)
	if refusal != nil {
		s.respond(heartbeat, nil, refusal)
		if len(heartbeat.Offsets) > 0 { // the consumer then asks for the session alone
			s.poll()
			s.assign(words, refusal)
		}
		return
	}
	a := &call.Assignment{Generation: model.Generation(s.number(words[0])), ValidFor: time.Minute}
	for _, word := range words[1:] {
		partition, fence, _ := strings.Cut(word, "/")
		a.Partitions = append(a.Partitions, call.AssignedPartition{
			Partition: model.Partition(s.number(partition)), Fence: model.Generation(s.number(fence)),
		})
	}
	s.respond(heartbeat, &call.MemberHeartbeatResult{Assignment: a}, nil)
}
