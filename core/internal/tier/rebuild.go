package tier

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

const (
	// maxRebuildObjects keeps a rebuilt log, which has no pages, within one raft entry. The newest objects are kept.
	maxRebuildObjects = 10_000
	// tailBytes exceeds the index of the largest object.
	tailBytes = 64 << 10
)

// Rebuild derives a log from the data objects of a partition whose manifest is lost.
type Rebuild struct {
	Found int // data objects

	s       *Service
	cluster uint64
	group   model.GroupID
	after   string       // the last key listed
	end     model.Offset // objects that end later are left out
	listed  bool
	pending []model.ObjectInfo
	retries int // of pending[0]
	objects []candidate
}

type candidate struct {
	Ref
	salt uint32
}

// NewRebuild prepares to read the objects that a cluster wrote for a partition.
func (s *Service) NewRebuild(cluster uint64, g model.GroupID) *Rebuild {
	return &Rebuild{s: s, cluster: cluster, group: g, end: math.MaxUint64}
}

// Run lists and reads the objects. After an error, another call continues where it stopped.
func (b *Rebuild) Run(done func(error)) {
	next := func(err error) {
		if err != nil {
			done(err)
			return
		}
		b.Run(done)
	}
	switch {
	case !b.listed:
		b.list(next)
	case len(b.pending) > 0:
		b.read(b.pending[0], next)
	default:
		done(nil)
	}
}

func (b *Rebuild) list(done func(error)) {
	b.s.List(DataPrefix(b.cluster, b.group), b.after, surveyListLimit, func(listed []model.ObjectInfo, err error) {
		passedEnd := false
		for _, o := range listed {
			base, end, _, ok := ParseName(o.Key)
			passedEnd = ok && model.Offset(base) >= b.end
			isData := ok && !strings.HasSuffix(o.Key, pageSuffix) && o.Size > 0
			if isData && model.Offset(end) <= b.end {
				b.pending, b.Found = append(b.pending, o), b.Found+1
			}
			b.after = o.Key
		}
		b.pending = b.pending[max(0, len(b.pending)-maxRebuildObjects):]
		b.listed = err == nil && (passedEnd || len(listed) < surveyListLimit)
		done(err)
	})
}

// read adds an object to the candidates, unless its index or first block is corrupt.
func (b *Rebuild) read(o model.ObjectInfo, done func(error)) {
	finish := func(err error) {
		if err == nil || errors.Is(err, ErrLost) {
			b.pending, b.retries, err = b.pending[1:], 0, nil
		}
		done(err)
	}
	run(b.s, 0, func(store model.ObjectStore, _ Segments) ([]byte, error) {
		tail := make([]byte, min(o.Size, tailBytes))
		n, err := store.Get(o.Key, o.Size-int64(len(tail)), tail)
		return tail[:n], err
	}, func(tail []byte, err error) {
		if err != nil && !errors.Is(err, model.ErrObjectNotFound) {
			done(err)
			return
		}
		r, x := parseTail(o, tail)
		if x == nil {
			if b.retries++; b.retries < getAttempts {
				done(nil)
				return
			}
			finish(nil)
			return
		}
		b.s.get(o.Key, x.blocks[:1], func(data []byte, err error) {
			if first, invalid := batch.ParseHeader(data); err == nil && invalid == nil {
				r.Cluster, r.FirstTime = b.cluster, first.AppendTime()
				b.objects = append(b.objects, candidate{r, x.salt})
			}
			finish(err)
		})
	})
}

// parseTail returns an object's Ref, without Cluster, FirstTime and LastAged, and its index. The
// index is nil if the tail does not match the key.
func parseTail(o model.ObjectInfo, tail []byte) (Ref, *index) {
	end := len(tail) - indexLengthBytes
	if end < 0 || int64(binary.LittleEndian.Uint32(tail[end:])) > int64(end) {
		return Ref{}, nil
	}
	base, next, hash, _ := ParseName(o.Key)
	r := Ref{Base: model.Offset(base), End: model.Offset(next), Hash: hash}
	r.IndexBytes = binary.LittleEndian.Uint32(tail[end:])
	r.Bytes = uint64(o.Size) - uint64(r.IndexBytes) - indexLengthBytes
	encoded, x := tail[end-int(r.IndexBytes):end], &index{}
	if xxhash.Sum64(encoded) != hash || wire.Decode(encoded, x) != nil || len(x.blocks) == 0 || !x.describes(&r) {
		return Ref{}, nil
	}
	r.LastTime = x.blocks[len(x.blocks)-1].lastTime
	return r, x
}

// Log returns the longest run of adjacent objects. Of several with the same first offset it takes
// the one with the latest messages, since the others were undone, or else the longest and last upload attempt.
func (b *Rebuild) Log() (longest Log) {
	best := map[model.Offset]candidate{}
	for _, c := range b.objects {
		old, ok := best[c.Base]
		order := cmp.Or(cmp.Compare(c.LastTime, old.LastTime), cmp.Compare(c.End, old.End), cmp.Compare(c.salt, old.salt))
		if !ok || order > 0 {
			best[c.Base] = c
		}
	}
	var reached Ref // the end of the previous run
	for _, first := range b.objects {
		var log Log
		for c, ok := best[first.Base]; ok && c.Base >= reached.End && c.FirstTime >= reached.LastTime; c, ok = best[c.End] {
			log.Append(c.Ref)
			reached = c.Ref
		}
		if !log.Empty() && (longest.Empty() || log.End()-log.Start >= longest.End()-longest.Start) {
			longest = log
		}
	}
	// Objects do not record ages, and append times include clock steps, so all count as new.
	for i := range longest.Refs {
		longest.Refs[i].LastAged = longest.Refs[len(longest.Refs)-1].LastTime
	}
	return longest
}
