package kafka

import "github.com/tapedeck/tapedeck/core/model"

// sequenceSpan is the number of Kafka's sequences, which then wrap to 0.
const sequenceSpan = 1 << 31

// Position is the place of a batch in its producer's sequence. The zero value is a batch that is not idempotent.
type Position struct {
	idempotent bool
	producer   uint64
	epoch      uint16
	sequence   uint32
}

// PositionOf reads the position from the header of an encoded batch.
func PositionOf(data []byte) Position {
	if !Idempotent(data) {
		return Position{}
	}
	return Position{idempotent: true, producer: be.Uint64(data[atProducer:]), epoch: be.Uint16(data[atEpoch:]),
		sequence: be.Uint32(data[atSequence:])}
}

// Rewinds reports whether a producer went back to p after it had sent previous on the same connection.
//
// Clients go back only to their oldest batch without an outcome. So no earlier batch can be under way, which is
// not known of any other batch: its predecessor may be waiting at another node.
func (p Position) Rewinds(previous Position) bool {
	sameProducer := p.idempotent && previous.idempotent && p.producer == previous.producer && p.epoch == previous.epoch
	stepsBack := (previous.sequence - p.sequence) % sequenceSpan
	return sameProducer && stepsBack < sequenceSpan/2
}

// Widen handles the wrap of Kafka's 31-bit sequences. If a refusal shows that a batch's sequence has
// wrapped, it returns the 64-bit sequence with which to publish the batch again.
func Widen(sequence model.Sequence, refusal *model.Error) (model.Sequence, bool) {
	if refusal == nil || refusal.Reason != model.ReasonSequenceTooOld {
		return 0, false
	}
	wraps := (model.Sequence(refusal.Expected) - sequence + sequenceSpan/2) / sequenceSpan
	return sequence + wraps*sequenceSpan, wraps > 0
}
