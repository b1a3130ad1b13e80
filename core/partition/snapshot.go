package partition

import (
	"errors"
	"fmt"
	"math"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Code implements wire.Coder. Equal states give equal bytes: producers are in
// the order of their last activity, which is the log's.
func (s *state) Code(c *wire.Codec) {
	version := compat.V1
	if !s.remote.Empty() {
		version = compat.V2
	}
	if s.outbox.Used() || s.deletedBelow > 0 || s.compacted.Used() {
		version = compat.V3
	}
	if len(s.times.Spans) > 0 {
		version = compat.V4
	}
	if s.gapEnd > 0 {
		version = compat.V5
	}
	if s.lostLetters.Count > 0 || s.producers.fences.count > 0 {
		version = compat.V7
	}
	if s.outbox.Letters.Used() || s.ids.isUsed() || s.settings.idWindow != 0 {
		version = compat.V8
	}
	version = compat.PartitionSnapshot.Code(c, version)
	wire.Uint(c, &s.next)
	wire.Int(c, &s.lastAppend)
	s.clock.Code(c)
	codeSettings(c, &s.settings)
	wire.Slice(c, &s.segments, codeSegment)
	if c.Decoding {
		s.decodeProducers(c)
	} else {
		s.producers.encode(c)
	}
	tiered := version == compat.V2
	if version >= compat.V3 {
		s.outbox.CodeTransfers(c)
		wire.Uint(c, &s.deletedBelow)
		if s.compacted.Code(c); s.compacted.End() > s.next {
			c.Fail(fmt.Errorf("the chunks end at offset %d, and the log at %d", s.compacted.End(), s.next))
		}
		tiered = !s.remote.Empty()
		c.Bool(&tiered)
	}
	if tiered {
		s.codeTier(c)
	}
	if version >= compat.V4 {
		s.times.Code(c)
		if n := len(s.times.Spans); n > 0 && s.times.Spans[n-1].To > s.next {
			c.Fail(fmt.Errorf("the time index ends at offset %d, and the log at %d", s.times.Spans[n-1].To, s.next))
		}
	}
	if version >= compat.V5 {
		wire.Uint(c, &s.gapEnd)
	}
	if version >= compat.V7 {
		s.lostLetters.Code(c)
		s.producers.codeFences(c)
	}
	if version >= compat.V8 {
		s.outbox.Letters.Code(c)
		c.Duration(&s.settings.idWindow)
		s.ids.Code(c)
	}
}

func (s *state) decodeProducers(c *wire.Codec) {
	var list []*producer
	wire.Slice(c, &list, codeProducer)
	if c.Err != nil {
		return
	}
	if err := s.adopt(list); err != nil {
		c.Fail(err)
	}
}

func (t *producers) encode(c *wire.Codec) {
	count := uint64(t.len())
	wire.Uint(c, &count)
	t.idle.encode(c)
	for p := t.oldest; p != nil; p = p.newer {
		codeProducer(c, &p)
	}
}

func (t *producers) codeFences(c *wire.Codec) {
	if !c.Decoding {
		count := uint64(t.fences.count)
		wire.Uint(c, &count)
		t.fences.encode(c)
		return
	}
	var list []*producer
	wire.Slice(c, &list, codeProducer)
	for _, p := range list {
		t.fences.push(p)
	}
}

func codeSegment(c *wire.Codec, g *Segment) {
	wire.Uint(c, &g.Base)
	wire.Int(c, &g.FirstTime)
	wire.Int(c, &g.LastTime)
	wire.Int(c, &g.LastAged)
	wire.Uint(c, &g.Bytes)
	wire.Int(c, &g.Created)
}

// codeProducer leaves the batches' sequences out: they are contiguous up to next.
func codeProducer(c *wire.Codec, pp **producer) {
	if c.Decoding {
		*pp = &producer{}
	}
	p := *pp
	wire.Uint(c, &p.id)
	wire.Uint(c, &p.epoch)
	wire.Uint(c, &p.next)
	wire.Int(c, &p.last)
	if !c.Decoding {
		n := uint64(len(p.ring))
		wire.Uint(c, &n)
		for i := range p.ring {
			codeRemembered(c, p.at(i))
		}
		return
	}
	wire.Slice(c, &p.ring, codeRemembered)
	if len(p.ring) > model.ProducerMemory {
		c.Fail(fmt.Errorf("producer %d has %d batches; at most %d are remembered",
			p.id, len(p.ring), model.ProducerMemory))
		return
	}
	at := p.next
	for i := len(p.ring) - 1; i >= 0; i-- {
		b := &p.ring[i]
		if b.count == 0 || model.Sequence(b.count) > at {
			c.Fail(fmt.Errorf("producer %d's batches have more messages than sequences", p.id))
			return
		}
		at -= model.Sequence(b.count)
		b.sequence = at
	}
}

func codeRemembered(c *wire.Codec, b *remembered) {
	wire.Uint(c, &b.count)
	wire.Uint(c, &b.base)
	wire.Int(c, &b.time)
}

// adopt checks a decoded state and links its producers.
func (s *state) adopt(list []*producer) error {
	if len(s.segments) == 0 {
		return errors.New("snapshot has no segment")
	}
	s.bytes = 0
	for i, g := range s.segments {
		last := i == len(s.segments)-1
		switch {
		case !last && (g.Bytes == 0 || g.Base >= s.segments[i+1].Base):
			return fmt.Errorf("segment %d at offset %d holds nothing, or overlaps the next", i, g.Base)
		case last && (g.Base > s.next || g.Bytes == 0 != (g.Base == s.next)):
			return fmt.Errorf("the last segment, at offset %d, does not end at %d", g.Base, s.next)
		case g.Bytes > math.MaxUint64-s.bytes:
			return errors.New("segments' sizes overflow")
		}
		s.bytes += g.Bytes
	}
	s.producers = producers{}
	last := model.Wall(math.MinInt64)
	seen := make(map[model.ProducerID]bool, len(list))
	for _, d := range list {
		if d.id == 0 || d.epoch == 0 || d.last < last || seen[d.id] {
			return fmt.Errorf("producer %d, epoch %d, is out of place", d.id, d.epoch)
		}
		last, seen[d.id] = d.last, true
		if s.producers.oldest == nil && len(d.ring) <= model.IdleProducerMemory {
			s.producers.idle.push(d)
			continue
		}
		p := s.producers.touch(d.id, d.last)
		p.epoch, p.next, p.ring = d.epoch, d.next, d.ring
	}
	return nil
}
