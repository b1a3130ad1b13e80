package partition

import (
	"iter"
	"slices"

	"github.com/tapedeck/tapedeck/core/assert"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// blockEntries bounds what the removal of one producer copies.
const blockEntries = 256

// packed is a list of producers that are kept as a snapshot encodes them. That takes a third of the memory, and a
// checkpoint refers to the bytes instead of encoding them again.
type packed struct {
	blocks []block // none is empty
	count  int
}

// block is a run of the list. A checkpoint may be reading data, so the bytes in it never change.
type block struct {
	entries []packedEntry
	data    []byte
	maxID   model.ProducerID // no entry's is higher; most new producers have a higher one
}

type packedEntry struct {
	id   model.ProducerID
	last model.Wall
	size int // in data
}

// push adds a producer at the end.
func (l *packed) push(p *producer) {
	if n := len(l.blocks); n == 0 || len(l.blocks[n-1].entries) == blockEntries {
		l.blocks = append(l.blocks, block{})
	}
	b := &l.blocks[len(l.blocks)-1]
	c := wire.Codec{Buf: b.data}
	codeProducer(&c, &p)
	size := len(c.Buf) - len(b.data)
	b.entries = append(b.entries, packedEntry{id: p.id, last: p.last, size: size})
	b.data = c.Buf
	b.maxID = max(b.maxID, p.id)
	if len(b.entries) == blockEntries {
		b.data = slices.Clone(b.data) // without the room to grow
	}
	l.count++
}

// place is where a producer is: its block, its entry in that, and its first byte in the block's data.
type place struct{ block, entry, offset int }

func (l *packed) find(id model.ProducerID) (place, bool) {
	for i := range l.blocks {
		b := &l.blocks[i]
		if id > b.maxID {
			continue
		}
		offset := 0
		for j, e := range b.entries {
			if e.id == id {
				return place{i, j, offset}, true
			}
			offset += e.size
		}
	}
	return place{}, false
}

// get returns a copy of a producer, or nil.
func (l *packed) get(id model.ProducerID) *producer {
	if at, ok := l.find(id); ok {
		return l.decode(at)
	}
	return nil
}

// take removes a producer and returns it, or nil.
func (l *packed) take(id model.ProducerID) *producer {
	at, ok := l.find(id)
	if !ok {
		return nil
	}
	p := l.decode(at)
	l.remove(at)
	return p
}

// first is the oldest entry. The list must not be empty.
func (l *packed) first() packedEntry { return l.blocks[0].entries[0] }

func (l *packed) remove(at place) {
	b := &l.blocks[at.block]
	size := b.entries[at.entry].size
	l.count--
	switch {
	case len(b.entries) == 1:
		l.blocks = slices.Delete(l.blocks, at.block, at.block+1)
	case at.entry == 0:
		b.entries, b.data = b.entries[1:], b.data[size:]
	default:
		b.entries = slices.Concat(b.entries[:at.entry], b.entries[at.entry+1:])
		b.data = slices.Concat(b.data[:at.offset], b.data[at.offset+size:])
	}
}

func (l *packed) decode(at place) (p *producer) {
	c := wire.Codec{Buf: l.blocks[at.block].data[at.offset:], Decoding: true}
	codeProducer(&c, &p)
	assert.NoError(c.Err, "a packed producer decodes")
	return p
}

// all yields copies of the producers, oldest first.
func (l *packed) all() iter.Seq[*producer] {
	return func(yield func(*producer) bool) {
		for i := range l.blocks {
			offset := 0
			for j, e := range l.blocks[i].entries {
				if !yield(l.decode(place{i, j, offset})) {
					return
				}
				offset += e.size
			}
		}
	}
}

// encode writes the producers without their number.
func (l *packed) encode(c *wire.Codec) {
	for i := range l.blocks {
		c.Share(l.blocks[i].data)
	}
}
