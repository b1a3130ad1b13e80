package push

import (
	"cmp"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	// A lease covers maxQueueTime before a request, its timeout, and settleTime for the ack.
	maxQueueTime = 5 * time.Second
	settleTime   = 5 * time.Second
	maxLease     = 10 * time.Minute // the coordinator's limit

	// heldPerRequest times the concurrency is the most messages that a worker holds.
	heldPerRequest = 16
	defaultBytes   = 16 << 20
)

// Message is a leased message.
type Message struct {
	batch.Message
	call.PartitionOffset
	AppendTime model.Wall
	Attempt    uint32 // from 1
	// Isolated is set if an earlier request for the message broke its connection. This one needs a new connection.
	Isolated bool

	generation model.Generation
	delivery   uint64
	leased     model.Mono
	request    uint64   // its number at the breaker
	next       *Message // with key order, the next one of the same key and pull
}

// Effects is the work that Poll asks for.
type Effects struct {
	Calls    []*Call
	Requests []*Message
	Wake     model.Mono // of the next Poll, unless something happens earlier
}

// Worker delivers one subscription with fixed settings. To change them, stop it and start another.
type Worker struct {
	// Client is shown with the worker's member. The caller may set it before the first Poll.
	Client call.ClientInfo

	sub    model.Subscription
	member model.MemberID
	unpack batch.Unpack

	concurrency, maxBytes int
	ready                 []*Message      // not posted yet, and first of their key; oldest first
	busyKeys              map[string]bool // with a request in flight
	inFlight              int
	isolating             bool // the request of an isolated message is in flight
	held, heldBytes       int  // held includes the messages that await their ack or nack
	generation            model.Generation
	stopping              bool
	suspended, contended  bool // see turn.go

	breaker     endpointBreaker
	backoff     backoff
	puller      puller
	settlements [settleKinds]settleQueue
	status      Status
}

// New returns a worker for a subscription with push settings.
func New(sub *model.Subscription, member model.MemberID, unpack batch.Unpack) *Worker {
	w := &Worker{sub: *sub, member: member, unpack: unpack, busyKeys: map[string]bool{},
		breaker: endpointBreaker{suspects: map[call.PartitionOffset]suspect{}}}
	if sub.IsFromPubSub() {
		w.backoff.window = firstWindow
	}
	w.SetLimits(model.MaxPushConcurrency, defaultBytes)
	return w
}

// SetLimits bounds the requests in flight, below the subscription's setting, and the bytes of held
// messages. One message always fits.
func (w *Worker) SetLimits(requests, bytes int) {
	w.concurrency, w.maxBytes = max(1, min(requests, int(w.sub.Settings.Push.Concurrency))), max(1, bytes)
}

// Timeout is the time that a request may take: the ack deadline, as far as a lease can cover it.
func (w *Worker) Timeout() time.Duration {
	return min(cmp.Or(w.sub.Settings.AckDeadline, model.DefaultAckDeadline), maxLease-maxQueueTime-settleTime)
}

func (w *Worker) lease() time.Duration { return maxQueueTime + w.Timeout() + settleTime }

// Stop makes the worker start no more pulls or requests, and return the messages that it has not posted.
func (w *Worker) Stop() { w.stopping = true }

// Stopped reports whether a stopping worker holds nothing and awaits nothing.
func (w *Worker) Stopped() bool { return w.stopping && w.quiet() }

// Poll returns the work that can start now.
func (w *Worker) Poll(now model.Mono) Effects {
	e := Effects{Wake: model.Never}
	b := &w.breaker
	awaitsResponse := b.paused() && (b.probe != nil || w.inFlight >= w.backoff.limit(w.concurrency))
	waits := awaitsResponse || now < w.nextRequest()
	w.ready = slices.DeleteFunc(w.ready, func(m *Message) bool {
		unwanted := w.stopping || w.suspended || waits || m.generation < w.generation || now >= m.leased.Add(maxQueueTime)
		if unwanted {
			w.giveBack(m)
		}
		return unwanted
	})
	switch {
	case w.stopping, w.suspended:
	case waits:
		e.wakeAt(now, w.nextRequest())
	case b.paused():
		w.startProbe(now, &e)
	default:
		w.startRequests(&e)
		w.prefetch(now, &e)
	}
	for _, m := range w.ready {
		e.wakeAt(now, m.leased.Add(maxQueueTime))
	}
	w.flush(now, &e)
	return e
}

// nextRequest returns the time before which failures keep the worker from starting a request.
func (w *Worker) nextRequest() model.Mono { return max(w.breaker.schedule.Next, w.backoff.until) }

func (e *Effects) wakeAt(now, at model.Mono) {
	if at > now {
		e.Wake = min(e.Wake, at)
	}
}

func (w *Worker) ordered(m *Message) bool { return w.sub.Settings.KeyOrdered && len(m.Key) > 0 }

// keyBusy is true only after a seek or an expired lease, when two pulls have brought the same key.
func (w *Worker) keyBusy(m *Message) bool { return w.busyKeys[string(m.Key)] }

// mustWait reports whether a request in flight keeps a message from being posted. A crash breaks all connections,
// so the messages that shared one are posted one at a time. Otherwise they would be dead-lettered together.
func (w *Worker) mustWait(m *Message) bool {
	awaitsIsolation := w.isolating && w.breaker.suspects[m.PartitionOffset].broken
	return awaitsIsolation || w.keyBusy(m)
}

func (w *Worker) startRequests(e *Effects) {
	if w.backoff.delay > 0 {
		// The few requests of a backoff must not all go to one message, which would use up its attempts or,
		// if it is at fault, hold back the others.
		slices.SortStableFunc(w.ready, func(a, b *Message) int { return cmp.Compare(a.Attempt, b.Attempt) })
	}
	w.ready = slices.DeleteFunc(w.ready, func(m *Message) bool {
		if w.inFlight >= w.backoff.limit(w.concurrency) || w.mustWait(m) {
			return false
		}
		w.start(m, e)
		return true
	})
}

func (w *Worker) start(m *Message, e *Effects) {
	if w.ordered(m) {
		w.busyKeys[string(m.Key)] = true
	}
	m.Isolated = w.breaker.suspects[m.PartitionOffset].broken
	if m.Isolated {
		w.isolating = true
	}
	w.inFlight++
	w.breaker.started++
	m.request = w.breaker.started
	e.Requests = append(e.Requests, m)
}

// startProbe posts one message to a paused endpoint. It looks for one that has not failed, or else
// takes the one that failed longest ago, so that a message that causes failures cannot keep the pause up.
func (w *Worker) startProbe(now model.Mono, e *Effects) {
	var best *Message
	failedAt := func(m *Message) uint64 { return w.breaker.suspects[m.PartitionOffset].failedAt }
	for _, m := range w.ready {
		if !w.mustWait(m) && (best == nil || failedAt(m) < failedAt(best)) {
			best = m
		}
	}
	if best == nil || failedAt(best) > 0 && !w.puller.drained && w.room() > 0 {
		w.pull(now, w.concurrency, e)
		return
	}
	for _, m := range w.ready {
		if m != best {
			w.giveBack(m)
		}
	}
	w.giveBack(best.next)
	w.ready, best.next, w.breaker.probe = nil, nil, best
	w.start(best, e)
}

// RequestDone takes the outcome of a request.
func (w *Worker) RequestDone(now model.Mono, m *Message, o Outcome) {
	w.inFlight--
	if m.Isolated {
		w.isolating = false
	}
	delete(w.busyKeys, string(m.Key))
	counts := w.breaker.record(now, m, o)
	w.backoff.record(now, m, o.Result, w.breaker.started, w.concurrency)
	w.status.recordRequest(now, o)
	switch {
	case o.Result == Accepted:
		w.puller.accepted++
		w.settle(ack, m, "")
		if m.next != nil {
			w.ready = append(w.ready, m.next)
		}
	case counts:
		text := o.Error
		if o.Detail != "" {
			text += ": " + o.Detail
		}
		w.settle(nack, m, text)
		w.giveBack(m.next)
	case w.stopping:
		w.giveBack(m) // the caller may have aborted the request, which says nothing about the endpoint
	default:
		w.settle(unsent, m, o.Error)
		w.giveBack(m.next)
	}
}

// giveBack returns a message and those that follow it, without using an attempt. m may be nil.
func (w *Worker) giveBack(m *Message) {
	for ; m != nil; m = m.next {
		w.settle(unsent, m, "")
	}
}

// Call is a request to the broker.
type Call struct {
	Request call.Client
	Wait    time.Duration // of a long poll

	kind    settleKind
	settles []settlement // nil for a pull
}

// CallDone takes the outcome of a call.
func (w *Worker) CallDone(now model.Mono, c *Call, result call.ClientResult, err *model.Error) {
	if c.settles != nil {
		w.settled(now, c, result, err)
		return
	}
	pulled, _ := result.(*call.PullResult)
	w.pulled(now, pulled, err)
}
