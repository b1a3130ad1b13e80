package subscription

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/host"
	"github.com/tapedeck/tapedeck/core/model"
)

// A buffering consumer does not learn of a seek, and goes on with the messages that it has. With key order, deliveries
// therefore wait until it has acked or nacked those. A consumer that hangs or has gone must not block the subscription,
// so the wait also ends when none has been settled for an ack deadline. A new leader does not resume it.

// maxSeekedSilence bounds that time for a subscription with a long ack deadline.
const maxSeekedSilence = time.Minute

// deliveredMessage names one delivery of a message.
type deliveredMessage struct {
	place
	delivery uint64
}

// seekedLeases is the leader's memory of the buffered leases that seeks have ended.
type seekedLeases struct {
	unsettled map[deliveredMessage]bool
	until     model.Mono
}

func (s *seekedLeases) add(messages []deliveredMessage, now model.Mono, t *terms) {
	for _, m := range messages {
		if s.unsettled == nil {
			s.unsettled = map[deliveredMessage]bool{}
		}
		s.unsettled[m] = true
		s.renew(now, t)
	}
}

func (s *seekedLeases) renew(now model.Mono, t *terms) {
	s.until = now.Add(min(t.ack, maxSeekedSilence))
}

// settleSeeked takes an ack or a nack.
func (d *sharedDelivery) settleSeeked(h host.Group, offsets []call.PartitionOffset, deliveries []uint64) {
	s := &d.seekedLeases
	if s.unsettled == nil {
		return
	}
	t := d.m.terms(h, d.st.id)
	for i, o := range offsets[:min(len(offsets), len(deliveries))] {
		if m := (deliveredMessage{place{o.Partition, o.Offset}, deliveries[i]}); s.unsettled[m] {
			delete(s.unsettled, m)
			s.renew(h.Now(), &t)
		}
	}
}

// blocksDelivery also forgets the leases once their time is up.
func (s *seekedLeases) blocksDelivery(now model.Mono) bool {
	if len(s.unsettled) == 0 || now >= s.until {
		*s = seekedLeases{}
	}
	return s.unsettled != nil
}
