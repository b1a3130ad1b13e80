package session

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

var (
	errTimeout      = model.Errorf(model.DeadlineExceeded, "no response")
	errExpiredToken = model.Errorf(model.Unauthenticated, "the token has expired")
	errFenced       = model.Reasoned(model.FailedPrecondition, model.ReasonFenced, 0, "fenced")
)

// exchange is a request on its way to the coordinator, or its response on the way back.
type exchange struct {
	Send
	served    bool
	abandoned bool // the consumer has timed out, but the request can still arrive
	result    call.ClientResult
	err       *model.Error
}

// replayRig connects a consumer to the fake coordinator, and lets a test decide the fate of every request.
// The coordinator fails the test if an ack covers a message that was not processed since the last seek.
type replayRig struct {
	now      model.Mono
	co       *coordinator
	c        *Consumer
	inFlight []*exchange
	taken    []Delivery
	// rangeSize splits the ranges of responses, as failed attempts do in a real coordinator. 0: no split.
	rangeSize model.Offset
}

func newReplayRig(co *coordinator, cfg ConsumerConfig) *replayRig {
	cfg.Subscription, cfg.AckInterval, cfg.Wait = "orders/mail", -1, -1
	return &replayRig{co: co, c: NewConsumer(cfg)}
}

func (r *replayRig) poll() {
	for _, s := range r.c.Poll(r.now) {
		r.inFlight = append(r.inFlight, &exchange{Send: s})
	}
}

func (r *replayRig) serve(e *exchange) {
	if e.served {
		return
	}
	e.served = true
	if nack, ok := e.Call.(*call.Nack); ok {
		e.result, e.err = r.nack(nack)
		return
	}
	e.result, e.err = r.co.serve(e.Call)
	if pulled, ok := e.result.(*call.PullResult); ok && e.err == nil {
		e.result = r.split(*pulled)
	}
}

// nack takes back the named messages and all that follow them. Like a real coordinator, it reports
// success and does nothing for a message below the cursor.
func (r *replayRig) nack(nack *call.Nack) (call.ClientResult, *model.Error) {
	for _, at := range nack.Offsets {
		part := r.co.parts[at.Partition]
		if nack.Generation < part.fence {
			return nil, errFenced
		}
		part.nack = nack.Sequence
		if at.Offset >= part.cursor {
			r.takeBack(at)
		}
	}
	return &call.Empty{}, nil
}

// takeBack makes a partition's delivery continue at an offset.
func (r *replayRig) takeBack(at call.PartitionOffset) {
	part := r.co.parts[at.Partition]
	part.position = min(part.position, at.Offset)
	if r.co.last == nil {
		return
	}
	recorded := *r.co.last
	recorded.Ranges = nil
	for _, x := range r.co.last.Ranges {
		if x.Partition == at.Partition {
			x.To = min(x.To, at.Offset)
		}
		if x.From < x.To {
			recorded.Ranges = append(recorded.Ranges, x)
		}
	}
	r.co.last = &recorded
}

// deadLetter ends the last lease of the message at the first partition's cursor.
func (r *replayRig) deadLetter() {
	part := r.co.parts[0]
	if part.cursor >= part.position {
		return
	}
	r.takeBack(call.PartitionOffset{Offset: part.cursor})
	part.cursor++
	part.position = part.cursor
}

func (r *replayRig) split(result call.PullResult) *call.PullResult {
	whole := result.Ranges
	result.Ranges = nil
	for _, x := range whole {
		for r.rangeSize > 0 && x.To-x.From > r.rangeSize {
			head := x
			head.To = x.From + r.rangeSize
			result.Ranges = append(result.Ranges, head)
			x.From = head.To
		}
		result.Ranges = append(result.Ranges, x)
	}
	return &result
}

// finish ends an exchange with the given outcome.
func (r *replayRig) finish(e *exchange, result call.ClientResult, err *model.Error) {
	r.inFlight = slices.DeleteFunc(r.inFlight, func(other *exchange) bool { return other == e })
	if !e.abandoned {
		r.c.Done(r.now, e.ID, result, err)
	}
}

func (r *replayRig) complete(e *exchange) {
	r.serve(e)
	r.finish(e, e.result, e.err)
}

// process finishes the oldest messages.
func (r *replayRig) process(count int) {
	r.taken = append(r.taken, r.c.Take(count)...)
	count = min(count, len(r.taken))
	for _, d := range r.taken[:count] {
		if !r.c.Begin(d) {
			continue
		}
		processed := r.co.parts[d.Partition].processed
		processed[d.Offset] = max(processed[d.Offset], d.Generation)
		r.c.Processed(r.now, d)
	}
	r.taken = r.taken[count:]
}

// drain runs without faults, and expects every cursor to reach the end of its partition.
func (r *replayRig) drain(t fataler) {
	unfinished := func(s *share) bool { return int(s.cursor) < s.messages }
	for round := 1; round <= 1000; round++ {
		if round%300 == 0 { // 30 seconds have passed, so the leases expire
			for p, part := range r.co.parts {
				r.takeBack(call.PartitionOffset{Partition: model.Partition(p), Offset: part.cursor})
			}
		}
		r.poll()
		for len(r.inFlight) > 0 {
			r.complete(r.inFlight[0])
		}
		r.process(100)
		if !slices.ContainsFunc(r.co.parts, unfinished) {
			return
		}
		r.now = r.now.Add(100 * time.Millisecond)
	}
	stuck := slices.IndexFunc(r.co.parts, unfinished)
	t.Fatalf("partition %d is stuck at offset %d", stuck, r.co.parts[stuck].cursor)
}

// inFlight polls, and returns the oldest request of type T that is in flight.
func inFlight[T call.Client](t *testing.T, r *replayRig) *exchange {
	t.Helper()
	r.poll()
	for _, e := range r.inFlight {
		if _, ok := e.Call.(T); ok {
			return e
		}
	}
	t.Fatalf("no %T is in flight", *new(T))
	return nil
}

// Whatever happens to requests and responses, no ack passes a message that the handler did not get.
func TestNoAckPassesAnUnprocessedMessage(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const messages = 16
		co := newCoordinator(t, messages, rapid.IntRange(0, messages).Draw(t, "second partition"))
		co.overlaps = rapid.Bool().Draw(t, "overlaps")
		r := newReplayRig(co, ConsumerConfig{
			Member:      rapid.SampledFrom([]model.MemberID{"m1", ""}).Draw(t, "member"),
			MaxMessages: rapid.Uint32Range(1, 8).Draw(t, "pull size"),
			MaxBuffered: 24,
			LowMark:     24,
		})
		for range 400 {
			r.poll()
			r.step(t)
		}
		r.drain(t)
	})
}

// step takes one random action. Requests succeed often enough for the consumer to make progress between faults.
func (r *replayRig) step(t *rapid.T) {
	actions := []string{"complete", "process", "complete", "seek", "complete", "serve", "complete", "publish", "reject",
		"time out", "wait", "nack", "take", "failover", "other member joins", "dead-letter"}
	action := rapid.SampledFrom(actions).Draw(t, "action")
	switch action {
	case "process":
		r.process(rapid.IntRange(1, 8).Draw(t, "count"))
	case "take":
		r.taken = append(r.taken, r.c.Take(2)...)
	case "nack":
		for _, d := range r.c.Take(1) {
			r.c.Nack(r.now, d, 0)
		}
	case "seek":
		// A short step back makes a response cover both old and new messages.
		position := r.co.parts[0].position
		r.co.seek(position + 2 - min(position+2, model.Offset(rapid.IntRange(0, 12).Draw(t, "distance"))))
	case "dead-letter":
		r.deadLetter()
	case "publish":
		r.co.parts[0].messages += 4
	case "failover":
		r.co.failover()
	case "other member joins":
		r.co.generation++
	case "wait":
		r.now = r.now.Add(rapid.SampledFrom([]time.Duration{time.Second, 4 * time.Second, time.Hour}).Draw(t, "duration"))
	default:
		if len(r.inFlight) > 0 {
			r.rangeSize = model.Offset(rapid.IntRange(0, 3).Draw(t, "range size"))
			r.decide(r.inFlight[rapid.IntRange(0, len(r.inFlight)-1).Draw(t, "request")], action)
		}
	}
}

func (r *replayRig) decide(e *exchange, action string) {
	switch action {
	case "complete":
		r.complete(e)
	case "serve":
		r.serve(e)
	case "time out":
		if !e.abandoned {
			r.c.Done(r.now, e.ID, nil, errTimeout)
			e.abandoned = true
		}
	case "reject":
		// A rejected pull would end the consumer.
		if _, isPull := e.Call.(*call.Pull); !isPull && !e.served {
			r.finish(e, nil, errExpiredToken)
		}
	}
}

// After a seek back, the consumer distrusts the first range of a response. The next range begins where
// the consumer stood before the seek, and must not be taken for a continuation.
func TestRangeAfterARejectedOneIsRejected(t *testing.T) {
	r := newReplayRig(newCoordinator(t, 4), ConsumerConfig{Member: "m1"})
	r.complete(inFlight[*call.Pull](t, r))
	r.process(4)
	r.complete(inFlight[*call.Ack](t, r))

	r.co.parts[0].messages = 6
	r.co.seek(2)
	r.rangeSize = 2
	r.complete(inFlight[*call.Pull](t, r))
	r.drain(t)
}

// The error of a heartbeat can arrive after the member has joined again. The consumer then drops its
// buffer, so it must not accept the response that follows the dropped messages.
func TestResponseAfterADroppedBufferIsRejected(t *testing.T) {
	r := newReplayRig(newCoordinator(t, 6), ConsumerConfig{MaxMessages: 3})
	r.complete(inFlight[*call.Pull](t, r))
	second := inFlight[*call.Pull](t, r)

	r.now = r.now.Add(model.DefaultSessionTimeout)
	r.finish(inFlight[*call.ExtendLease](t, r), nil, errFenced) // it names leases
	r.now = r.now.Add(model.DefaultSessionTimeout)
	r.finish(inFlight[*call.ExtendLease](t, r), nil, errFenced)
	r.complete(second)
	r.drain(t)
}

// An ack that fails for good makes the consumer drop the partition's buffer. Unless the error is FENCED,
// the coordinator continues behind the dropped messages.
func TestMessagesDroppedAfterAFailedAckAreDeliveredAgain(t *testing.T) {
	for name, generationRises := range map[string]bool{"one generation": false, "two generations": true} {
		t.Run(name, func(t *testing.T) {
			r := newReplayRig(newCoordinator(t, 9), ConsumerConfig{MaxMessages: 3})
			r.complete(inFlight[*call.Pull](t, r))
			if generationRises {
				r.co.generation++
			}
			r.complete(inFlight[*call.Pull](t, r))
			r.process(1)
			r.finish(inFlight[*call.Ack](t, r), nil, errExpiredToken)
			r.drain(t)
		})
	}
}

// A nack makes the consumer drop the messages that follow. If the nacked message was dead-lettered
// meanwhile, the nack has no effect, and the coordinator does not send them again.
func TestMessagesDroppedForAnIneffectiveNackAreDeliveredAgain(t *testing.T) {
	r := newReplayRig(newCoordinator(t, 4), ConsumerConfig{MaxBuffered: 8, LowMark: 8})
	r.complete(inFlight[*call.Pull](t, r))
	slow := r.c.Take(1)[0]
	r.deadLetter()
	r.complete(inFlight[*call.Pull](t, r)) // repeats offsets 1 to 3, which are still buffered

	r.c.Nack(r.now, slow, 0)
	r.complete(inFlight[*call.Nack](t, r))
	r.co.parts[0].messages = 6
	r.drain(t)
}

// A new coordinator repeats the buffered messages. If the generation rises meanwhile because of another
// partition, the rest of the repetition looks like a seek, but does not begin at the cursor.
func TestNewGenerationDuringARepetitionLosesNothing(t *testing.T) {
	r := newReplayRig(newCoordinator(t, 4), ConsumerConfig{MaxMessages: 2})
	r.complete(inFlight[*call.Pull](t, r))
	r.complete(inFlight[*call.Pull](t, r))
	r.co.failover()
	r.complete(inFlight[*call.Pull](t, r))
	r.co.generation++
	r.now = r.now.Add(maxPace) // the last pull brought nothing new
	r.complete(inFlight[*call.Pull](t, r))
	r.drain(t)
}

func TestDropRestartsAtTheCursors(t *testing.T) {
	r := newReplayRig(newCoordinator(t, 6), ConsumerConfig{MaxMessages: 3})
	r.complete(inFlight[*call.Pull](t, r))
	r.c.Drop()
	r.drain(t)
}
