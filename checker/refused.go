package checker

import (
	"github.com/tapedeck/tapedeck/core/model"
)

// sequenced is one epoch of a producer in one partition.
type sequenced struct {
	topic     string
	partition model.Partition
	producer  model.ProducerID
	epoch     model.Epoch
}

// saysMissing says that an answer claims that something before a batch is missing.
func saysMissing(r model.Reason) bool {
	return r == model.ReasonSequenceGap || r == model.ReasonSequenceUnknown
}

// judgeRefusals: a batch is not refused for what is missing before it if the
// message before it was acknowledged when it was called. (A partition may forget a
// producer that was silent for days; no history is as long.)
func (j *judge) judgeRefusals() {
	var refused []int32
	acked := map[sequenced][]int32{}
	for i := range j.h.Ops {
		op := &j.h.Ops[i]
		if p := op.Publish; p == nil || !p.writer().exists || p.AnyPartition {
			continue
		}
		switch {
		case op.done():
			acked[streamOf(op.Publish)] = append(acked[streamOf(op.Publish)], int32(i))
		case op.Outcome == OutcomeRefused && saysMissing(op.Reason) && op.Publish.Sequence > 0:
			refused = append(refused, int32(i))
		}
	}
	known := map[sequenced]shown{}
	for _, i := range refused {
		op := &j.h.Ops[i]
		who := streamOf(op.Publish)
		ops := acked[who]
		s, there := known[who]
		if !there {
			s = newShown(len(ops), func(k int) (uint64, Moment) {
				o := &j.h.Ops[ops[k]]
				return uint64(o.Publish.Sequence) + uint64(len(o.Publish.Messages)), o.Return
			})
			known[who] = s
		}
		if j.checked(RefusedPublish); s.above(uint64(op.Publish.Sequence)-1) < op.Call {
			j.fail(RefusedPublish, []int32{i}, "%s/%d: sequence %d of producer %d epoch %d was refused (%s), "+
				"though the one before it was acknowledged", who.topic, who.partition, op.Publish.Sequence, who.producer,
				who.epoch, op.Reason)
		}
	}
}

func streamOf(p *Publish) sequenced { return sequenced{p.Topic, p.Partition, p.Producer, p.Epoch} }
