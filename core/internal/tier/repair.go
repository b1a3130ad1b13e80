package tier

import (
	"errors"
	"fmt"
	"math"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk/objectstore"
)

// maxSalt bounds the search for an object's salt, which is the number of its uploads that were found corrupt.
const maxSalt = 255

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
			if err != nil || v.Lost == len(v.confirmed) {
				done(err)
				return
			}
			q.From = v.confirmed[len(v.confirmed)-1].End
			s.Repair(q, done)
		})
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

// recreate writes the data object that a Ref describes from the segments.
func (s *Service) recreate(g model.GroupID, r Ref, done func(error)) {
	if r.Level > 0 {
		done(errors.New("a page is not on disk"))
		return
	}
	blockBytes := int64(s.BlockBytes)
	plan := func(_ objectstore.Store, local Segments) (*layout, error) {
		l := &layout{ref: Ref{Cluster: r.Cluster, Base: r.Base, End: r.Base}}
		if err := l.scan(local, r.End, blockBytes, int64(r.Bytes)); err != nil {
			return nil, err
		}
		for l.ref.Hash != r.Hash {
			if l.salt == maxSalt {
				return nil, errors.New("the messages on disk give another object")
			}
			l.salt++
			l.seal()
		}
		return l, nil
	}
	s.upload(g, func() bool { return false }, plan, func(_ Ref, err error) { done(err) })
}
