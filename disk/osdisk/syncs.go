package osdisk

import (
	"os"
	"sync"
)

// fewSyncs go to the disk each by itself at a time.
const fewSyncs = 16

// maxFsyncs limits concurrent fsync calls, each of which occupies a thread.
const maxFsyncs = 64

// syncs lets syncs that are asked for together be carried out together: with a
// thousand partitions a checkpoint asks for a thousand, of which each would have
// the file system write its journal. Beyond fewSyncs, one sync of the whole file
// system (syncfs) writes back all that came before it.
//
// Every file still gets its own fsync, which then has little left to do, and only that
// result counts. syncfs drops some errors before Linux 5.17, can do nothing on FUSE,
// and reports errors of other programs' files.
type syncs struct {
	dir *os.File // any file of the file system
	// device is where dir is. A folder in the data folder may lead to another disk,
	// which no sync of this one's file system reaches.
	device uint64
	fsyncs chan struct{} // one element per fsync in progress

	mu   sync.Mutex
	few  int        // under way by themselves
	next *syncRound // takes more
	turn sync.Mutex // held by the round under way
}

// syncRound is a sync that several wait for.
type syncRound struct {
	done chan struct{}
}

func newSyncs(dir *os.File) *syncs {
	return &syncs{dir: dir, device: deviceOf(dir), fsyncs: make(chan struct{}, maxFsyncs)}
}

// sync makes a file durable, or a folder's entries.
func (s *syncs) sync(f *os.File) error {
	alone := !canSyncAll || deviceOf(f) != s.device
	s.mu.Lock()
	if s.few < fewSyncs || alone {
		s.few++
		s.mu.Unlock()
		err := s.fsync(f)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.few--
		return err
	}
	r := s.next
	leads := r == nil
	if leads {
		r = &syncRound{done: make(chan struct{})}
		s.next = r
	}
	s.mu.Unlock()
	if leads {
		s.lead(r)
	}
	<-r.done
	return s.fsync(f)
}

func (s *syncs) fsync(f *os.File) error {
	s.fsyncs <- struct{}{}
	defer func() { <-s.fsyncs }()
	return f.Sync()
}

// lead carries a round out once the one before it is done. Who joined by then has
// written before; who comes later waits for the next.
func (s *syncs) lead(r *syncRound) {
	s.turn.Lock()
	defer s.turn.Unlock()
	s.mu.Lock()
	s.next = nil
	s.mu.Unlock()
	syncAll(s.dir)
	close(r.done)
}
