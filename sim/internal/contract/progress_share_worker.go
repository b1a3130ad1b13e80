package contract

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka/sharegroup"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/clientlib"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

const (
	shareBrokers   = 3
	shareFetchWait = time.Second
	// emptyFetchPause follows a fetch without records. Real clients have none, which would cost many events.
	emptyFetchPause = 100 * time.Millisecond
)

// shareWorker is a Kafka share consumer together with its sessions in the listeners. It fetches from all brokers at
// once, and handles one response at a time. To the monitor, each response is one call.
type shareWorker struct {
	run    *shareRun
	member *progressMember
	// prefetches makes it fetch from a broker once it has begun that broker's last response, as franz-go does.
	// Otherwise it fetches only while it has no records, as Java does.
	prefetches bool
	hangs      bool // its next call never ends
	isDead     bool

	sessions [shareBrokers]*brokerSession
	buffer   []*shareResponse // the first one is being handled
	call     *progressCall
	acks     int // in flight
	opening  int // sessions
	// orphansExpire is the end of the locks that stopped brokers have left.
	orphansExpire time.Duration
}

// brokerSession is a worker's share session at one broker.
type brokerSession struct {
	*sharegroup.Consumer
	broker               int
	isFetching, isClosed bool
}

// shareResponse has the records of one fetch.
type shareResponse struct {
	session  *brokerSession
	records  []*clientlib.Message
	messages []*progressMessage // by record
	expires  time.Duration
}

func (r *shareRun) newShareWorker(name string) *shareWorker {
	cfg := progressMemberConfig{ID: model.MemberID(name), Handlers: 1, KeepsPrefetched: true}
	return &shareWorker{run: r, member: r.monitor.Join(cfg), prefetches: r.events.IntN(2) == 0}
}

// step does all that is due.
func (w *shareWorker) step() {
	if w.isDead {
		return
	}
	if w.call == nil && len(w.buffer) > 0 {
		w.startCall(w.buffer[0])
	}
	for _, broker := range w.run.brokers {
		if w.sessions[broker] == nil {
			w.openSession(broker)
		}
	}
	for _, broker := range w.run.brokers {
		if s := w.sessions[broker]; w.wantsRecords(s) {
			w.fetch(s)
		}
	}
}

func (w *shareWorker) wantsRecords(s *brokerSession) bool {
	switch {
	case s.isFetching:
		return false
	case w.opening > 0:
		// With a head start for one session, it would be a member of one partition. That gets all that it asks for.
		return false
	case len(w.buffer) == 0:
		return w.prefetches || w.acks == 0
	}
	return w.prefetches && !slices.ContainsFunc(w.buffer[1:], func(b *shareResponse) bool { return b.session == s })
}

func (w *shareWorker) openSession(broker int) {
	s := &brokerSession{Consumer: sharegroup.NewConsumer(string(w.member.ID)), broker: broker, isFetching: true}
	w.sessions[broker] = s
	w.opening++
	w.send(&call.BindShareGroup{GroupRef: shareGroup, Topic: "t", Create: true},
		func(result call.ClientResult, err *model.Error) {
			w.opening--
			if err != nil {
				w.sessions[broker] = nil
				return
			}
			s.Bind(result.(*call.ShareBinding))
			s.isFetching = false
		})
}

// send makes a call, and steps after its outcome.
func (w *shareWorker) send(q call.Client, done world.Answer) {
	r := w.run
	r.Call(r.anyNode(), string(w.member.ID), q, 5*shareFetchWait, func(result call.ClientResult, err *model.Error) {
		done(result, err)
		w.step()
	})
}

func (w *shareWorker) fetch(s *brokerSession) {
	r := w.run
	partitions := r.ledBy(s.broker)
	if len(partitions) == 0 {
		return
	}
	s.isFetching = true
	q := s.Pull(partitions, uint32(pollTime/r.plan.job), 1<<20, shareFetchWait)
	w.send(q, func(result call.ClientResult, err *model.Error) {
		pulled, _ := result.(*call.PullResult)
		switch {
		case err != nil || len(pulled.Ranges) == 0:
			r.Loop.After(emptyFetchPause, func() {
				s.isFetching = false
				w.step()
			})
		case s.isClosed:
			w.send(sharegroup.Withdraw(q, pulled), ignoreResponse)
		default:
			s.isFetching = false
			w.receive(s, pulled)
		}
	})
}

func (w *shareWorker) receive(s *brokerSession, pulled *call.PullResult) {
	r := w.run
	s.Acquire(pulled, r.now())
	got := &shareResponse{session: s, expires: r.Loop.Now + s.LockDuration()}
	for _, m := range clientlib.ShareRecords(pulled, r.plan.settings.KeyOrdered) {
		got.records = append(got.records, &m)
		got.messages = append(got.messages, r.delivered(m))
	}
	r.checkResponse(w, got)
	for _, m := range got.messages {
		w.member.Receive(m)
	}
	w.buffer = append(w.buffer, got)
}

func (w *shareWorker) startCall(b *shareResponse) {
	r := w.run
	w.call = w.member.Start(b.messages...)
	r.Trace.Say(r.Loop.Now, string(w.member.ID), world.KindClient, "starts %v: records=%d broker=%d hangs=%v",
		b.messages[0], len(b.messages), b.session.broker, w.hangs)
	if w.hangs {
		return
	}
	r.Loop.After(r.plan.job*time.Duration(len(b.messages)), func() {
		if w.isDead {
			return
		}
		r.checkFinished(w, b)
		w.endCall(w.waitsForExpiry(b))
		if !b.session.isClosed {
			w.accept(b)
		}
		w.step()
	})
}

// waitsForExpiry reports whether the records' broker has stopped, and has left their locks.
func (w *shareWorker) waitsForExpiry(b *shareResponse) bool {
	return b.session.isClosed && w.run.plan.settings.KeyOrdered && w.run.Loop.Now < b.expires
}

// endCall takes whether the records are sure to be delivered again. Others may have been accepted elsewhere.
func (w *shareWorker) endCall(willReturn bool) {
	outcome := progressSucceeded
	if willReturn {
		outcome = progressInterrupted
	}
	w.call.HasLostLock = w.buffer[0].session.isClosed || !w.run.isLocked(w.buffer[0])
	w.call.End(outcome)
	w.call = nil
	w.buffer = w.buffer[1:]
}

func (w *shareWorker) accept(b *shareResponse) {
	acks := clientlib.ShareAcks(b.records, func(*clientlib.Message) sharegroup.AckType { return sharegroup.Accept })
	w.acks++
	clientlib.CompleteAcks(b.session.Acknowledge(acks, w.run.now()), w.send, func() { w.acks-- })
}

// endSession leaves the session's records in the buffer. The worker still handles them, but cannot accept them.
func (w *shareWorker) endSession(broker int, end sharegroup.End) {
	s := w.sessions[broker]
	if s == nil {
		return
	}
	s.isClosed = true
	w.sessions[broker] = nil
	for _, b := range w.buffer {
		if b.session == s && w.waitsForExpiry(b) {
			w.orphansExpire = max(w.orphansExpire, b.expires)
		}
	}
	for _, nack := range s.Close(w.run.now(), end) {
		w.send(nack, ignoreResponse)
	}
}

// kill ends the process. Its brokers see the connections close, so its records need not wait for their locks.
func (w *shareWorker) kill() {
	w.isDead = true
	w.run.monitor.unhealthyUntil(w.orphansExpire) // the monitor excuses only the records of a running member
	if w.call != nil {
		w.endCall(!w.buffer[0].session.isClosed && w.run.isLocked(w.buffer[0]))
	}
	for broker := range w.sessions {
		w.endSession(broker, sharegroup.ClientLeft)
	}
	w.member.Leave()
}
