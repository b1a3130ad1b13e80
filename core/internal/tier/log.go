package tier

import (
	"errors"
	"fmt"
	"slices"
	"sort"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// maxLevel bounds the nesting of pages, so that a cold read takes at most four requests:
// two pages, an index and a block.
const maxLevel = 2

// Ref describes an object that covers the offsets [Base, End).
type Ref struct {
	Cluster             uint64 // that wrote it; differs from this cluster after a restore
	Level               uint8  // 0: batches; otherwise a page of Refs of the level below
	Base, End           model.Offset
	FirstTime, LastTime model.Wall // append times
	LastAged            model.Wall // the age clock at or after its last batch
	Bytes               uint64     // of the batches that it covers
	IndexBytes          uint32     // of its index, or of the whole page
	Hash                uint64     // of the same bytes
}

// CodeRef encodes or decodes a Ref.
func CodeRef(c *wire.Codec, r *Ref) {
	wire.Uint(c, &r.Cluster)
	wire.Uint(c, &r.Level)
	wire.Uint(c, &r.Base)
	wire.Uint(c, &r.End)
	wire.Int(c, &r.FirstTime)
	wire.Int(c, &r.LastTime)
	wire.Int(c, &r.LastAged)
	wire.Uint(c, &r.Bytes)
	wire.Uint(c, &r.IndexBytes)
	wire.Uint(c, &r.Hash)
}

// Key returns the object's key.
func (r *Ref) Key(g model.GroupID) string {
	key := DataPrefix(r.Cluster, g) + Name(uint64(r.Base), uint64(r.End), r.Hash)
	if r.Level > 0 {
		key += pageSuffix
	}
	return key
}

// Log lists the objects that cover a partition's offsets [Start, End()). The zero value is empty.
type Log struct {
	Refs      []Ref
	Start     model.Offset // inside Refs[0] if that is a partly trimmed page
	StartTime model.Wall   // append time at Start
	Skipped   uint64       // bytes of Refs[0] below Start
}

// Code implements wire.Coder.
func (l *Log) Code(c *wire.Codec) {
	wire.Slice(c, &l.Refs, CodeRef)
	wire.Uint(c, &l.Start)
	wire.Int(c, &l.StartTime)
	wire.Uint(c, &l.Skipped)
	if !c.Decoding || l.Empty() {
		return
	}
	if first := &l.Refs[0]; l.Start < first.Base || l.Start >= first.End || l.Skipped >= first.Bytes {
		c.Fail(errors.New("the log start is outside the first object"))
	}
	for i, r := range l.Refs {
		if r.Base >= r.End || i > 0 && l.Refs[i-1].End != r.Base {
			c.Fail(fmt.Errorf("object [%d, %d) does not continue the log", r.Base, r.End))
		}
	}
}

// Empty reports whether the log has no objects.
func (l *Log) Empty() bool { return len(l.Refs) == 0 }

// End returns the offset after the last object. The log must not be empty.
func (l *Log) End() model.Offset { return l.Refs[len(l.Refs)-1].End }

// Bytes returns the size of the batches in the log.
func (l *Log) Bytes() (n uint64) {
	for i := range l.Refs {
		n += l.Refs[i].Bytes
	}
	return n - l.Skipped
}

// Append adds an object that continues the log.
func (l *Log) Append(r Ref) {
	if l.Empty() {
		l.Start, l.StartTime = r.Base, r.FirstTime
	}
	l.Refs = append(l.Refs, r)
}

// Cut describes the removal of the offsets [From, To) from the start of a log.
type Cut struct {
	From, To model.Offset
	Bytes    uint64
	LastAged model.Wall // of the last removed object
	NextTime model.Wall // append time at To
}

// Code implements wire.Coder.
func (t *Cut) Code(c *wire.Codec) {
	wire.Uint(c, &t.From)
	wire.Uint(c, &t.To)
	wire.Uint(c, &t.Bytes)
	wire.Int(c, &t.LastAged)
	wire.Int(c, &t.NextTime)
}

// Trim applies a cut that ends between two data objects or beyond the log.
func (l *Log) Trim(t Cut) {
	l.Start, l.StartTime = t.To, t.NextTime
	l.Skipped += t.Bytes
	for !l.Empty() && l.Refs[0].End <= t.To {
		l.Skipped -= l.Refs[0].Bytes
		l.Refs = l.Refs[1:]
	}
	if l.Empty() {
		*l = Log{}
	}
}

// FullPage returns a copy of the first n adjacent Refs of one level, or nil.
func (l *Log) FullPage(n int) []Ref {
	for i := 0; i+n <= len(l.Refs); i++ {
		// Levels never rise along the log.
		if level := l.Refs[i].Level; level < maxLevel && l.Refs[i+n-1].Level == level {
			return slices.Clone(l.Refs[i : i+n])
		}
	}
	return nil
}

// Replace puts a page in the place of the Refs that it lists, if all of them are still in the log.
func (l *Log) Replace(page Ref) {
	first := slices.IndexFunc(l.Refs, func(r Ref) bool { return r.Level+1 == page.Level })
	last := slices.IndexFunc(l.Refs, func(r Ref) bool { return r.Level+1 == page.Level && r.End == page.End })
	if last >= 0 && l.Refs[first].Base == page.Base {
		l.Refs = slices.Replace(l.Refs, first, last+1, page)
	}
}

// TimeOf returns a lower bound of the append time at an offset of the log, and whether it is exact.
func (l *Log) TimeOf(o model.Offset) (at model.Wall, exact bool) {
	r := &l.Refs[search(l.Refs, AtOffset(o))]
	return max(r.FirstTime, l.StartTime), o == l.Start || o == r.Base
}

// search returns the index of the Ref that holds a position, or len(refs).
func search(refs []Ref, p Position) int {
	return sort.Search(len(refs), func(i int) bool { return p.within(refs[i].End, refs[i].LastTime) })
}

// Backup is the content of a partition's manifest.
type Backup struct {
	Log Log
	End model.Offset // also known if retention has emptied the log
	// Outbox is the encoded state of the partition's transfers. It is stored only if there were
	// any, which needs cluster version 3, so a Backup must be the end of its encoding.
	Outbox []byte
	// DeletedBelow hides the start of Log. It follows Outbox in the same way, if it is not 0.
	DeletedBelow model.Offset
	// Compacted follows DeletedBelow in the same way.
	Compacted Compacted
	// Times is an encoded timeindex.Index. It follows Compacted in the same way, and needs cluster version 4.
	Times []byte
}

// Compacted describes the compacted messages that precede a backup's Log.
type Compacted struct {
	Index []byte // an encoded compaction.Index; empty: there never were any
	// Their first offset and last append time, and their positions in the chunk topic, if there are any.
	Start                      model.Offset
	LastTime                   model.Wall
	FirstPosition, EndPosition model.Offset
}

// Code implements wire.Coder.
func (b *Backup) Code(c *wire.Codec) {
	b.Log.Code(c)
	if wire.Uint(c, &b.End); c.Decoding && !b.Log.Empty() && b.Log.End() != b.End {
		c.Fail(fmt.Errorf("the objects end at offset %d instead of %d", b.Log.End(), b.End))
	}
	// A field is stored if it or a later one is set.
	hasTimes := len(b.Times) > 0
	hasCompacted := hasTimes || len(b.Compacted.Index) > 0
	hasDeleted := hasCompacted || b.DeletedBelow > 0
	hasOutbox := hasDeleted || len(b.Outbox) > 0
	follows := func(stored bool) bool { return stored || (c.Decoding && len(c.Buf) > 0) }
	if follows(hasOutbox) {
		c.Bytes(&b.Outbox)
	}
	if follows(hasDeleted) {
		wire.Uint(c, &b.DeletedBelow)
	}
	if !follows(hasCompacted) {
		return
	}
	v := &b.Compacted
	c.Bytes(&v.Index)
	if len(v.Index) > 0 {
		wire.Uint(c, &v.Start)
		wire.Int(c, &v.LastTime)
		wire.Uint(c, &v.FirstPosition)
		wire.Uint(c, &v.EndPosition)
	}
	if follows(hasTimes) {
		c.Bytes(&b.Times)
	}
	if len(v.Index) == 0 && len(b.Times) == 0 {
		c.Fail(errors.New("the compacted messages have no index"))
	}
}
