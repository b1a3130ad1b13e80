package tier

import (
	"errors"
	"fmt"
	"math"
	"math/bits"
	"slices"

	"github.com/tapedeck/tapedeck/core/model"
)

// maxSalt bounds the search for an object's salt, which is the number of its uploads that were found corrupt.
const maxSalt = 255

// maxEvictedChecks bounds one call of CheckEvicted to about 50 requests.
const maxEvictedChecks = 10_000

// Repair asks for a check of the objects whose messages are also on disk.
type Repair struct {
	Group    model.GroupID
	Refs     []Ref
	From, To model.Offset // of the objects; From is where one starts
	// ReadAll verifies the index of each object. Otherwise a listing stands in for all but the first.
	ReadAll bool
	// Lost is called before objects are uploaded again.
	Lost func(error)
}

// Repair uploads lost objects again. Their keys stay the same, so no replicated state changes.
// The error wraps ErrLost if an object remains lost.
func (s *Service) Repair(q Repair, done func(error)) {
	v := s.NewSurvey(q.Group, Log{Refs: q.Refs, Start: q.From})
	v.end = q.To
	v.reads = 1
	if q.ReadAll {
		v.reads = math.MaxInt
	}
	v.Run(func(err error) {
		if err != nil || v.Lost == 0 {
			done(err)
			return
		}
		q.Lost(fmt.Errorf("object %s %w, and is being uploaded again", v.FirstKey, ErrLost))
		s.uploadAgain(q.Group, v.confirmed, nil, func(err error) {
			switch {
			case err != nil:
				done(err)
			case slices.ContainsFunc(v.confirmed, isPage): // the objects that it lists were not checked
				s.Repair(q, done)
			case v.Lost > len(v.confirmed):
				q.From = v.confirmed[len(v.confirmed)-1].End
				s.Repair(q, done)
			default:
				done(nil)
			}
		})
	})
}

func isPage(r Ref) bool { return r.Level > 0 }

// CheckEvicted looks for lost objects among those of the offsets [from, to), whose messages are not on disk, and
// uploads lost pages again. It stops after maxEvictedChecks objects, and passes the offset at which to continue
// to done. If an object remains lost, that offset is in it and the error wraps ErrLost.
func (s *Service) CheckEvicted(g model.GroupID, refs []Ref, from, to model.Offset, done func(model.Offset, error)) {
	v := s.NewSurvey(g, Log{Refs: refs, Start: from})
	v.end = to
	v.budget = maxEvictedChecks
	v.Run(func(err error) {
		switch {
		case err != nil:
			done(from, err)
		case v.Lost == 0 && len(v.pending) == 0:
			done(to, nil)
		case v.Lost == 0:
			done(v.pending[0].Base, nil)
		default:
			s.repairEvicted(v, refs, done)
		}
	})
}

// repairEvicted uploads the pages again that a survey has found lost, and then checks their objects.
func (s *Service) repairEvicted(v *Survey, refs []Ref, done func(model.Offset, error)) {
	pages := slices.DeleteFunc(slices.Clone(v.confirmed), func(r Ref) bool { return !isPage(r) })
	if len(pages) == 0 {
		first := v.confirmed[0]
		done(v.From, fmt.Errorf("offsets %d to %d: object %s %w", first.Base, first.End-1, v.FirstKey, ErrLost))
		return
	}
	s.uploadAgain(v.group, pages, nil, func(err error) {
		if err != nil {
			done(v.From, err)
			return
		}
		s.CheckEvicted(v.group, refs, v.From, v.end, done)
	})
}

// uploadAgain tries each of the objects, and passes the first failure to done.
func (s *Service) uploadAgain(g model.GroupID, refs []Ref, failure error, done func(error)) {
	if len(refs) == 0 {
		done(failure)
		return
	}
	key := refs[0].Key(g)
	s.recreate(g, refs[0], func(err error) {
		switch {
		case err == nil:
			s.Note(fmt.Sprintf("object %s was lost and has been uploaded again; find out what deleted it", key))
		case failure != nil:
		case errors.Is(err, ErrLost):
			// Deleting it here would be unsafe: a delayed deletion could remove the new object after its eviction.
			failure = fmt.Errorf("%w; delete the object to have it uploaded again", err)
		default:
			failure = fmt.Errorf("object %s %w, and cannot be uploaded again: %s", key, ErrLost, err.Error())
		}
		s.uploadAgain(g, refs[1:], failure, done)
	})
}

// recreate writes the object that a Ref describes: a data object from the segments, or a page.
func (s *Service) recreate(g model.GroupID, r Ref, done func(error)) {
	if r.Level > 0 {
		s.recreatePage(g, r, done)
		return
	}
	blockBytes := int64(s.BlockBytes)
	plan := func(_ model.ObjectStore, local Segments) (*layout, error) {
		return findLayout(local, r, blockBytes)
	}
	s.upload(g, func() bool { return false }, plan, func(_ Ref, err error) { done(err) })
}

// findLayout returns the layout that has a Ref's hash. A Ref does not record the block size, and the node that
// wrote the object may have had another one. So the powers of two are tried after this node's own.
func findLayout(local Segments, r Ref, ownBlockBytes int64) (*layout, error) {
	blockSizes := []int64{ownBlockBytes}
	for size := int64(1) << bits.Len64(r.Bytes); size > 0; size /= 2 {
		blockSizes = append(blockSizes, size)
	}
	for i, blockBytes := range blockSizes {
		l := &layout{ref: Ref{Cluster: r.Cluster, Base: r.Base, End: r.Base}}
		if err := l.scan(local, r.End, blockBytes, int64(r.Bytes)); err != nil {
			return nil, err
		}
		if i > 0 && l.ref.IndexBytes > 2*r.IndexBytes {
			break // too many blocks already
		}
		for l.ref.Hash != r.Hash && l.salt < maxSalt {
			l.salt++
			l.seal()
		}
		if l.ref.Hash == r.Hash {
			return l, nil
		}
	}
	return nil, errors.New("the messages on disk give another object")
}
