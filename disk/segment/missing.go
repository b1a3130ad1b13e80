package segment

import (
	"fmt"

	"github.com/tapedeck/tapedeck/core/model"
)

// AppendMissing moves End to a later offset, and leaves the offsets before it as a gap. That writes nothing: the gap is
// the same as a missing file, so Recover finds it again and Restore can fill it. After an error it may be repeated.
func (s *Store) AppendMissing(to model.Offset) error {
	if s.broken != nil {
		return s.broken
	}
	if to <= s.end {
		return fmt.Errorf("skip to offset %d in %s; its end is %d", to, s.dir, s.end)
	}
	defer s.free()
	s.mu.Lock()
	s.held = true
	s.mu.Unlock()
	// Batches that went straight to their files are not known to be committed, so they cannot fill the gap.
	if err := s.giveUp(); err != nil {
		return err
	}
	if p := s.active(); p != nil && p.bytes > 0 {
		if err := s.complete(p); err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if empty := s.active(); empty != nil { // left by an append that failed
		s.discard(empty)
		s.parts = s.parts[:len(s.parts)-1]
	}
	s.parts = append(s.parts, missingPart(s.end, to, origin{}))
	s.end = to
	return nil
}
