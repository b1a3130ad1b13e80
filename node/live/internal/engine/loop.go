package engine

import (
	"context"
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
	"github.com/tapedeck/tapedeck/node"
)

// Bounds of the inbox and of one turn of the loop.
const (
	maxInboxRequests    = 10_000
	MaxInboxPacketBytes = 64 << 20
	packetOverhead      = 128 // counted for each packet: small ones take more than their bytes
	// smallPacketBytes is the size up to which packets, such as heartbeats, may use the last eighth of the inbox.
	smallPacketBytes = 64 << 10
	// maxTurn is how many items are taken up before journal work is passed on.
	maxTurn = 256
	// requestSlice is how long one turn serves requests. Packets, completions and timers then go first.
	requestSlice = 2 * time.Millisecond
)

// Host is what the loop needs of node.Host.
type Host interface {
	Start(env node.Env)
	Step(ev core.Event)
	DoJournal(ws []*node.JournalWork) (then func())
	Shard() *core.Shard
	Close() error
}

// request is a call on its way through the shard. Between do and the close of
// done the loop owns id and the answer.
type request struct {
	call      call.Client
	principal string
	deadline  model.Mono
	client    Client

	canceled bool // before its step

	id     uint64 // given by the loop; 0: not yet seen
	result call.ClientResult
	err    *model.Error
	done   chan struct{} // closed once result and err are there
}

// item is one thing in the inbox; exactly one field is set.
type item struct {
	then   func()
	event  core.Event
	req    *request
	cancel *request

	packetBytes int64 // with a packet event: its share of loop.packetBytes
}

// outgoing is a packet on its way to a peer.
type outgoing struct {
	to        model.NodeID
	packet    [][]byte
	control   bool
	heartbeat bool
}

// loop owns the shard: who has it, by the inbox, steps the host, and touches what is not
// said to be for all.
type loop struct {
	host    Host
	inbox   *inbox
	journal *journalLane
	segment *keyed
	syncs   *pool
	objects sync.WaitGroup // requests to the object store; closeLanes does not wait for them
	read    *pool
	check   *pool
	compute *pool
	send    func(out outgoing, now bool)
	fail    func(error) // called once or more, by who has the shard

	repeater repeater

	began  time.Time
	now    model.Instant
	timer  *time.Timer
	alone  bool // one item is being stepped, and no more wait: its packets go at once
	out    []outgoing
	queue  fairQueue // requests that await their step; while it has any, the loop's goroutine keeps the shard
	calls  map[uint64]*request
	lastID uint64
	dead   bool          // Fatal was called: nothing is stepped any more
	ended  chan struct{} // closed when run has returned

	requests    atomic.Int64 // waiting in the inbox
	packetLimit int64        // of packetBytes
	packetBytes atomic.Int64 // waiting in the inbox
	dropped     atomic.Int64 // packets refused by a full inbox
	pending     atomic.Int64 // requests under way
	steps       atomic.Int64
	recovery    atomic.Pointer[Recovery]
}

func newLoop(h Host, send func(outgoing, bool), fail func(error)) *loop {
	l := &loop{
		host: h, send: send, fail: fail,
		inbox: newInbox(), packetLimit: MaxInboxPacketBytes,
		began: time.Now().Add(-time.Second),
		timer: time.NewTimer(time.Hour),
		calls: map[uint64]*request{},
		ended: make(chan struct{}),
	}
	l.recovery.Store(newRecovery(0))
	l.repeater.send = func(e core.Send) { l.SendHeartbeat(e.To, e.Data) }
	l.journal = &journalLane{wake: make(chan struct{}, 1)}
	l.segment = newKeyed(segmentWorkers, l.post)
	l.syncs = newPool(segmentSyncWorkers, l.post)
	l.read = newPool(readWorkers, l.post)
	l.compute = newPool(ComputeWorkers, l.post)
	l.check = newPool(1, l.post)
	return l
}

// clock is this moment on both clocks.
func (l *loop) clock() model.Instant {
	t := time.Now()
	return model.Instant{Mono: model.Mono(t.Sub(l.began)), Wall: model.Wall(t.UnixNano())}
}

// post hands a continuation back to the loop.
func (l *loop) post(then func()) { l.put(item{then: then}) }

// put hands an item over. If nobody has the shard the caller steps it here and now:
// where little is to do, waking another thread for it takes longer than the step. It is
// one item and no more, so that nobody is kept from its own work.
func (l *loop) put(it item) {
	if !l.inbox.put(it) {
		return
	}
	defer crash()
	l.alone = true
	if l.takeUp(&it); !l.dead {
		l.flush()
	}
	l.inbox.pass(l.dead)
}

// crash ends the process after a panic in a step. On a goroutine of net/http's server
// that would be caught, and the node go on without its shard.
func crash() {
	if p := recover(); p != nil {
		stack := debug.Stack()
		go func() { panic(fmt.Sprintf("%v\n\n%s", p, stack)) }()
		select {}
	}
}

// run starts the shard and steps it until the inbox is closed. The lanes run until
// closeLanes.
func (l *loop) run() {
	defer close(l.ended)
	defer l.repeater.stop()
	journaled := make(chan struct{})
	go func() { defer close(journaled); l.journal.run(l.host.DoJournal, l.post) }()
	defer func() { l.journal.close(); <-journaled }()

	l.now = l.clock()
	l.host.Start(l)
	l.flush()
	for done := []item(nil); l.await(); {
		taken := l.clock().Mono
		items, due := l.inbox.take(done)
		l.turn(items, due, taken)
		clear(items)
		done = items
	}
}

// await comes back with the shard once there is something to do; false: never again,
// and the shard is this goroutine's for good.
func (l *loop) await() bool {
	hasRequests := l.queue.requests > 0
	if hasRequests {
		select {
		case <-l.timer.C:
			l.inbox.remind()
		default:
		}
	}
	for mine := l.dead || hasRequests || !l.inbox.free(); !mine; {
		select {
		case <-l.inbox.wake:
			mine = true
		case <-l.timer.C:
			mine = l.inbox.remind()
		}
	}
	return !l.dead && !l.inbox.over()
}

// flush passes on what was held back: the journal works while packets are written.
func (l *loop) flush() {
	l.journal.flush()
	for i := range l.out {
		l.send(l.out[i], true)
	}
	clear(l.out)
	l.out = l.out[:0]
	l.publishRecovery()
}

// turn takes up what had arrived and, if it is due, the timer.
func (l *loop) turn(items []item, due bool, taken model.Mono) {
	l.alone = len(items)+l.queue.requests <= 1
	for i := range items {
		if i%maxTurn == maxTurn-1 {
			l.journal.flush()
		}
		if items[i].req != nil {
			l.queue.push(items[i].req)
			continue
		}
		if l.takeUp(&items[i]); l.dead {
			return
		}
	}
	if l.serveRequests(); l.dead {
		return
	}
	if due {
		// Not before what has arrived was read: a late node would take those for silent
		// whose word waits here.
		l.now = l.clock()
		l.steps.Add(1)
		if l.host.Step(core.Tick{Behind: l.now.Mono.Sub(taken)}); l.dead {
			return
		}
	}
	l.flush()
}

// serveRequests steps the queued requests for one slice.
func (l *loop) serveRequests() {
	var used time.Duration
	for l.queue.requests > 0 && used < requestSlice && !l.dead {
		l.queue.serveNext(func(r *request) time.Duration {
			l.takeUp(&item{req: r})
			took := l.clock().Mono.Sub(l.now.Mono)
			used += took
			return took
		})
	}
}

func (l *loop) takeUp(it *item) {
	l.now = l.clock()
	l.steps.Add(1)
	switch {
	case it.then != nil:
		it.then()
	case it.req != nil && it.req.canceled:
		l.requests.Add(-1)
	case it.req != nil:
		l.requests.Add(-1)
		l.lastID++
		it.req.id = l.lastID
		l.calls[it.req.id] = it.req
		l.pending.Add(1)
		l.host.Step(core.Request{
			ID: it.req.id, Principal: it.req.principal, Call: it.req.call, Deadline: it.req.deadline,
		})
	case it.cancel != nil:
		it.cancel.canceled = true
		if l.calls[it.cancel.id] == it.cancel {
			l.forget(it.cancel.id)
			l.host.Step(core.Cancel{ID: it.cancel.id})
		}
	default:
		l.packetBytes.Add(-it.packetBytes)
		l.host.Step(it.event)
	}
}

func (l *loop) forget(id uint64) {
	delete(l.calls, id)
	l.pending.Add(-1)
}

// closeLanes ends the loop and waits until no lane works any more. What was
// waiting for an answer is answered UNAVAILABLE.
func (l *loop) closeLanes() {
	l.inbox.close()
	<-l.ended
	l.segment.close()
	l.syncs.close()
	l.read.close()
	l.compute.close()
	l.check.close()
	for _, r := range l.calls {
		r.err = unknownOutcome()
		if propertiesOf(r.call).ReadOnly() {
			r.err = StoppingError()
		}
		close(r.done)
	}
	items, _ := l.inbox.take(nil)
	for _, it := range items {
		if it.req != nil {
			l.queue.push(it.req)
		}
	}
	for l.queue.requests > 0 {
		l.queue.serveNext(func(r *request) time.Duration {
			r.err = StoppingError()
			close(r.done)
			return 0
		})
	}
}

// deliver hands a packet in; it is dropped when too much is waiting.
func (l *loop) deliver(from model.NodeID, packet []byte) {
	size := int64(len(packet)) + packetOverhead
	limit := l.packetLimit
	if size > smallPacketBytes {
		limit -= limit / 8
	}
	// A snapshot may be larger than the limit. It needs half of the limit to be free.
	if l.packetBytes.Add(size)-size+min(size, l.packetLimit/2) > limit {
		l.packetBytes.Add(-size)
		l.dropped.Add(1)
		return
	}
	if body, ok := wire.Unseal(packet); ok {
		l.put(item{event: core.VerifiedPacket{From: from, Data: body}, packetBytes: size})
	} else { // the shard counts and reports it
		l.put(item{event: core.Packet{From: from, Data: packet}, packetBytes: size})
	}
}

func (l *loop) event(ev core.Event) { l.put(item{event: ev}) }

// inspect runs f with the shard and waits for it; false: the loop has ended.
func (l *loop) inspect(ctx context.Context, f func()) bool {
	done := make(chan struct{})
	l.post(func() { f(); close(done) })
	select {
	case <-done:
		return true
	case <-l.ended:
	case <-ctx.Done():
	}
	return false
}

// Now implements node.Env.
func (l *loop) Now() model.Instant { return l.now }

// Run implements node.Env.
func (l *loop) Run(on node.Lane, work node.Work) {
	switch on.Kind {
	case node.LaneSegment:
		l.segment.put(on.Group, work)
	case node.LaneRead:
		l.read.put(work)
	case node.LaneCompute:
		l.compute.put(work)
	case node.LaneObject:
		l.objects.Go(func() { l.post(work()) })
	case node.LaneSync:
		l.syncs.put(work)
	default:
		l.check.put(work)
	}
}

// RunJournal implements node.Env.
func (l *loop) RunJournal(w *node.JournalWork) { l.journal.held = append(l.journal.held, w) }

// Wake implements node.Env.
func (l *loop) Wake(at model.Mono) {
	if at == model.Never {
		l.timer.Stop()
		return
	}
	l.timer.Reset(max(0, at.Sub(l.clock().Mono)))
}

// Send implements node.Env.
func (l *loop) Send(to model.NodeID, packet [][]byte) { l.transmit(outgoing{to: to, packet: packet}) }

// SendControl implements node.ControlSender.
func (l *loop) SendControl(to model.NodeID, packet [][]byte) {
	l.transmit(outgoing{to: to, packet: packet, control: true})
}

// SendHeartbeat implements node.HeartbeatSender. Any goroutine may call it.
func (l *loop) SendHeartbeat(to model.NodeID, packet [][]byte) {
	l.send(outgoing{to: to, packet: packet, heartbeat: true}, true)
}

// RepeatHeartbeats implements node.HeartbeatSender.
func (l *loop) RepeatHeartbeats(e core.RepeatHeartbeats) { l.repeater.set(e) }

func (l *loop) transmit(out outgoing) {
	if l.alone {
		l.out = append(l.out, out)
		return
	}
	l.send(out, false)
}

// Reply implements node.Env.
func (l *loop) Reply(id uint64, result call.ClientResult, err *model.Error) {
	r := l.calls[id]
	if r == nil {
		return
	}
	l.forget(id)
	r.result, r.err = result, err
	close(r.done)
}

// Fatal implements node.Env.
func (l *loop) Fatal(err error) {
	l.dead = true
	l.fail(err)
}
