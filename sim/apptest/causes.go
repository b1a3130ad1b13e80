package apptest

import (
	"fmt"
	"slices"
)

// possibleCauses names the mistakes of an application that fit a message's story. The cluster does not see the
// application's effects, so each cause states the symptom that it explains.
func (s *story) possibleCauses(events []event) (causes []string) {
	for _, d := range s.held {
		if host, ok := s.diedAfterLastDelivery(d, events); ok {
			causes = append(causes, fmt.Sprintf("if its work is missing: %s acknowledged or committed it before the "+
				"work was done, and then died, so it was not delivered again", host))
		}
		if d.count > 1 {
			causes = append(causes, fmt.Sprintf("if its work was repeated: %s got it %d times, and the handler is "+
				"not idempotent", d.reader, d.count))
		}
	}
	if s.copies > 1 {
		causes = append(causes, fmt.Sprintf("if it is a duplicate: it was published %d times, without deduplication",
			s.copies))
	}
	return slices.Compact(causes)
}

// diedAfterLastDelivery reports whether the consumer died around the ack of a message that never came back.
func (s *story) diedAfterLastDelivery(d *delivery, events []event) (host string, ok bool) {
	delivered := s.lines[d.holder]
	// The first attempt counts, because an ack with an unknown outcome may have been stored.
	return delivered.host, d.acked && slices.ContainsFunc(events, func(e event) bool {
		isCrash := e.mark == markAppCrash && e.host == delivered.host
		return isCrash && e.at >= delivered.at && e.at <= d.firstAckAt+afterAck
	})
}
