package partition

import (
	"fmt"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/dlq"
	"github.com/tapedeck/tapedeck/core/internal/outbox"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file connects core/internal/dlq to the partition.

// waitingEndOf returns the waitingEnd of a command that the leader proposes for ref.
func waitingEndOf(h group.Host, m *Machine, c *command, ref group.Ref) model.Offset {
	deletesByRetention := false
	switch c.kind {
	case cmdTrim:
		deletesByRetention = c.offset > 0 // otherwise it only records the clock
	case cmdTrimEvicted:
		deletesByRetention = true
	case cmdDelete:
		deletesByRetention = ref == nobody // otherwise a client deletes the records on purpose
	}
	if !deletesByRetention || h.Catalog() == nil {
		return 0
	}
	t, ok := h.Catalog().TopicByID(m.cfg.Topic)
	if !ok {
		return 0
	}
	return dlq.WaitingEnd(h.Catalog(), t, m.cfg.Partition)
}

// countLostLetters follows a command that may have moved the start of the log.
func countLostLetters(h group.Host, m *Machine, oldStart, waitingEnd model.Offset) {
	s := &m.st
	end := min(s.readStart(), waitingEnd)
	s.outbox.ExpireSending(oldStart, end)
	lost := s.lostLetters.Add(&s.outbox.Open, oldStart, end, s.clock.Time)
	if lost == 0 || m.lead == nil {
		return
	}
	if t, ok := h.Catalog().TopicByID(m.cfg.Topic); ok {
		h.Note(fmt.Sprintf("retention deleted waiting dead letters of topic %s: %d in partition %d, offsets %d to %d",
			t.Name, lost, m.cfg.Partition, oldStart, end-1))
	}
}

// DeadLetterStatus describes a partition's dead letters. It returns false unless the replica leads a partition of a
// dead-letter topic, or one that has lost dead letters.
func DeadLetterStatus(m *Machine, h group.Host) (call.DeadLetterStatus, bool) {
	s := &m.st
	t, ok := h.Catalog().TopicByID(m.cfg.Topic)
	if m.lead == nil || !ok {
		return call.DeadLetterStatus{}, false
	}
	status := call.DeadLetterStatus{Lost: s.lostLetters.Count, LastLoss: s.lostLetters.Last}
	if h.Catalog().CountDeadLetterSources(t.Name) == 0 {
		return status, status.Lost > 0
	}
	end := min(s.next, dlq.WaitingEnd(h.Catalog(), t, m.cfg.Partition))
	status.Waiting = s.outbox.Open.Count(s.readStart(), end)
	for oldest := range s.outbox.Open.Between(s.readStart(), end) {
		status.RetentionUsedPermille = uint32(1000 * min(1, s.retentionUsed(oldest, h.Wall())))
		break
	}
	return status, true
}

// letterStates returns the state of each offset. Only those in [from, to) have a known one.
func letterStates(s *outbox.State, offsets []model.Offset, from, to model.Offset) []call.LetterState {
	states := make([]call.LetterState, len(offsets))
	for i, o := range offsets {
		if from <= o && o < to {
			states[i] = s.LetterState(o)
		}
	}
	return states
}

// retentionUsed returns a ratio that reaches 1 no later than retention deletes a message.
func (s *state) retentionUsed(o model.Offset, now model.Wall) float64 {
	if s.settings.version == 0 {
		return 0
	}
	appended, laterBytes := s.deletionUnit(o)
	used := float64(max(0, now-appended)) / float64(s.settings.retentionTime)
	if limit := s.settings.retentionBytes; limit > 0 {
		used = max(used, float64(laterBytes)/float64(limit))
	}
	return used
}

// deletionUnit finds the chunk, object or segment of a message, which retention deletes as a whole. It returns the
// append time from which that ages, and the size of the log after it.
func (s *state) deletionUnit(o model.Offset) (appended model.Wall, laterBytes uint64) {
	switch {
	case o < s.compacted.End():
		chunk, _ := s.compacted.At(o)
		laterBytes = s.uncompactedBytes()
		for _, c := range s.compacted.Chunks {
			if c.End > chunk.End {
				laterBytes += c.Bytes
			}
		}
		return chunk.LastTime, laterBytes
	case o < s.localStart():
		laterBytes = s.totalBytes() + s.remote.Skipped
		for _, r := range s.remote.Refs {
			if o < r.End && r.Level > 0 { // retention deletes a page's objects one by one, and only the store lists them
				return max(r.FirstTime, s.remote.StartTime), min(laterBytes, s.totalBytes())
			}
			laterBytes -= r.Bytes
			if o < r.End {
				return r.LastTime, laterBytes
			}
		}
	}
	for _, g := range s.segments {
		if g.Base > o {
			laterBytes += g.Bytes
		}
	}
	return s.segmentOf(o).LastTime, laterBytes
}
