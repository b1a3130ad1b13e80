package checker

import "github.com/tapedeck/tapedeck/core/model"

// compacted reports whether the final log may lack offsets because compaction removed them.
func (p *part) compacted() bool { return p.topic.compacted }

// compactedAway reports whether compaction explains that a reader did not get an offset.
func (p *part) compactedAway(o model.Offset) bool {
	if !p.compacted() {
		return false
	}
	s := p.at(o)
	return s == nil || !s.inFinal
}

// judgeCompaction checks the messages that the final log of a compacted partition lacks. A later message must
// have replaced each, unless it is a tombstone. A tombstone may go only after the messages that it deletes.
func (j *judge) judgeCompaction(p *part) {
	if !p.compacted() || p.final == nil {
		return
	}
	replaced := map[int32]bool{}           // by key: a higher offset has it
	hasValue := map[int32]bool{}           // by key: a higher offset of the final log has it
	removedTombstones := map[int32]*slot{} // by key: at a higher offset
	unseen := j.unseenTombstones(p)
	for i := len(p.list) - 1; i >= 0 && p.list[i].offset >= p.final.LogStart; i-- {
		s := &p.list[i]
		m := j.lookup(p.topicID, s.payload)
		if m == nil { // a phantom write
			continue
		}
		j.checked(LostWrite)
		removable := m.key != 0 && (m.tombstone || replaced[m.key] || unseen[m.key])
		switch tombstone := removedTombstones[m.key]; {
		case !s.inFinal && !removable:
			j.fail(LostWrite, []int32{s.op}, "%s: compaction removed offset %d, which no later message replaces",
				p.name, s.offset)
		case s.inFinal && tombstone != nil:
			j.fail(LostWrite, []int32{tombstone.op}, "%s: compaction removed the tombstone at offset %d, "+
				"but not offset %d of its key", p.name, tombstone.offset, s.offset)
		}
		// A copy for one subscription replaces nothing. Only the final log says which copies are such.
		mayBePrivate := s.only != 0 || (!s.inFinal && s.ackOp == noOp && len(p.topic.redriven) > 0)
		// A final log that was read during a compaction can have old messages before a replaced tombstone.
		if !s.inFinal && m.tombstone && !mayBePrivate && !hasValue[m.key] {
			removedTombstones[m.key] = s
		}
		if s.only == 0 {
			replaced[m.key] = true
			hasValue[m.key] = hasValue[m.key] || s.inFinal
		}
	}
}

// unseenTombstones returns the keys of the tombstones that may have been appended and have expired without
// anybody seeing them.
func (j *judge) unseenTombstones(p *part) map[int32]bool {
	keys := map[int32]bool{}
	for i := range j.sent {
		m := &j.sent[i]
		if !m.tombstone || j.intern(j.h.Ops[m.op].Publish.Topic) != p.topicID {
			continue
		}
		if m.copies < j.allowedCopies(p, m) {
			keys[m.key] = true
		}
	}
	return keys
}

// judgeSkips checks that the offsets which fetches passed over were removed for good.
func (j *judge) judgeSkips(p *part) {
	for _, skip := range p.skips {
		for o := skip.from; o < skip.to; o++ {
			j.checked(Gap)
			if !p.compactedAway(o) {
				j.fail(Gap, []int32{skip.op}, "%s: a fetch passed over offset %d, which is in the final log", p.name, o)
				break
			}
		}
	}
}

// skip is the offsets [from, to) that a fetch passed over.
type skip struct {
	from, to model.Offset
	op       int32
}
