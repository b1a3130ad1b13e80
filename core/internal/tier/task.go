package tier

import (
	"errors"
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// Slots limits how many tasks run at a time. Tasks start in order of arrival.
type Slots struct {
	Free    int
	waiting []func() bool
}

// Acquire calls start once a slot is free. If start returns true, it keeps the slot until Release.
func (s *Slots) Acquire(start func() bool) {
	s.waiting = append(s.waiting, start)
	s.dispatch()
}

// Release frees a slot.
func (s *Slots) Release() {
	s.Free++
	s.dispatch()
}

func (s *Slots) dispatch() {
	for s.Free > 0 && len(s.waiting) > 0 {
		start := s.waiting[0]
		s.waiting[0], s.waiting = nil, s.waiting[1:]
		if s.Free--; !start() {
			s.Free++
		}
	}
}

const minBackoff = 250 * time.Millisecond

// Task is the state of background work that is retried with exponential backoff.
type Task struct {
	Running bool
	Err     error  // of the last attempt
	Salt    uint32 // see CodeHeader
	backoff time.Duration
	retryAt model.Mono
}

// Due reports whether an attempt may start.
func (t *Task) Due(s *Service) bool { return !t.Running && s.Ready() && s.Now() >= t.retryAt }

// Finish ends an attempt, and counts and logs its error.
func (t *Task) Finish(s *Service, g model.GroupID, err error) {
	t.Running, t.Err = false, err
	if err == nil {
		t.backoff = 0
		return
	}
	t.backoff = min(max(2*t.backoff, minBackoff), s.Interval)
	t.retryAt = s.Now().Add(t.backoff)
	if errors.Is(err, errNotWritten) {
		t.Err = nil
		return
	}
	if errors.Is(err, ErrLost) {
		t.Salt++
	}
	s.Stats.Failures++
	s.warn(&s.warnAt, fmt.Sprintf("group %d: tiered storage failed and will retry: %v", g, err))
}
