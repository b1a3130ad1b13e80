package meta

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// producer is a name that was opened, or a run of IDs without names.
type producer struct {
	name  string      // empty: of so many names as epoch says only the ids are known
	epoch model.Epoch // the last one given
	id    model.ProducerID
	// used is the next new ID at the time when the name was last opened or renewed. Before cluster version 7 it
	// stays at id.
	used model.ProducerID
}

// chunkEntries bounds the work for one change of a producerList.
const chunkEntries = 1024

// producerList holds the entries by ID; a run has the last of its IDs. It is divided into chunks, so that a snapshot
// encodes only those that have changed. Where a chunk ends is not replicated, and has no effect on any result.
type producerList struct {
	chunks  []*chunk // none is empty
	entries int
	names   [nameKinds]int
	withIDs bool // the layout of the chunks' bytes
}

type chunk struct {
	entries []producer
	filter  nameFilter

	// These are derived from entries when needed.
	encoded   []byte // a checkpoint may be reading it, so it is replaced and never changed
	hasOldest bool
	oldest    [nameKinds]int // the least recently used entry of each kind, or -1
}

func (c *chunk) changed() { c.encoded, c.hasOldest = nil, false }

func (c *chunk) fillFilter() {
	c.filter = nameFilter{}
	for i := range c.entries {
		c.filter.add(c.entries[i].name)
	}
}

func (c *chunk) lastID() model.ProducerID { return c.entries[len(c.entries)-1].id }

// lastID is the highest ID that was issued or skipped.
func (l *producerList) lastID() model.ProducerID {
	if len(l.chunks) == 0 {
		return 0
	}
	return l.chunks[len(l.chunks)-1].lastID()
}

func (l *producerList) nameCount() int { return l.names[randomName] + l.names[chosenName] }

// push adds an entry whose ID is above lastID.
func (l *producerList) push(p producer) {
	switch n := len(l.chunks); {
	case n == 0:
		l.chunks = append(l.chunks, &chunk{})
	case len(l.chunks[n-1].entries) >= chunkEntries:
		l.chunks = append(l.chunks, &chunk{entries: make([]producer, 0, chunkEntries)})
	}
	c := l.chunks[len(l.chunks)-1]
	c.entries = append(c.entries, p)
	c.changed()
	c.filter.add(p.name)
	if c.filter.added > 2*chunkEntries {
		c.fillFilter()
	}
	l.entries++
	if p.name != "" {
		l.names[kindOfName(p.name)]++
	}
}

// find returns the entry of a name.
func (l *producerList) find(name string) (producer, bool) {
	bits := bitsOf(name)
	for _, c := range l.chunks {
		if !c.filter.mayHave(bits) {
			continue
		}
		for i := range c.entries {
			if c.entries[i].name == name {
				return c.entries[i], true
			}
		}
	}
	return producer{}, false
}

// skip adds a run of IDs without names.
func (l *producerList) skip(ids model.ProducerID) {
	l.push(producer{epoch: model.Epoch(ids), id: l.lastID() + ids})
}

// locate returns the chunk and the place in it of an ID that has a name.
func (l *producerList) locate(id model.ProducerID) (chunkAt, entryAt int, ok bool) {
	chunkAt, _ = slices.BinarySearchFunc(l.chunks, id,
		func(c *chunk, id model.ProducerID) int { return cmp.Compare(c.lastID(), id) })
	if chunkAt == len(l.chunks) {
		return 0, 0, false
	}
	entries := l.chunks[chunkAt].entries
	entryAt, ok = slices.BinarySearchFunc(entries, id,
		func(p producer, id model.ProducerID) int { return cmp.Compare(p.id, id) })
	return chunkAt, entryAt, ok && entries[entryAt].name != ""
}

// named returns the entry of an ID that has a name.
func (l *producerList) named(id model.ProducerID) (producer, bool) {
	if i, j, ok := l.locate(id); ok {
		return l.chunks[i].entries[j], true
	}
	return producer{}, false
}

// update replaces the entry that has p's name and ID.
func (l *producerList) update(p producer) {
	i, j, _ := l.locate(p.id)
	l.chunks[i].entries[j] = p
	l.chunks[i].changed()
}

// remove deletes the entry of a name. Only the layout with IDs can encode the result.
func (l *producerList) remove(p producer) {
	i, j, _ := l.locate(p.id)
	c := l.chunks[i]
	c.entries = slices.Delete(c.entries, j, j+1)
	c.changed()
	l.entries--
	l.names[kindOfName(p.name)]--
	if len(c.entries) == 0 {
		l.chunks = slices.Delete(l.chunks, i, i+1)
		return
	}
	// A few remaining names would otherwise keep the memory of whole chunks.
	l.mergeWithNext(i)
	l.mergeWithNext(i - 1)
}

func (l *producerList) mergeWithNext(i int) {
	if i < 0 || i+1 >= len(l.chunks) || len(l.chunks[i].entries)+len(l.chunks[i+1].entries) > chunkEntries {
		return
	}
	l.chunks[i] = &chunk{entries: slices.Concat(l.chunks[i].entries, l.chunks[i+1].entries)}
	l.chunks[i].fillFilter()
	l.chunks = slices.Delete(l.chunks, i+1, i+2)
}

// leastRecent returns the least recently used name of a kind that has names. Among equals it is the lowest ID.
func (l *producerList) leastRecent(kind nameKind) producer {
	var least *producer
	for _, c := range l.chunks {
		at := c.leastRecent(kind)
		if at >= 0 && (least == nil || c.entries[at].used < least.used) {
			least = &c.entries[at]
		}
	}
	return *least
}

func (c *chunk) leastRecent(kind nameKind) int {
	if c.hasOldest {
		return c.oldest[kind]
	}
	c.hasOldest, c.oldest = true, [nameKinds]int{-1, -1}
	for i := range c.entries {
		p := &c.entries[i]
		if p.name == "" {
			continue
		}
		oldest := &c.oldest[kindOfName(p.name)]
		if *oldest < 0 || p.used < c.entries[*oldest].used {
			*oldest = i
		}
	}
	return c.oldest[kind]
}

// all yields the entries by ID.
func (l *producerList) all() iter.Seq[producer] {
	return func(yield func(producer) bool) {
		for _, c := range l.chunks {
			for _, p := range c.entries {
				if !yield(p) {
					return
				}
			}
		}
	}
}

// code encodes or decodes the list. Before cluster version 7 the IDs follow from the order, and withIDs is false.
func (l *producerList) code(c *wire.Codec, withIDs bool) {
	count := uint64(l.entries)
	wire.Uint(c, &count)
	if c.Decoding {
		l.decode(c, count, withIDs)
		return
	}
	for _, chunk := range l.chunks {
		if chunk.encoded == nil || l.withIDs != withIDs {
			chunk.encode(withIDs)
		}
		c.Share(chunk.encoded)
	}
	l.withIDs = withIDs
}

func (c *chunk) encode(withIDs bool) {
	var out wire.Codec
	for i := range c.entries {
		wire.String(&out, &c.entries[i].name)
		codeNumbers(&out, &c.entries[i], withIDs)
	}
	c.encoded = slices.Clone(out.Buf) // without the room to grow
}

// decode keeps the bytes of each chunk for the next checkpoint.
func (l *producerList) decode(c *wire.Codec, count uint64, withIDs bool) {
	*l = producerList{withIDs: withIDs}
	text := string(c.Buf) // one allocation for all names; the list ends the snapshot
	chunkStart := c.Buf
	for n := uint64(1); n <= count; n++ {
		var name []byte
		c.Bytes(&name)
		nameEnd := len(text) - len(c.Buf)
		p := producer{name: text[nameEnd-len(name) : nameEnd]}
		codeNumbers(c, &p, withIDs)
		if c.Err != nil {
			return
		}
		switch {
		case withIDs:
		case p.name == "":
			p.id = l.lastID() + model.ProducerID(p.epoch)
		default:
			p.id = l.lastID() + 1
			p.used = p.id
		}
		if p.id <= l.lastID() {
			c.Fail(fmt.Errorf("producer %q has id %d after %d", p.name, p.id, l.lastID()))
			return
		}
		l.push(p)
		if n%chunkEntries == 0 || n == count {
			l.chunks[len(l.chunks)-1].encoded = slices.Clone(chunkStart[:len(chunkStart)-len(c.Buf)])
			chunkStart = c.Buf
		}
	}
}

// codeNumbers codes what follows an entry's name.
func codeNumbers(c *wire.Codec, p *producer, withIDs bool) {
	wire.Uint(c, &p.epoch)
	if !withIDs {
		return
	}
	wire.Uint(c, &p.id)
	if p.name != "" {
		later := p.used - p.id // mostly 0
		wire.Uint(c, &later)
		p.used = p.id + later
	}
}
