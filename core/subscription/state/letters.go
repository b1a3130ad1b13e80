package state

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Letters is a partition's replicated state of dead letters. Moves of one
// partition go one after the other, under a producer of its own, whose sequence
// counts per target partition: however often a move's batch is sent, it is
// stored once.
type Letters struct {
	Producer model.ProducerID // 0: none yet
	Epoch    model.Epoch
	Next     []LetterSequence // by topic and partition
	move     *Move            // under way; nil: none
}

// LetterSequence is the sequence of the next letter to a target partition.
type LetterSequence struct {
	Topic     model.TopicID
	Partition model.Partition
	Next      model.Sequence
}

// Move is a batch of dead letters on its way. It carries the messages: retention of their
// topic cannot take them any more.
type Move struct {
	Offset    model.Offset
	Topic     model.TopicID   // where to
	Born      uint64          // catalog version that knew that topic
	Partition model.Partition // of it
	Sequence  model.Sequence
	Batch     []byte // unstamped; never handed out, only copies of it are
	Void      bool   // a seek came after: its end acks nothing
	// More has the offsets of the batch's messages after the first, from cluster version 8 on. Nothing changes it.
	More Intervals
}

// Offsets returns the offsets of all its messages.
func (m *Move) Offsets() Intervals {
	offsets := slices.Clone(m.More)
	offsets.Add(Interval{m.Offset, m.Offset + 1})
	return offsets
}

// nextSequence is that of the letter after the batch.
func (m *Move) nextSequence() model.Sequence {
	return m.Sequence + 1 + model.Sequence(m.More.Within(0, math.MaxUint64))
}

// takesAnyOf reports whether its end will ack a message of [from, to). The move may be nil.
func (m *Move) takesAnyOf(from, to model.Offset) bool {
	if m == nil || m.Void {
		return false
	}
	return (from <= m.Offset && m.Offset < to) || m.More.Within(from, to) > 0
}

// nextFrom returns the offset of its first message from an offset on. The move may be nil.
func (m *Move) nextFrom(o model.Offset) (next model.Offset, ok bool) {
	if m == nil {
		return 0, false
	}
	if m.Offset >= o {
		return m.Offset, true
	}
	if i := m.More.At(o); i < len(m.More) {
		return max(m.More[i].From, o), true
	}
	return 0, false
}

// isBeingDeadLettered reports whether a message's dead letter may be stored already, although its topic has not
// said so.
func (p *Partition) isBeingDeadLettered(o model.Offset) bool {
	return p.letters.move.takesAnyOf(o, o+1)
}

// unackedOf returns those of a move's messages that are not acked.
func (p *Partition) unackedOf(mv *Move) (unacked Intervals) {
	for _, x := range mv.Offsets() {
		if from := max(x.From, p.cursor); from < x.To {
			unacked = append(unacked, p.acked.Holes(from, x.To)...)
		}
	}
	return unacked
}

// hasLetterBatch reports whether a move has several messages. Only then does a snapshot need codeLetterBatches.
func (s *Subscription) hasLetterBatch() bool {
	return slices.ContainsFunc(s.partitions, func(p Partition) bool {
		return p.letters.move != nil && len(p.letters.move.More) > 0
	})
}

// codeLetterBatches codes fields of snapshot format 15.
func (s *Subscription) codeLetterBatches(c *wire.Codec) {
	for p := range s.partitions {
		if mv := s.partitions[p].letters.move; mv != nil {
			codeIntervals(c, &mv.More)
		}
	}
}

// letterFields are the fields that were added to LetterCommand.
func letterFields() tagged.Fields[Command] {
	return tagged.Of(tagged.List(1, "a batch of dead letters", compat.V8,
		func(c Command) *Intervals { return &c.(*LetterCommand).Move.More }, codeIntervals))
}

func compareLetters(a, b LetterSequence) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// Sequence is the next letter's to a target partition.
func (l *Letters) Sequence(t model.TopicID, p model.Partition) model.Sequence {
	i, ok := slices.BinarySearchFunc(l.Next, LetterSequence{Topic: t, Partition: p}, compareLetters)
	if !ok {
		return 0
	}
	return l.Next[i].Next
}

func (l *Letters) setSequence(s LetterSequence) {
	i, ok := slices.BinarySearchFunc(l.Next, s, compareLetters)
	if ok {
		l.Next[i] = s
	} else {
		l.Next = slices.Insert(l.Next, i, s)
	}
}

func (l *Letters) code(c *wire.Codec) {
	wire.Uint(c, &l.Producer)
	wire.Uint(c, &l.Epoch)
	wire.Slice(c, &l.Next, func(c *wire.Codec, s *LetterSequence) {
		wire.Uint(c, &s.Topic)
		wire.Uint(c, &s.Partition)
		wire.Uint(c, &s.Next)
	})
	moving := l.move != nil
	c.Bool(&moving)
	if !moving {
		return
	}
	if c.Decoding {
		l.move = &Move{}
	}
	l.move.code(c)
	c.Bool(&l.move.Void)
	if c.Decoding {
		l.move.Batch = slices.Clone(l.move.Batch)
	}
}

func (m *Move) code(c *wire.Codec) {
	wire.Uint(c, &m.Offset)
	wire.Uint(c, &m.Topic)
	wire.Uint(c, &m.Born)
	wire.Uint(c, &m.Partition)
	wire.Uint(c, &m.Sequence)
	c.Bytes(&m.Batch)
}

// checkLetters says which invariant the dead letters of a partition break.
func (p *Partition) checkLetters() error {
	l := &p.letters
	for i := 1; i < len(l.Next); i++ {
		if compareLetters(l.Next[i-1], l.Next[i]) >= 0 {
			return fmt.Errorf("sequences of dead letters are out of order")
		}
	}
	if mv := l.move; mv != nil {
		if l.Producer == 0 || l.Sequence(mv.Topic, mv.Partition) != mv.nextSequence() {
			return fmt.Errorf("the dead letter of offset %d has a sequence but no producer", mv.Offset)
		}
		if err := mv.More.check(mv.Offset); err != nil {
			return fmt.Errorf("the dead letters after offset %d: %w", mv.Offset, err)
		}
		if !mv.Void && len(p.unackedOf(mv)) == 0 {
			return fmt.Errorf("the dead letter of offset %d is acked", mv.Offset)
		}
	}
	return nil
}

// LetterCommand begins a move: from then on the message is as good as moved.
type LetterCommand struct {
	ID       model.SubscriptionID
	Source   model.Partition
	Fence    model.Generation
	Producer model.ProducerID
	Epoch    model.Epoch
	Move     Move
}

// LetteredCommand ends a move: its message is stored, or its topic is no more,
// and it has to be moved elsewhere.
type LetteredCommand struct {
	ID       model.SubscriptionID
	Source   model.Partition
	Topic    model.TopicID
	Target   model.Partition
	Sequence model.Sequence
	Lost     bool
	// IsRecorded adds the message to the given-up ones, from cluster version 8 on.
	IsRecorded bool
}

func (*LetterCommand) Kind() Kind   { return KindLetter }
func (*LetteredCommand) Kind() Kind { return KindLettered }

// Code implements wire.Coder.
func (v *LetterCommand) Code(c *wire.Codec) {
	wire.Uint(c, &v.ID)
	wire.Uint(c, &v.Source)
	wire.Uint(c, &v.Fence)
	wire.Uint(c, &v.Producer)
	wire.Uint(c, &v.Epoch)
	v.Move.code(c)
}

// Code implements wire.Coder.
func (v *LetteredCommand) Code(c *wire.Codec) {
	wire.Uint(c, &v.ID)
	wire.Uint(c, &v.Source)
	wire.Uint(c, &v.Topic)
	wire.Uint(c, &v.Target)
	wire.Uint(c, &v.Sequence)
	c.Bool(&v.Lost)
}

func (v *LetterCommand) apply(s *State) Outcome {
	sub := s.subscriptions[v.ID]
	if sub == nil || int(v.Source) >= len(sub.partitions) || v.Producer == 0 {
		return Outcome{}
	}
	part := &sub.partitions[v.Source]
	l := &part.letters
	if part.fence != v.Fence || l.move != nil || v.Move.More.check(v.Move.Offset) != nil {
		return Outcome{}
	}
	unacked := part.unackedOf(&v.Move)
	if isAnyAcked := len(unacked) == 0 || !slices.Equal(unacked, v.Move.Offsets()); isAnyAcked {
		return Outcome{}
	}
	if l.Producer != v.Producer || l.Epoch != v.Epoch {
		*l = Letters{Producer: v.Producer, Epoch: v.Epoch}
	}
	if l.Sequence(v.Move.Topic, v.Move.Partition) != v.Move.Sequence || v.Move.nextSequence() <= v.Move.Sequence {
		return Outcome{}
	}
	l.setSequence(LetterSequence{v.Move.Topic, v.Move.Partition, v.Move.nextSequence()})
	mv := v.Move
	l.move = &mv
	return Outcome{}
}

func (v *LetteredCommand) apply(s *State) Outcome {
	sub := s.subscriptions[v.ID]
	if sub == nil || int(v.Source) >= len(sub.partitions) {
		return Outcome{}
	}
	part := &sub.partitions[v.Source]
	mv := part.letters.move
	if mv == nil || mv.Topic != v.Topic || mv.Partition != v.Target || mv.Sequence != v.Sequence {
		return Outcome{}
	}
	part.letters.move = nil
	if mv.Void || v.Lost {
		return Outcome{}
	}
	moved := part.unackedOf(mv)
	for _, x := range moved {
		part.acked.Add(x)
	}
	part.settle()
	if v.IsRecorded {
		sub.recordGivenUp(v.Source, moved)
	}
	return Outcome{}
}

// dropAcked forgets the move's hold on messages that were all acked after all: their
// copies are still made.
func (p *Partition) dropAcked() {
	if mv := p.letters.move; mv != nil && !mv.Void && len(p.unackedOf(mv)) == 0 {
		void := *mv // an ack that is taken back in whole must find it as it was
		void.Void = true
		p.letters.move = &void
	}
}
