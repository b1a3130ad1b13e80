package checker

import (
	"math"

	"github.com/tapedeck/tapedeck/core/model"
)

// readRedrives notes the topics to which dead letters may be republished, and counts those letters.
func (j *judge) readRedrives() {
	for _, s := range j.subs {
		if s.create != nil && s.create.Redriven {
			_, t := j.topic(s.topic)
			t.redriven = append(t.redriven, j.deadLetters(s))
		}
	}
	for _, log := range j.final.Logs {
		for _, m := range log.Messages {
			if !m.Redriven {
				continue
			}
			_, t := j.topic(log.Topic)
			if t.marked == nil {
				t.marked = map[uint64]int{}
				t.redriven = append(t.redriven, t.marked)
			}
			t.marked[m.Payload]++
		}
	}
}

// republished returns how often a payload may have been republished to a topic: once for each dead letter.
func (t *topic) republished(payload uint64) int32 {
	count := 0
	for _, letters := range t.redriven {
		if letters == nil { // there is no final state
			return math.MaxInt16
		}
		count += letters[payload]
	}
	return int32(count)
}

// allowedCopies returns at how many offsets a message may be.
func (j *judge) allowedCopies(p *part, m *sent) int32 {
	return m.allowedOriginals() + p.topic.republished(m.payload)
}

// allowedOriginals returns how often its publishers may have stored a message.
func (m *sent) allowedOriginals() int32 {
	if m.writer.exists && !m.mixed {
		return min(m.attempts, 1)
	}
	return m.attempts
}

// forOther reports whether an offset holds a copy that is meant only for another subscription.
func (j *judge) forOther(s *sub, p *part, o model.Offset) bool {
	at := p.at(o)
	return at != nil && at.only != 0 && at.only != j.intern(s.name)
}

// judgeRecipients checks that a subscription got no copy that is meant only for another one.
func (j *judge) judgeRecipients(s *sub) {
	for _, sp := range s.parts {
		if len(sp.log.topic.redriven) == 0 {
			continue
		}
		for _, ev := range sp.events {
			for o := ev.low; ev.kind == eventPull && o < ev.high; o++ {
				j.checked(Unwanted)
				if j.forOther(s, sp.log, o) {
					j.fail(Unwanted, []int32{ev.op}, "%s of %s: offset %d was delivered, but is meant for another subscription",
						sp.log.name, s.name, o)
				}
			}
		}
	}
}
