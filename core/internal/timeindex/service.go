package timeindex

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
)

// maxReads bounds the memory of a node's lookups, however many partitions they cover.
const maxReads = 16

// Service runs the lookups of one node. The caller calls Tick at Next, and Forget after a request
// with lookups has ended.
type Service struct {
	Unpack batch.Unpack

	reading  []*lookup  // with a read or its job in progress
	waiting  []*lookup  // for their turn, next first
	expireAt model.Mono // no deadline in waiting is earlier
	starting bool       // startReads is running
}

// Start begins a lookup. Its Done runs once, unless the request ends first.
func (s *Service) Start(q Query) { (&lookup{Query: q, service: s}).start() }

func (s *Service) enqueue(l *lookup) {
	s.expireAt = min(s.Next(), l.Deadline)
	s.waiting = append(s.waiting, l)
	s.startReads()
}

func (s *Service) release(l *lookup) {
	s.reading = slices.DeleteFunc(s.reading, func(other *lookup) bool { return other == l })
	s.startReads()
}

func (s *Service) startReads() {
	if s.starting { // a read has failed at once, and the loop below goes on
		return
	}
	s.starting = true
	for len(s.waiting) > 0 && len(s.reading) < maxReads {
		l := s.waiting[0]
		s.waiting[0] = nil
		s.waiting = s.waiting[1:]
		s.reading = append(s.reading, l)
		l.read()
	}
	s.starting = false
}

// Forget drops the lookups of the requests that have ended.
func (s *Service) Forget() {
	ended := func(l *lookup) bool { return l.Host.Ended() }
	s.waiting = slices.DeleteFunc(s.waiting, ended)
	s.reading = slices.DeleteFunc(s.reading, ended)
	s.startReads()
}

// Next returns when Tick may have something to do.
func (s *Service) Next() model.Mono {
	if len(s.waiting) == 0 {
		return model.Never
	}
	return s.expireAt
}

// Tick fails the lookups that have waited until their deadline.
func (s *Service) Tick(now model.Mono) {
	if now < s.Next() {
		return
	}
	var expired []*lookup
	s.expireAt = model.Never
	s.waiting = slices.DeleteFunc(s.waiting, func(l *lookup) bool {
		if l.Deadline <= now {
			expired = append(expired, l)
			return true
		}
		s.expireAt = min(s.expireAt, l.Deadline)
		return false
	})
	for _, l := range expired {
		if !l.Host.Ended() { // an earlier failure may have ended the request
			l.timeOut()
		}
	}
}
