package state

import (
	"cmp"
	"fmt"
	"slices"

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

// Move is a dead letter on its way. It carries the message: retention of its
// topic cannot take it any more.
type Move struct {
	Offset    model.Offset
	Topic     model.TopicID   // where to
	Born      uint64          // catalog version that knew that topic
	Partition model.Partition // of it
	Sequence  model.Sequence
	Batch     []byte // unstamped; never handed out, only copies of it are
	Void      bool   // a seek came after: its end acks nothing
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
		if l.Producer == 0 || l.Sequence(mv.Topic, mv.Partition) != mv.Sequence+1 {
			return fmt.Errorf("the dead letter of offset %d has a sequence but no producer", mv.Offset)
		}
		if !mv.Void && p.IsAcked(mv.Offset) {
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
	if part.fence != v.Fence || part.IsAcked(v.Move.Offset) || l.move != nil {
		return Outcome{}
	}
	if l.Producer != v.Producer || l.Epoch != v.Epoch {
		*l = Letters{Producer: v.Producer, Epoch: v.Epoch}
	}
	if l.Sequence(v.Move.Topic, v.Move.Partition) != v.Move.Sequence || v.Move.Sequence+1 == 0 {
		return Outcome{}
	}
	l.setSequence(LetterSequence{v.Move.Topic, v.Move.Partition, v.Move.Sequence + 1})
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
	moved := Interval{mv.Offset, mv.Offset + 1}
	part.acked.Add(moved)
	part.settle()
	if v.IsRecorded {
		sub.recordGivenUp(v.Source, Intervals{moved})
	}
	return Outcome{}
}

// dropAcked forgets the move's hold on a message that was acked after all: its
// copy is still made.
func (p *Partition) dropAcked() {
	if mv := p.letters.move; mv != nil && !mv.Void && p.IsAcked(mv.Offset) {
		void := *mv // an ack that is taken back in whole must find it as it was
		void.Void = true
		p.letters.move = &void
	}
}
