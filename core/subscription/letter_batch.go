package subscription

import (
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// A move costs two entries and an append, so from cluster version 8 on it takes all the exhausted messages that one
// read returns and that go to the same partition. This file chooses them.

// A move's first message may exceed these. They keep the step that encodes the letters short.
const (
	maxMoveMessages = 256
	maxMoveBytes    = 256 << 10
)

// moveCandidates returns the offsets that a partition's next move can take, beginning with first.
func moveCandidates(part *state.Partition, t *terms, first model.Offset) []model.Offset {
	offsets := []model.Offset{first}
	if !t.statesVerdicts {
		return offsets
	}
	for _, f := range part.Failed()[part.FailedAt(first+1):] {
		if len(offsets) == maxMoveMessages {
			break
		}
		if f.Exhausted(t.attempts) {
			offsets = append(offsets, f.Offset())
		}
	}
	return offsets
}

// readForMove returns the read for a partition's next move.
func readForMove(part *state.Partition, t *terms, first model.Offset) *call.Read {
	candidates := moveCandidates(part, t, first)
	if len(candidates) == 1 {
		return &call.Read{Offset: first, MaxBytes: 1}
	}
	span := min(candidates[len(candidates)-1]+1-first, maxMoveBytes) // a message has more than one byte
	return &call.Read{Offset: first, MaxBytes: maxMoveBytes, MaxMessages: uint32(span)}
}

// letterBatch is the dead letters of one move.
type letterBatch struct {
	target  model.Partition
	letters []batch.Message
	more    state.Intervals // the offsets after the first
}

// collectLetters makes the first message's dead letter, and those of the others that can go with it.
func (m *Machine) collectLetters(h group.Host, st *state.Subscription, p model.Partition, to *model.Topic,
	messages []sourceMessage) (b letterBatch) {
	part, t := st.Partition(p), m.terms(h, st.ID())
	room := m.roomForBatch(st)
	for i := range messages {
		source := &messages[i]
		target := p % model.Partition(len(to.Partitions))
		if key := source.message.Key; len(key) > 0 {
			target = batch.PartitionIn(to, key)
		}
		failure := part.Failure(source.offset)
		isFirst := i == 0
		if isFirst {
			b.target = target
		} else if target != b.target || !failure.Exhausted(t.attempts) {
			continue
		}
		letter := source.message
		letter.Attributes = letterAttributes(h, st, p, source, failure, &t)
		room -= letter.Size()
		if !isFirst && room < 0 {
			break
		}
		b.letters = append(b.letters, letter)
		if !isFirst {
			b.more.Add(state.Interval{From: source.offset, To: source.offset + 1})
		}
	}
	return b
}

// roomForBatch returns the bytes that a move of several letters may have. Batches leave half of the letterRoom free,
// so that those for topics without a leader cannot stop the letters of other subscriptions.
func (m *Machine) roomForBatch(st *state.Subscription) int {
	all := m.config.StateBytes / 2
	free := all / 2
	for _, ls := range m.lead.subscriptions { // order: it is a sum
		free -= ls.lettersUnderWay()
	}
	ofPartition := all / 8 / 2 / len(st.Partitions())
	return min(maxMoveBytes, ofPartition, free)
}

// countCauses counts the messages of a move by the causes of their last failures.
func countCauses(part *state.Partition, otherwise state.Cause) (counts [len(causeNames)]uint64) {
	for _, x := range part.Move().Offsets() {
		for offset := x.From; offset < x.To; offset++ {
			cause := otherwise
			if f := part.Failure(offset); f != nil {
				cause = f.Cause()
			}
			counts[cause]++
		}
	}
	return counts
}
