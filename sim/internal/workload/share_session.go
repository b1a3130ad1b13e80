package workload

import (
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/kafka/sharegroup"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/clientlib"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// shareSessionLoop is a client's fetch loop at one node, together with the listener's share session. It fetches again
// while handlers run, and acknowledges the records of a response in several requests.
type shareSessionLoop struct {
	*Client
	member       *shareMember
	group        *shareLoad
	index, count int // it has every count-th partition, from index on
	maxRecords   uint32
	consumer     *sharegroup.Consumer
	held         []*shareDelivery // until their acknowledgement is sent
	latest       map[call.PartitionOffset]*shareDelivery
}

func (m *shareMember) startSession(index, count int) *shareSessionLoop {
	s := &shareSessionLoop{Client: m.run.NewClient(fmt.Sprintf("%s.%d", m.name, index+1)), member: m, group: m.group,
		index: index, count: count, consumer: sharegroup.NewConsumer(m.ref.Member),
		latest: map[call.PartitionOffset]*shareDelivery{}}
	s.maxRecords = random.Pick[uint32](s.rand, 1, 5, 500)
	s.bind(false)
	return s
}

// sometimes is true once in n times, until the cluster is healed.
func (s *shareSessionLoop) sometimes(n int) bool { return !s.run.healed && s.rand.IntN(n) == 0 }

func (s *shareSessionLoop) fetchAfter(pause time.Duration) { s.later(pause, func() { s.bind(false) }) }

// bind precedes every pull.
func (s *shareSessionLoop) bind(creates bool) {
	q := &call.BindShareGroup{GroupRef: s.group.ref, Topic: s.group.topic, Create: creates,
		Now: s.run.World.TrueTime()}
	s.Ask(q, shareTimeout, func(result call.ClientResult, err *model.Error) {
		switch {
		case err == nil:
			binding := result.(*call.ShareBinding)
			s.group.noteBinding(binding)
			s.consumer.Bind(binding)
			s.pull(min(s.member.partitions, int(binding.Partitions)))
		case err.Reason == call.ReasonUnbound:
			s.bind(true)
		case err.Code == model.FailedPrecondition && err.Reason == "", err.Code == model.InvalidArgument:
			s.run.World.Violate(shareConfigured, "%s cannot use its subscription: %v", s.name, err)
		default:
			s.fetchAfter(100 * time.Millisecond)
		}
	})
}

func (s *shareSessionLoop) pull(partitions int) {
	var scope []model.Partition
	for p := s.index; p < partitions; p += s.count {
		scope = append(scope, model.Partition(p))
	}
	if len(scope) == 0 {
		s.fetchAfter(time.Second)
		return
	}
	q := s.consumer.Pull(scope, s.maxRecords, random.Pick[uint32](s.rand, 500, 1<<20), time.Second)
	if s.run.healed { // a long backlog would otherwise take long to drain
		q.MaxMessages, q.MaxBytes = 1000, 1<<20
	}
	began, op := s.run.World.Loop.Now, len(s.run.Recorder.History.Ops)
	s.Ask(q, q.Wait+time.Second, func(result call.ClientResult, err *model.Error) {
		if err != nil {
			s.fetchAfter(100 * time.Millisecond)
			return
		}
		s.group.checks.hideAttempts(s.run.Recorder.History.Ops[op].Pull)
		s.acquire(q, result.(*call.PullResult), began)
	})
}

func (s *shareSessionLoop) acquire(q *call.Pull, result *call.PullResult, began time.Duration) {
	records := s.group.checks.receive(q, result, began)
	pause := time.Millisecond
	switch {
	case len(records) == 0:
		pause = 50 * time.Millisecond
	case s.sometimes(30): // the node has no room for the response
		s.giveBack(sharegroup.Withdraw(q, result), records)
	default:
		s.consumer.Acquire(result, s.now())
		s.held = append(s.held, records...)
		for _, d := range records {
			s.latest[d.At] = d
		}
		work := s.workTime()
		s.later(work, func() { s.handle(records) })
		if s.rand.IntN(3) > 0 { // otherwise it fetches ahead
			pause += work
		}
	}
	if s.sometimes(60) {
		end := random.Pick(s.rand, sharegroup.ClientLeft, sharegroup.NodeStopped)
		s.later(s.rand.Between(0, pause), func() { s.release(end) })
	}
	s.fetchAfter(pause)
}

func (s *shareSessionLoop) workTime() time.Duration {
	switch {
	case s.run.healed:
		return time.Millisecond
	case s.sometimes(12): // its locks are about to expire, or have just expired
		return s.rand.Between(s.consumer.LockDuration()*9/10, s.consumer.LockDuration()*11/10)
	}
	return s.rand.Between(0, 200*time.Millisecond)
}

// release ends the share session. The next fetch opens another.
func (s *shareSessionLoop) release(end sharegroup.End) {
	for _, nack := range s.consumer.Close(s.now(), end) {
		s.giveBack(nack, s.held)
	}
	for _, d := range s.held {
		d.end()
	}
	s.held = nil
}

// giveBack sends a nack that names some of the records.
func (s *shareSessionLoop) giveBack(nack *call.Nack, records []*shareDelivery) {
	for _, d := range records {
		d.end()
	}
	s.Ask(nack, shareTimeout, func(_ call.ClientResult, err *model.Error) {
		for _, d := range records {
			at := slices.Index(nack.Offsets, d.At)
			d.wasUnsent = err == nil && nack.Unsent && at >= 0 && nack.Deliveries[at] == d.Delivery
		}
	})
}

// verdict is what the handler does with a record. Some records always fail.
func (s *shareSessionLoop) verdict(d *shareDelivery) sharegroup.AckType {
	isPoison := d.At.Offset%11 == 7
	switch {
	case s.run.healed:
		return sharegroup.Accept
	case isPoison, s.sometimes(8):
		return sharegroup.Release
	case s.sometimes(4):
		return random.Pick(s.rand, sharegroup.Gap, sharegroup.Reject, sharegroup.Renew, sharegroup.Renew)
	}
	return sharegroup.Accept
}

// handle acknowledges those of some records that the session still has.
func (s *shareSessionLoop) handle(records []*shareDelivery) {
	var handled []*shareDelivery
	for _, d := range records {
		at := slices.Index(s.held, d)
		if at < 0 {
			continue
		}
		// An acknowledgement names only the offset, so it would settle a later delivery to the same session.
		isReplaced := s.latest[d.At] != d
		if d.verdict = s.verdict(d); isReplaced || d.verdict != sharegroup.Renew {
			s.held = slices.Delete(s.held, at, at+1)
			d.end()
		}
		if !isReplaced {
			handled = append(handled, d)
		}
	}
	if len(handled) > 0 {
		s.acknowledge(handled)
	}
}

func (s *shareSessionLoop) acknowledge(records []*shareDelivery) {
	sent, lock := s.run.World.Loop.Now, s.consumer.LockDuration()
	acks := clientlib.ShareAcks(records, func(d *shareDelivery) sharegroup.AckType { return d.verdict })
	pending := s.consumer.Acknowledge(acks, s.now())
	finish := func() {
		var renewed []*shareDelivery
		for _, d := range records {
			if err := pending.Err(d.At.Partition); err == nil {
				s.group.checks.confirm(d, sent, lock)
			} else if d.verdict == sharegroup.Accept && err.Code == kafka.InvalidRecordState {
				s.run.probe("share accept refused")
			}
			if d.verdict == sharegroup.Renew {
				renewed = append(renewed, d)
			}
		}
		if len(renewed) > 0 {
			s.later(s.rand.Between(0, lock), func() { s.handle(renewed) })
		}
	}
	var delay time.Duration
	if s.sometimes(10) { // the node is slow
		delay = s.rand.Between(0, 2*lock)
	}
	clientlib.CompleteAcks(pending, func(q call.Client, done world.Answer) {
		s.later(delay, func() { s.Ask(q, shareTimeout, done) })
	}, finish)
}
