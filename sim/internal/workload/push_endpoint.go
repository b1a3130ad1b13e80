package workload

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/push"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// The invariants of push delivery.
const (
	pushLosesNothing  = "push loses nothing"
	pushKeepsOrder    = "push keeps key order"
	pushKeepsAttempts = "an endpoint's outage uses no attempt"
	pushIsBounded     = "push limits its requests"

	probePushPaused  = "push waits for a failing endpoint"
	probePushResumed = "push resumes"
)

// The range of a Pub/Sub subscription's backoff (docs/reference/pubsub.md).
const minPushBackoff, maxPushBackoff = 100 * time.Millisecond, time.Minute

// endpointMode is how the simulated endpoint treats all requests for a while.
type endpointMode uint8

const (
	endpointUp endpointMode = iota
	endpointRefuses
	endpointOverloaded // responds with 503
	endpointHangs
)

// endpoint is a simulated HTTP server that fails, hangs and recovers, and checks what it receives.
type endpoint struct {
	run      *Runner
	rand     *random.Stream
	sub      *model.Subscription
	mode     endpointMode
	latency  time.Duration
	messages map[call.PartitionOffset]*postedMessage
	latest   map[partitionKey]model.Offset // the highest offset posted

	staysDown bool           // from its first outage until endPushOutage
	throttles *random.Stream // decides on responses with Retry-After
}

type partitionKey struct {
	partition model.Partition
	key       string
}

type postedMessage struct {
	accepted bool
	faults   int  // requests that failed because of the message
	blamable bool // a failure may have used an attempt
}

// senderState is what the endpoint knows of one worker.
type senderState struct {
	inFlight    int
	keys        []partitionKey // in flight
	unavailable int            // consecutive refusals
	probed      time.Duration  // the time of the latest request after three of them
	retryAt     time.Duration  // the latest time that a Retry-After has named
	backoffs    int            // that have begun
	backoffEnd  time.Duration  // the earliest end of the latest one
}

func newEndpoint(r *Runner, sub *model.Subscription) *endpoint {
	e := &endpoint{run: r, rand: r.World.Stream("push endpoint"), sub: sub,
		throttles: r.World.Stream("push throttling"),
		messages:  map[call.PartitionOffset]*postedMessage{}, latest: map[partitionKey]model.Offset{}}
	e.staysDown = r.World.Stream("push outage").IntN(4) == 0
	e.latency = random.Pick(e.rand, time.Millisecond, 10*time.Millisecond, 60*time.Millisecond)
	r.World.Loop.After(e.rand.Between(0, time.Second), e.changeMode)
	return e
}

func (e *endpoint) changeMode() {
	switch {
	case e.staysDown && (e.run.healed || e.mode != endpointUp):
		e.mode = endpointRefuses
	case e.run.healed || e.mode != endpointUp:
		e.mode = endpointUp
	default:
		e.mode = random.Pick(e.rand, endpointRefuses, endpointOverloaded, endpointHangs)
	}
	if !e.run.healed {
		e.run.World.Loop.After(e.rand.Between(100*time.Millisecond, 2500*time.Millisecond), e.changeMode)
	}
}

func (e *endpoint) message(at call.PartitionOffset) *postedMessage {
	if e.messages[at] == nil {
		e.messages[at] = &postedMessage{}
	}
	return e.messages[at]
}

// post receives a request and calls done with its outcome later.
func (e *endpoint) post(from *senderState, m *push.Message, timeout time.Duration, done func(push.Outcome)) {
	key := partitionKey{m.Partition, string(m.Key)}
	e.checkRequest(from, m, key)
	from.inFlight, from.keys = from.inFlight+1, append(from.keys, key)
	state, delay := e.message(m.PartitionOffset), e.rand.Between(0, e.latency)
	result := push.Accepted
	var retryAfter time.Duration
	switch {
	case e.mode == endpointRefuses:
		result = push.Unavailable
	case e.mode == endpointUp && !e.run.healed && e.throttles.IntN(20) == 0: // concurrent requests succeed
		result = push.Unavailable
		retryAfter = e.throttles.Between(100*time.Millisecond, time.Second)
	case e.mode == endpointHangs:
		result, delay = push.Ambiguous, timeout
	case e.mode == endpointOverloaded:
		result = push.Ambiguous
	case m.Offset%7 == 3 && state.faults < 2 && !e.run.healed:
		state.faults++
		result = random.Pick(e.rand, push.Rejected, push.Ambiguous)
	}
	backoffs := from.backoffs
	e.run.World.Loop.After(delay, func() {
		// Requests that were in flight when a backoff began do not start another.
		if e.sub.Alias != "" && result != push.Accepted && backoffs == from.backoffs {
			from.backoffs++
			from.backoffEnd = e.run.World.Loop.Now + minPushBackoff
		}
		i := slices.Index(from.keys, key)
		from.inFlight, from.keys = from.inFlight-1, slices.Delete(from.keys, i, i+1)
		e.record(from, state, result)
		from.retryAt = max(from.retryAt, e.run.World.Loop.Now+retryAfter)
		broken := result == push.Ambiguous && delay < timeout && m.Offset%2 == 1
		done(push.Outcome{Result: result, Error: "simulated failure", Broken: broken, RetryAfter: retryAfter,
			Unreachable: result == push.Unavailable && retryAfter == 0})
	})
}

func (e *endpoint) record(from *senderState, m *postedMessage, result push.Result) {
	if result == push.Unavailable {
		from.unavailable++
		return
	}
	if from.unavailable >= 3 && result == push.Accepted {
		e.run.probe(probePushResumed)
	}
	from.unavailable, from.probed = 0, 0
	m.accepted = m.accepted || result == push.Accepted
	m.blamable = m.blamable || result != push.Accepted
}

func (e *endpoint) checkRequest(from *senderState, m *push.Message, key partitionKey) {
	w := e.run.World
	if from.inFlight >= int(e.sub.Settings.Push.Concurrency) {
		w.Violate(pushIsBounded, "%d requests are in flight already", from.inFlight)
	}
	if early := from.retryAt - w.Loop.Now; early > 0 {
		w.Violate(pushIsBounded, "a request starts %v before the end of a Retry-After", early)
	}
	if early := from.backoffEnd - w.Loop.Now; early > 0 {
		w.Violate(pushIsBounded, "a request starts %v before the end of the shortest backoff", early)
	}
	if from.unavailable >= 3 {
		if e.run.probe(probePushPaused); w.Loop.Now < from.probed+200*time.Millisecond {
			w.Violate(pushIsBounded, "two requests within %v after %d refusals", w.Loop.Now-from.probed, from.unavailable)
		}
		from.probed = w.Loop.Now
	}
	if !e.sub.Settings.KeyOrdered || key.key == "" {
		return
	}
	if slices.Contains(from.keys, key) {
		w.Violate(pushKeepsOrder, "one worker has two requests of key %q in flight", key.key)
	}
	last, posted := e.latest[key]
	previous := call.PartitionOffset{Partition: m.Partition, Offset: last}
	switch {
	case !posted || m.Offset == last:
	case e.run.retains(), e.run.compaction != nil, m.Partition == 0 && min(last, m.Offset) < w.Deletable:
		// Retention, compaction or a deletion may have removed a message that was never accepted.
	case m.Offset > last && !e.message(previous).accepted:
		w.Violate(pushKeepsOrder, "key %q: offset %d was posted before %d was accepted", key.key, m.Offset, last)
	case m.Offset < last && !e.message(m.PartitionOffset).accepted:
		w.Violate(pushKeepsOrder, "key %q: offset %d was posted before %d was accepted", key.key, last, m.Offset)
	}
	e.latest[key] = max(last, m.Offset)
}

// checkCall checks a worker's acks and nacks against the endpoint's responses.
func (e *endpoint) checkCall(q call.Client) {
	switch q := q.(type) {
	case *call.Ack:
		for _, at := range q.Offsets {
			if !e.message(at).accepted {
				e.run.World.Violate(pushLosesNothing, "%d@%d is acked, but was not accepted", at.Partition, at.Offset)
			}
		}
	case *call.Nack:
		for _, at := range q.Offsets {
			if !q.Unsent && !e.message(at).blamable {
				e.run.World.Violate(pushKeepsAttempts, "%d@%d is nacked, but only the endpoint failed", at.Partition, at.Offset)
			}
		}
	}
}
