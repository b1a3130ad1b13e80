package checker

import "github.com/tapedeck/tapedeck/core/model"

// readSubscribed gives subscriptions the partitions that none of their operations mentions. A partition from which
// nothing was delivered is otherwise never judged.
func (j *judge) readSubscribed() {
	for i := range j.h.Ops {
		op := &j.h.Ops[i]
		name, _ := op.subscriptionOf()
		if name == "" || !op.done() {
			continue
		}
		s := j.sub(name)
		s.exists = true
		s.existedBy = min(s.existedBy, op.Return)
	}
	for _, f := range j.final.Subscriptions {
		s := j.sub(f.Subscription)
		s.exists = true
		for _, c := range f.Partitions {
			j.subscribe(s, c.Partition)
		}
	}
	drained := map[int32][]*sub{} // by topic
	for _, s := range j.subs {
		id, t := j.topic(s.topic)
		s.drained = j.final.Drained && s.exists && !s.mayBeGone() && !t.deleted
		if s.drained {
			drained[id] = append(drained[id], s)
			j.mentionPartitionWithoutLog(s.topic)
		}
	}
	for _, p := range j.parts {
		for _, s := range drained[p.topicID] {
			j.subscribe(s, p.number)
		}
	}
}

func (j *judge) subscribe(s *sub, number model.Partition) {
	if s.index[number] == nil {
		j.subPart(s.name, number).unmentioned = true
	}
}

// mentionPartitionWithoutLog adds the first partition that a topic was created with and that has no final log.
func (j *judge) mentionPartitionWithoutLog(topic string) {
	_, t := j.topic(topic)
	for number := range model.Partition(t.certain) {
		if j.part(topic, number).final == nil {
			return
		}
	}
}

// judgeDrainedCursor checks that a drained subscription's final cursor is at the end of the log.
func (j *judge) judgeDrainedCursor(verdict string, s *sub, sp *subPart, e *epoch) {
	f := sp.log.final
	if !e.lastTold {
		return
	}
	// A filter moves the cursor by itself, also over messages that arrive after the log was read.
	isFiltered := s.create != nil && s.create.Filtered
	if max(e.last, f.LogStart) < f.HighWatermark || (e.last > f.HighWatermark && !isFiltered) {
		j.fail(verdict, nil, "%s of %s: marked as drained, but the cursor is %d and the high watermark %d",
			sp.log.name, s.name, e.last, f.HighWatermark)
	}
}

// firstDue returns the offset from which a drained subscription had to get the final log in its last epoch. If the
// history does not tell whether it had to get an earlier message, the verdict is undecided.
func (j *judge) firstDue(verdict string, s *sub, sp *subPart, e *epoch) model.Offset {
	f := sp.log.final
	if e.known {
		return max(e.base, f.LogStart)
	}
	from := f.HighWatermark
	for i := range e.events {
		if ev := &e.events[i]; ev.kind == eventPull {
			from = min(from, ev.low)
		}
	}
	existedBy := s.existedBy
	if s.create == nil {
		existedBy = min(existedBy, s.oldestDelivered())
	}
	for i := range f.Messages {
		m := &f.Messages[i]
		if m.Offset >= from {
			break
		}
		sent := j.lookup(sp.log.topicID, m.Payload)
		isPublished := sent != nil && sent.firstCall != Open
		hasTimes := s.startsAt(TargetTime) && m.AppendTime != 0
		switch {
		case isPublished && sent.firstCall > existedBy, hasTimes && m.AppendTime >= s.create.Time:
			return m.Offset
		case hasTimes, s.startsAt(TargetLatest), !isPublished, j.unwanted(s, sp.log, m.Offset):
		default:
			j.undecided(verdict, `%s of %s: offset %d was never delivered, and no "create" with "cursors" `+
				"tells where the subscription starts", sp.log.name, s.name, m.Offset)
		}
	}
	return max(from, f.LogStart)
}

func (s *sub) startsAt(target Target) bool { return s.create != nil && s.create.Start == target }

// oldestDelivered returns a moment by which the log had a message that the subscription got without a seek. It
// starts at one moment in all partitions, so it is due whatever was published later.
func (s *sub) oldestDelivered() Moment {
	oldest := Open
	for _, sp := range s.parts {
		if len(sp.seeks) > 0 || sp.wild != Open {
			continue
		}
		for i := range sp.events {
			if ev := &sp.events[i]; ev.kind == eventPull {
				oldest = min(oldest, sp.log.at(ev.low).known)
			}
		}
	}
	return oldest
}
