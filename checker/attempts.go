package checker

import "slices"

// judgeAttemptLimit checks that no message is delivered more often than its subscription allows.
func (j *judge) judgeAttemptLimit(s *sub, sp *subPart) {
	for i := range sp.gifts {
		g := &sp.gifts[i]
		exceeded := s.create.Attempts > 0 && g.attempt > s.create.Attempts
		// Scenario files expect the report's line, which lists leases in ordered mode only after a redelivery.
		if s.create.Shared || exceeded {
			j.checked(AttemptsWrong)
		}
		if exceeded {
			j.fail(AttemptsWrong, []int32{g.op}, "%s of %s: offset %d was delivered %d times; %d are allowed",
				sp.log.name, s.name, g.offset, g.attempt, s.create.Attempts)
		}
	}
}

// judgeSharedAttemptRise checks that no attempt is counted twice. a and b are consecutive deliveries of a
// message as clients saw them. No client can nack a delivery between the two, so each lasted until its lease expired.
func (j *judge) judgeSharedAttemptRise(s *sub, sp *subPart, a, b *gift) {
	// A detached lease can be shorter than the subscription's.
	if s.create.Lease == 0 || s.members.detached || b.attempt <= a.attempt+1 {
		return
	}
	nacks := slices.DeleteFunc(slices.Clone(sp.nacks), func(n nackAt) bool { return n.offset != a.offset })
	ends := uint64(max(0, b.by-a.start) / s.create.Lease)
	if countNacks(nacks, a.start, b.by) > 0 {
		ends++ // they all name a's delivery
	}
	if uint64(b.attempt) > uint64(a.attempt)+ends {
		j.fail(AttemptsWrong, []int32{a.op, b.op},
			"%s of %s: offset %d has attempt %d after attempt %d, but at most %d deliveries failed in between",
			sp.log.name, s.name, b.offset, b.attempt, a.attempt, ends)
	}
}
