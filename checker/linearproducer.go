package checker

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"sort"

	"github.com/anishathalye/porcupine"

	"github.com/tapedeck/tapedeck/core/model"
)

// producerState is what a partition knows of a producer: the epoch in force, and
// the next sequence of it. Before an epoch's first message any sequence may begin.
// wrote is the place in the log of its latest message: the log is the writes' order.
type producerState struct {
	epoch model.Epoch
	begun bool
	next  model.Sequence
	wrote uint64
}

type producerKind uint8

const (
	producerWrite producerKind = 0 // the log got the message of a sequence
	producerFence producerKind = 1 // older epochs are refused from here on
	producerRetry producerKind = 2 // a retry was told that the message is there
)

// producerOp is what one operation says of a producer in one partition.
type producerOp struct {
	kind     producerKind
	holes    bool // of a write: what comes before it in the log need not be known
	epoch    model.Epoch
	sequence model.Sequence
	at       uint64 // its place among the writes
}

func (op producerOp) place() uint64 { return op.at }

// stepProducer is the model: sequences of an epoch follow each other, and no epoch
// below the one in force writes.
func stepProducer(s producerState, op producerOp) (bool, any) {
	switch op.kind {
	case producerFence:
		if op.epoch > s.epoch {
			s = producerState{epoch: op.epoch, wrote: s.wrote}
		}
		return true, s
	case producerRetry:
		return s.epoch > op.epoch || s.epoch == op.epoch && s.begun && s.next > op.sequence, s
	}
	fits := op.epoch > s.epoch || op.epoch == s.epoch && (!s.begun || op.sequence == s.next ||
		op.holes && op.sequence > s.next)
	return fits && op.at > s.wrote, producerState{op.epoch, true, op.sequence + 1, op.at}
}

// producerModel is a producer in one partition that begins in a given state.
func producerModel(begin producerState) porcupine.Model {
	return porcupine.Model{
		Init: func() any { return begin },
		Step: func(state, input, _ any) (bool, any) {
			return stepProducer(state.(producerState), input.(producerOp))
		},
		Equal: func(a, b any) bool { return a.(producerState) == b.(producerState) },
		Hash: func(state any) uint64 {
			s := state.(producerState)
			return mix(mix(uint64(s.epoch), uint64(s.next)), s.wrote)
		},
		DescribeOperation: func(input, _ any) string {
			switch op := input.(producerOp); op.kind {
			case producerFence:
				return fmt.Sprintf("fence below epoch %d", op.epoch)
			case producerRetry:
				return fmt.Sprintf("epoch %d sequence %d is stored", op.epoch, op.sequence)
			default:
				return fmt.Sprintf("write epoch %d sequence %d", op.epoch, op.sequence)
			}
		},
		DescribeState: func(state any) string {
			s := state.(producerState)
			return fmt.Sprintf("epoch %d, next %d", s.epoch, s.next)
		},
	}
}

// producing is what one producer did in one partition.
type producing struct {
	id     model.ProducerID
	wrote  []wrote // in order of offsets
	oldest []model.Epoch
	others []porcupine.Operation
}

// wrote is one message of a producer in the log, with the times within which it got
// there.
type wrote struct {
	slot, op int32
	epoch    model.Epoch
	sequence model.Sequence
	call, by Moment
}

// linearProducers checks each producer of a partition as a sequence. Its messages
// took effect in the order of the log, which cuts their intervals; so a long history
// falls into windows.
func (j *judge) linearProducers(search *search, p *part) []Linear {
	list, holes := j.producings(p)
	out := make([]Linear, 0, len(list))
	for _, w := range list {
		out = append(out, search.narrow(func() Linear {
			o := Linear{Name: fmt.Sprintf("%s producer %d", p.name, w.id)}
			j.checkProducing(search, &o, w, holes || p.topic.hasIDs[w.id]) // a repeat takes a sequence
			return o
		}))
	}
	return out
}

// producings lists who wrote to a partition, in order of their first messages. holes
// says that messages may be missing: retention took them, or nobody knows whose they
// are.
func (j *judge) producings(p *part) (list []*producing, holes bool) {
	byID := map[model.ProducerID]*producing{}
	holes = p.final == nil || p.final.LogStart > 0 || p.compacted()
	for i := range p.list {
		s := &p.list[i]
		who, sequence, op := j.identity(p, s)
		m := j.lookup(p.topicID, s.payload)
		if !who.exists {
			holes = holes || m == nil || m.mixed
			continue
		}
		w := byID[who.producer]
		if w == nil {
			w = &producing{id: who.producer}
			byID[who.producer] = w
			list = append(list, w)
		}
		called := Moment(math.MinInt64)
		if m != nil && m.firstCall != Open {
			called = m.firstCall
		}
		w.wrote = append(w.wrote, wrote{int32(i), op, who.epoch, sequence, called, min(s.ackBy, s.known)})
	}
	for _, w := range list {
		w.tighten()
		j.addFences(p, w)
	}
	for _, i := range p.retries {
		if w := byID[j.h.Ops[i].Publish.Producer]; w != nil {
			j.addRetry(p, w, i)
		}
	}
	return list, holes
}

// tighten cuts intervals: a message got there after the first attempts of those
// before it were called, and before what shows those after it was answered.
func (w *producing) tighten() {
	for k := 1; k < len(w.wrote); k++ {
		w.wrote[k].call = max(w.wrote[k].call, w.wrote[k-1].call)
	}
	w.oldest = make([]model.Epoch, len(w.wrote))
	for k := len(w.wrote) - 1; k >= 0; k-- {
		w.oldest[k] = w.wrote[k].epoch
		if k+1 < len(w.wrote) {
			w.wrote[k].by = min(w.wrote[k].by, w.wrote[k+1].by)
			w.oldest[k] = min(w.oldest[k], w.oldest[k+1])
		}
	}
}

// addFences notes explicit fences. One counts where the last message of an older
// epoch stands: after it nothing is refused that was not before.
func (j *judge) addFences(p *part, w *producing) {
	for _, key := range [...]fenceKey{{topic: p.topicID, all: true, producer: w.id},
		{topic: p.topicID, number: p.number, producer: w.id}} {
		for _, f := range j.fences[key] {
			at := sort.Search(len(w.oldest), func(k int) bool { return w.oldest[k] >= f.epoch })
			op := &j.h.Ops[f.op]
			w.others = append(w.others, porcupine.Operation{ClientId: int(op.Client), Call: int64(op.Call),
				Return: int64(op.Return), Input: producerOp{kind: producerFence, epoch: f.epoch, at: uint64(3 * at)}})
		}
	}
}

// addRetry notes that an answer called its message a duplicate.
func (j *judge) addRetry(p *part, w *producing, i int32) {
	op := &j.h.Ops[i]
	n := len(op.Publish.Messages)
	at := sort.Search(len(w.wrote), func(k int) bool { return p.list[w.wrote[k].slot].offset >= op.Publish.Offset })
	at += n - 1
	if n == 0 || at >= len(w.wrote) || p.list[w.wrote[at].slot].offset != op.Publish.Offset+model.Offset(n-1) {
		// Another's message is there, which is an inconsistent offset, or one of which
		// nobody knows whose it is, since it was sent in two places of the sequence.
		return
	}
	w.others = append(w.others, porcupine.Operation{ClientId: int(op.Client), Call: int64(op.Call),
		Return: int64(op.Return), Input: producerOp{kind: producerRetry, epoch: op.Publish.Epoch,
			sequence: op.Publish.Sequence + model.Sequence(n-1), at: uint64(3*at) + 2}})
}

// checkProducing checks a producer window by window.
func (j *judge) checkProducing(search *search, o *Linear, w *producing, holes bool) {
	slices.SortStableFunc(w.others, func(a, b porcupine.Operation) int {
		return cmp.Compare(a.Input.(producerOp).at, b.Input.(producerOp).at)
	})
	begin, others := producerState{}, w.others
	for at := 0; at < len(w.wrote); at += search.budget.Window {
		end := min(at+search.budget.Window, len(w.wrote))
		ops := make([]porcupine.Operation, 0, end-at+8)
		next := begin
		for k := at; k < end; k++ {
			m := &w.wrote[k]
			ops = append(ops, porcupine.Operation{ClientId: j.clientOf(m.op), Call: int64(m.call), Return: int64(m.by),
				Input: producerOp{producerWrite, holes, m.epoch, m.sequence, uint64(3*k) + 1}})
			next = producerState{max(next.epoch, m.epoch), true, m.sequence + 1, uint64(3*k) + 1}
		}
		for len(others) > 0 && (end == len(w.wrote) || others[0].Input.(producerOp).at <= uint64(3*end)) {
			if f := others[0].Input.(producerOp); f.kind == producerFence && f.epoch > next.epoch {
				next = producerState{epoch: f.epoch, wrote: next.wrote}
			}
			ops = append(ops, others[0])
			others = others[1:]
		}
		search.check(o, producerModel(begin), ops)
		begin = next
	}
}

func (j *judge) clientOf(op int32) int {
	if op == noOp {
		return 0
	}
	return int(j.h.Ops[op].Client)
}
