package workload

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	pubsubLeaseChanges = "a nack or an extension is refused only if its lease was lost"

	probeLateChangeConfirmed = "exactly-once nack or extension after its own ack or nack"
)

// changeLeasesLate sends a nack or an extension that crosses or follows the subscriber's own ack or nack.
func (s *subscriber) changeLeasesLate(deliveries []*received, by time.Duration) {
	s.world.Loop.After(s.rand.Between(0, pubsubLease/4), func() {
		if !s.load.finished {
			s.changeLeases(deliveries, by, func(bool) {})
		}
	})
}

// changeLeasesExactlyOnce sends a nack or an extension, and judges the result for each message.
func (s *subscriber) changeLeasesExactlyOnce(q *call.ChangeLeases, deliveries []*received, done func(ok bool)) {
	type beforeRequest struct{ isConfirmed, isRedelivered bool }
	before := make([]beforeRequest, len(deliveries))
	for i, d := range deliveries {
		before[i] = beforeRequest{isConfirmed: d.isConfirmed, isRedelivered: d.record.latest > d.Delivery}
	}
	s.call(q, func(result call.ClientResult, err *model.Error) {
		done(err == nil)
		if err != nil {
			return
		}
		for i, d := range deliveries {
			isRefused := refusalOf(result, d) != 0
			mayBeFenced := s.load.firstSeekAfter(d.Generation) != nil || s.load.generation > d.Generation
			switch {
			case s.load.mayBeDeleted(d.At):
			case before[i].isConfirmed && !isRefused:
				s.world.Probe(probeLateChangeConfirmed)
			case before[i].isConfirmed && !mayBeFenced:
				s.world.Violate(pubsubLeaseChanges, "%s was refused delivery %d of %d@%d after its confirmed ack or nack",
					s.name, d.Delivery, d.At.Partition, d.At.Offset)
			case before[i].isRedelivered && !d.isHandled && !isRefused:
				s.world.Violate(pubsubLeaseChanges, "%s has extended delivery %d of %d@%d after a later one",
					s.name, d.Delivery, d.At.Partition, d.At.Offset)
			}
			if q.Extension == 0 && !isRefused {
				d.isConfirmed = true
			}
		}
	})
}
