package push

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// fixture is a worker with a broker of one partition that leases in order and has no backoff.
type fixture struct {
	*Worker
	now        model.Mono
	keys       []string
	leased     map[model.Offset]bool
	acked      map[model.Offset]bool
	attempts   map[model.Offset]int
	posted     []model.Offset
	reported   map[model.Offset]string // the errors of unsent nacks
	concurrent []*Message              // the requests of the current step
	generation model.Generation
	respond    func(model.Offset) Outcome
	noGaps     bool // acks ahead of the cursor are refused
}

func newFixture(respond func(model.Offset) Outcome, keys ...string) *fixture {
	sub := &model.Subscription{ID: 1, TopicName: "t", Name: "s",
		Settings: model.SubscriptionSettings{KeyOrdered: true, Push: model.Push{Concurrency: 2}}}
	return &fixture{Worker: New(sub, "push", nil), keys: keys, respond: respond, generation: model.FirstGeneration(1),
		leased: map[model.Offset]bool{}, acked: map[model.Offset]bool{}, attempts: map[model.Offset]int{},
		reported: map[model.Offset]string{}}
}

// run advances in steps of 10 ms, which every request and call takes.
func (f *fixture) run(d time.Duration) {
	for end := f.now.Add(d); f.now < end; {
		e := f.Poll(f.now)
		f.now = f.now.Add(10 * time.Millisecond)
		f.concurrent = e.Requests
		for _, m := range e.Requests {
			f.posted = append(f.posted, m.Offset)
			f.RequestDone(f.now, m, f.respond(m.Offset))
		}
		for _, c := range e.Calls {
			f.CallDone(f.now, c, f.serve(c.Request), nil)
		}
	}
}

func (f *fixture) serve(q call.Client) call.ClientResult {
	switch q := q.(type) {
	case *call.Ack:
		acked, result := maps.Clone(f.acked), call.AckResult{}
		for _, at := range q.Offsets {
			acked[at.Offset] = true
		}
		if f.noGaps && int(slices.Max(slices.Collect(maps.Keys(acked)))) >= len(acked) {
			result.Err = model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, 0, "too many ranges")
		} else {
			f.acked = acked
		}
		return &call.AckCallResult{Results: []call.AckResult{result}}
	case *call.Nack:
		for _, at := range q.Offsets {
			if f.leased[at.Offset] = false; !q.Unsent {
				f.attempts[at.Offset]++
			} else if q.Error != "" {
				f.reported[at.Offset] = q.Error
			}
		}
	case *call.Pull:
		return f.lease(int(q.MaxMessages))
	}
	return nil
}

// lease treats a message as dead-lettered after two attempts.
func (f *fixture) lease(count int) *call.PullResult {
	result, held := &call.PullResult{Generation: f.generation}, map[string]bool{}
	var messages []batch.Message
	for _, key := range f.keys {
		messages = append(messages, batch.Message{Key: []byte(key)})
	}
	for i, key := range f.keys {
		switch o := model.Offset(i); {
		case f.acked[o] || f.attempts[o] == 2:
		case f.leased[o]:
			held[key] = true
		case !held[key] && len(result.Ranges) < count:
			f.leased[o] = true
			result.Ranges = append(result.Ranges, call.PulledRange{Range: call.Range{From: o, To: o + 1, Attempt: 1},
				Batches: []batch.View{batch.Encode(messages, batch.Options{})}})
		}
	}
	return result
}

func always(r Result) func(model.Offset) Outcome {
	return func(model.Offset) Outcome { return Outcome{Result: r, Error: "failed"} }
}

func TestUnreachableEndpointPausesWithoutUsingAttempts(t *testing.T) {
	refused := Outcome{Result: Unavailable, Unreachable: true, Error: "failed"}
	f := newFixture(func(model.Offset) Outcome { return refused }, "a", "b", "a", "c", "d")
	f.run(time.Minute)
	if s := f.Status(); !s.Paused || s.LastError != "failed" || len(f.attempts) > 0 || len(f.posted) > 16 {
		t.Errorf("status %+v, attempts %v, %d requests", s, f.attempts, len(f.posted))
	}
	f.respond = always(Accepted)
	f.run(call.MaxUnavailableDelay + time.Second)
	if s := f.Status(); s.Paused || s.Failing || len(f.acked) != 5 || len(f.attempts) > 0 {
		t.Errorf("after the outage: status %+v, acked %v, attempts %v", s, f.acked, f.attempts)
	}
}

func TestFirstBrokenConnectionUsesNoAttempt(t *testing.T) {
	// The endpoint may have closed an idle connection.
	f := newFixture(nil, "a")
	f.respond = func(model.Offset) Outcome {
		if len(f.posted) == 1 {
			return Outcome{Result: Ambiguous, Broken: true}
		}
		return Outcome{}
	}
	f.run(time.Second)
	if len(f.attempts) > 0 || len(f.acked) != 1 {
		t.Errorf("attempts %v, acked %v", f.attempts, f.acked)
	}
}

func TestRejectionUsesAnAttemptAndHoldsOnlyItsKey(t *testing.T) {
	f := newFixture(func(o model.Offset) Outcome {
		if o == 0 {
			return Outcome{Result: Rejected}
		}
		return Outcome{}
	}, "a", "a", "b")
	f.run(time.Second)
	if want := []model.Offset{0, 2, 0, 1}; !slices.Equal(f.posted, want) || f.attempts[0] != 2 || f.attempts[1] != 0 {
		t.Errorf("posted %v, want %v; attempts %v", f.posted, want, f.attempts)
	}
}

func TestRetryAfterPausesAtOnce(t *testing.T) {
	f := newFixture(func(model.Offset) Outcome { return Outcome{Result: Unavailable, RetryAfter: time.Hour} }, "a")
	if f.run(maxBackoff); len(f.posted) != 1 {
		t.Errorf("%d requests during the delay", len(f.posted))
	}
	if f.run(time.Second); len(f.posted) != 2 {
		t.Errorf("%d requests after the longest delay", len(f.posted))
	}
}

func TestRetryAfterHoldsWhileEarlierRequestsEnd(t *testing.T) {
	const delay = 40 * time.Second
	for _, earlier := range []Result{Accepted, Rejected, Unavailable, Ambiguous} {
		f := newFixture(func(o model.Offset) Outcome {
			if o == 0 {
				return Outcome{Result: Unavailable, RetryAfter: delay}
			}
			return Outcome{Result: earlier}
		}, "a", "b", "c", "d")
		f.run(delay)
		if len(f.posted) != 2 || !f.Status().Paused {
			t.Errorf("result %d: posted %v, status %+v", earlier, f.posted, f.Status())
		}
		f.respond = always(Accepted)
		f.run(time.Second)
		if len(f.acked) != 4 || f.Status().Paused {
			t.Errorf("result %d: after the delay: acked %v, status %+v", earlier, f.acked, f.Status())
		}
	}
}

func TestMessagesOfARecreatedSubscriptionAreNotPosted(t *testing.T) {
	f := newFixture(always(Accepted), "a")
	f.generation = model.FirstGeneration(2)
	if f.run(time.Second); len(f.posted) > 0 || f.leased[0] || len(f.attempts) > 0 || !f.Stopped() {
		t.Errorf("posted %v, leased %v, attempts %v, stopped %v", f.posted, f.leased, f.attempts, f.Stopped())
	}
}

func TestMessageIsReturnedWhenItsLeaseCannotCoverARequest(t *testing.T) {
	f := newFixture(always(Accepted), "a")
	f.run(10 * time.Millisecond)
	f.now = f.now.Add(leaseMargin)
	if e := f.Poll(f.now); len(e.Requests) > 0 || !slices.ContainsFunc(e.Calls, func(c *Call) bool {
		return c.kind == unsent
	}) {
		t.Errorf("effects %+v", e)
	}
}

func TestAckAtTheCursorPassesTheLimitOfAckedRanges(t *testing.T) {
	f := newFixture(always(Accepted), "a", "b", "c", "d")
	f.noGaps, f.leased[0], f.leased[2] = true, true, true
	f.run(100 * time.Millisecond) // the acks of 1 and 3 are refused
	f.leased[0] = false
	f.run(5 * time.Second)
	if len(f.acked) != 2 {
		t.Errorf("acked %v; want offsets 0 and 1", f.acked)
	}
}

func TestMessageThatCrashesTheEndpointIsDeadLetteredAlone(t *testing.T) {
	f := newFixture(nil, strings.Split("abcdefghijklmnopqrstuvwxyz", "")...)
	// A crash breaks the connections of all concurrent requests.
	f.respond = func(model.Offset) Outcome {
		if slices.ContainsFunc(f.concurrent, func(m *Message) bool { return m.Offset == 0 }) {
			return Outcome{Result: Ambiguous, Broken: true}
		}
		return Outcome{}
	}
	f.run(10 * time.Second)
	if f.attempts[0] != 2 || len(f.attempts) != 1 || len(f.acked) != 25 {
		t.Errorf("attempts %v, acked %v", f.attempts, f.acked)
	}
}

func TestOnlyPostedMessagesReportTheEndpointsError(t *testing.T) {
	f := newFixture(func(model.Offset) Outcome {
		return Outcome{Result: Unavailable, Error: "HTTP 429", Detail: "a part of the body"}
	}, "a", "a", "a")
	f.run(time.Second)
	if want := map[model.Offset]string{0: "HTTP 429"}; !maps.Equal(f.reported, want) {
		t.Errorf("reported %v, want %v", f.reported, want)
	}
}

func TestAbortedRequestReportsNoError(t *testing.T) {
	f := newFixture(nil, "a")
	f.respond = func(model.Offset) Outcome {
		f.Stop()
		return Outcome{Result: Unavailable, Error: "the worker stopped during the request"}
	}
	f.run(time.Second)
	if len(f.posted) != 1 || len(f.reported) > 0 || f.leased[0] {
		t.Errorf("posted %v, reported %v, leased %v", f.posted, f.reported, f.leased)
	}
}

func TestBackoffDoublesPerRoundAndShrinksWithSuccesses(t *testing.T) {
	const concurrency = 16
	b, started := backoff{isFromPubSub: true, window: concurrency}, uint64(0)
	// round returns the delay after a full window of requests.
	round := func(result Result) time.Duration {
		first := started + 1
		started += uint64(b.limit(concurrency))
		b.until = 0
		for request := first; request <= started; request++ {
			b.record(0, &Message{request: request}, &Outcome{Result: result}, started, concurrency)
		}
		return b.until.Sub(0)
	}
	for i := range 12 {
		want := min(100*time.Millisecond<<i, time.Minute)
		if got := round(Rejected + Result(i%3)); got != want || b.limit(concurrency) != 1 {
			t.Fatalf("round %d: a delay of %v and a window of %d, want %v and 1", i, got, b.window, want)
		}
	}
	for _, want := range []int{2, 4, 8, 16, 16} {
		if got := round(Accepted); got != 0 || b.limit(concurrency) != want {
			t.Fatalf("after successes: a delay of %v and a window of %d, want none and %d", got, b.window, want)
		}
	}
	if got := round(Rejected); got != minBackoff {
		t.Errorf("the first delay after a recovery is %v", got)
	}
}
