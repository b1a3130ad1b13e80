package tier

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/core/assert"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

const localReadBytes = 1 << 20

// errNotWritten means that applied batches are still queued for the disk.
var errNotWritten = errors.New("the batch is not in a segment file yet")

// LocalError is a failure to read the batches of an upload from disk.
type LocalError struct {
	Offset model.Offset
	Err    error
}

func (e *LocalError) Error() string {
	return fmt.Sprintf("read offset %d from disk: %v", e.Offset, e.Err)
}
func (e *LocalError) Unwrap() error { return e.Err }

// Upload asks for an object with the offsets [Base, End), or as many of them as fit in one.
type Upload struct {
	Group     model.GroupID
	Base, End model.Offset
	LastAged  model.Wall
	Salt      uint32
	Canceled  func() bool // if it reports true before the upload starts, done is never called
}

// Upload writes and verifies a data object.
func (s *Service) Upload(u Upload, done func(Ref, error)) {
	cluster, blockBytes, objectBytes := s.Cluster, int64(s.BlockBytes), s.ObjectBytes
	plan := func(_ model.ObjectStore, local Segments) (*layout, error) {
		l := &layout{ref: Ref{Cluster: cluster, Base: u.Base, End: u.Base, LastAged: u.LastAged}, index: index{salt: u.Salt}}
		return l, l.scan(local, u.End, blockBytes, objectBytes)
	}
	s.upload(u.Group, u.Canceled, plan, done)
}

// upload waits for a slot, and then writes and verifies the object that plan describes.
func (s *Service) upload(g model.GroupID, canceled func() bool, plan func(model.ObjectStore, Segments) (*layout, error),
	done func(Ref, error)) {
	write := func(l *layout, err error) {
		finish := func(err error) {
			s.uploads.Release()
			if err != nil {
				done(Ref{}, err)
				return
			}
			s.Stats.UploadedBytes += l.ref.Bytes
			done(l.ref, nil)
		}
		if err != nil {
			finish(err)
			return
		}
		s.put(g, l.ref.Key(g), append(l.blocks, l.ref.indexBlock()), l.size(),
			func(local Segments) io.ReadSeeker {
				return io.NewSectionReader(&body{layout: l, local: local}, 0, l.size())
			},
			finish)
	}
	s.uploads.Acquire(func() bool {
		if canceled() {
			return false
		}
		run(s, g, plan, write)
		return true
	})
}

// UploadPage writes and verifies a page that lists refs.
func (s *Service) UploadPage(g model.GroupID, refs []Ref, salt uint32, done func(Ref, error)) {
	data := wire.Encode(&index{salt: salt, refs: refs})
	page := pageRef(s.Cluster, refs, data)
	s.uploads.Acquire(func() bool {
		s.Put(page.Key(g), data, func(err error) {
			s.uploads.Release()
			done(page, err)
		})
		return true
	})
}

// pageRef describes the page that lists refs, given its encoding.
func pageRef(cluster uint64, refs []Ref, data []byte) Ref {
	first, last := refs[0], refs[len(refs)-1]
	return Ref{Cluster: cluster, Level: first.Level + 1, Base: first.Base, End: last.End,
		FirstTime: first.FirstTime, LastTime: last.LastTime, LastAged: last.LastAged,
		Bytes: (&Log{Refs: refs}).Bytes(), IndexBytes: uint32(len(data)), Hash: xxhash.Sum64(data)}
}

// layout describes a data object before it is written. It depends only on the batches, not on
// the files that hold them, so every replica derives the same object.
type layout struct {
	index
	ref     Ref
	trailer []byte // what follows the batches
}

func (l *layout) size() int64 { return int64(l.ref.Bytes) + int64(len(l.trailer)) }

// scan reads the batches up to end and builds the index.
func (l *layout) scan(local Segments, end model.Offset, blockBytes, objectBytes int64) (err error) {
	var pending []batch.View
	var size int64
	hash := xxhash.New()
	for ; l.ref.End < end; pending = pending[1:] {
		if len(pending) == 0 {
			if _, pending, err = readLocal(local, l.ref.End); err != nil {
				return err
			}
		}
		v := pending[0]
		next := size + int64(len(v))
		if size == 0 {
			l.ref.FirstTime = v.AppendTime()
		} else if next > objectBytes {
			break
		}
		if size == 0 || next-l.blocks[len(l.blocks)-1].from > blockBytes {
			l.blocks = append(l.blocks, block{from: size})
			hash.Reset()
		}
		_, err := hash.Write(v)
		assert.NoError(err, "a hash takes all bytes")
		b := &l.blocks[len(l.blocks)-1]
		b.end, b.lastTime, b.to, b.hash = v.Next(), v.AppendTime(), next, hash.Sum64()
		l.ref.End, l.ref.LastTime, size = v.Next(), v.AppendTime(), next
	}
	l.ref.Bytes = uint64(size)
	l.seal()
	return nil
}

// seal encodes the index, whose hash completes the object's key.
func (l *layout) seal() {
	encoded := wire.Encode(&l.index)
	l.ref.IndexBytes, l.ref.Hash = uint32(len(encoded)), xxhash.Sum64(encoded)
	l.trailer = binary.LittleEndian.AppendUint32(encoded, l.ref.IndexBytes)
}

// readLocal returns at least one batch, the first of which starts at the offset.
func readLocal(local Segments, at model.Offset) (data []byte, views []batch.View, err error) {
	if data, err = local(at, localReadBytes); err == nil {
		views, err = batch.Split(data)
	}
	if err == nil && (len(views) == 0 || views[0].Base() != at) {
		err = errNotWritten
	}
	if err != nil {
		return nil, nil, &LocalError{at, err}
	}
	return data, views, nil
}

// body streams an object from the segment files. It is meant for sequential reads by one goroutine.
type body struct {
	*layout
	local    Segments
	buffer   []byte       // the bytes at position
	position int64        // in the object
	next     model.Offset // after buffer
}

// ReadAt implements io.ReaderAt for ranges within the object.
func (b *body) ReadAt(p []byte, at int64) (n int, err error) {
	batches := int64(b.ref.Bytes)
	if b.buffer == nil || at < b.position {
		b.buffer, b.position, b.next = nil, 0, b.ref.Base
	}
	for n < len(p) && at < batches {
		if end := b.position + int64(len(b.buffer)); at >= end {
			data, views, err := readLocal(b.local, b.next)
			if err != nil {
				return n, err
			}
			b.buffer, b.position, b.next = data[:min(int64(len(data)), batches-end)], end, views[len(views)-1].Next()
			continue
		}
		copied := copy(p[n:], b.buffer[at-b.position:])
		n, at = n+copied, at+int64(copied)
	}
	if n < len(p) {
		n += copy(p[n:], b.trailer[at-batches:])
	}
	return n, nil
}
