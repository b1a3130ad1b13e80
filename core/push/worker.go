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
	// A lease covers a request's timeout, and leaseMargin both for the wait before it and for the ack.
	leaseMargin = 5 * time.Second

	// heldPerRequest times the concurrency is the most messages that a worker holds.
	heldPerRequest = 16
	defaultBytes   = 16 << 20
	maxBroken      = 4096 // see Worker.broken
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
	request    uint64   // the number of its latest request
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

	started uint64 // requests, which are numbered from 1
	// broken has the messages whose connections have broken, and which are posted one at a time.
	broken map[call.PartitionOffset]bool

	backoff     backoff
	puller      puller
	settlements [settleKinds]settleQueue
	status      Status
}

// New returns a worker for a subscription with push settings.
func New(sub *model.Subscription, member model.MemberID, unpack batch.Unpack) *Worker {
	w := &Worker{sub: *sub, member: member, unpack: unpack, busyKeys: map[string]bool{},
		broken: map[call.PartitionOffset]bool{}, backoff: newBackoff(sub.IsFromPubSub())}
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
	return min(cmp.Or(w.sub.Settings.AckDeadline, model.DefaultAckDeadline), call.MaxTimeout-2*leaseMargin)
}

func (w *Worker) lease() time.Duration { return w.Timeout() + 2*leaseMargin }

// Stop makes the worker start no more pulls or requests, and return the messages that it has not posted.
func (w *Worker) Stop() { w.stopping = true }

// Stopped reports whether a stopping worker holds nothing and awaits nothing.
func (w *Worker) Stopped() bool { return w.stopping && w.quiet() }

// Poll returns the work that can start now.
func (w *Worker) Poll(now model.Mono) Effects {
	e := Effects{Wake: model.Never}
	waits := now < w.backoff.until
	w.ready = slices.DeleteFunc(w.ready, func(m *Message) bool {
		unwanted := w.stopping || w.suspended || waits || m.generation < w.generation || now >= m.leased.Add(leaseMargin)
		if unwanted {
			w.giveBack(m)
		}
		return unwanted
	})
	switch {
	case w.stopping, w.suspended:
	case waits:
		e.wakeAt(now, w.backoff.until)
	default:
		w.startRequests(&e)
		w.prefetch(now, &e)
	}
	for _, m := range w.ready {
		e.wakeAt(now, m.leased.Add(leaseMargin))
	}
	w.flush(now, &e)
	return e
}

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
	awaitsIsolation := w.isolating && w.broken[m.PartitionOffset]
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
	m.Isolated = w.broken[m.PartitionOffset]
	if m.Isolated {
		w.isolating = true
	}
	w.inFlight++
	w.started++
	m.request = w.started
	e.Requests = append(e.Requests, m)
}

// RequestDone takes the outcome of a request.
func (w *Worker) RequestDone(now model.Mono, m *Message, o Outcome) {
	w.inFlight--
	if m.Isolated {
		w.isolating = false
	}
	delete(w.busyKeys, string(m.Key))
	w.noteConnection(m, &o)
	w.backoff.record(now, m, &o, w.started, w.concurrency)
	// Only a message that breaks a connection of its own can be the cause.
	usesAttempt := o.Result != Unavailable && (m.Isolated || !o.Broken)
	w.status.recordRequest(now, o)
	switch {
	case o.Result == Accepted:
		w.puller.accepted++
		w.settle(ack, m, "")
		if m.next != nil {
			w.ready = append(w.ready, m.next)
		}
	case usesAttempt:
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

// noteConnection remembers whether a message needs isolation.
func (w *Worker) noteConnection(m *Message, o *Outcome) {
	switch {
	case o.Broken:
		if len(w.broken) >= maxBroken {
			clear(w.broken) // dead letters stay in it; forgetting another message costs a request, but no attempt
		}
		w.broken[m.PartitionOffset] = true
	case o.Result == Accepted, o.Result == Rejected:
		delete(w.broken, m.PartitionOffset)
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
