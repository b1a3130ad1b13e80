package testrun

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"runtime"
	"sync"
)

// Standalone implements T outside go test. It is safe for concurrent use.
type Standalone struct {
	Title string
	Log   io.Writer // must be safe for concurrent use

	mu           sync.Mutex
	cleanups     []func()
	firstFailure string
}

// Run calls test and then the cleanups, in reverse order. FailNow ends only the function that calls it.
func (s *Standalone) Run(test func()) {
	for next := test; next != nil; next = s.popCleanup() {
		done := make(chan struct{})
		go func() {
			defer close(done)
			next()
		}()
		<-done
	}
}

func (s *Standalone) popCleanup() func() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.cleanups) == 0 {
		return nil
	}
	last := len(s.cleanups) - 1
	cleanup := s.cleanups[last]
	s.cleanups = s.cleanups[:last]
	return cleanup
}

// FirstFailure returns the text of the first error, or "" if the run has not failed.
func (s *Standalone) FirstFailure() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.firstFailure
}

func (s *Standalone) fail(why string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.firstFailure = cmp.Or(s.firstFailure, why, "the run failed")
}

// Name implements T.
func (s *Standalone) Name() string { return s.Title }

// Helper implements T. The log has no source positions, so it does nothing.
func (*Standalone) Helper() {}

// Cleanup implements T.
func (s *Standalone) Cleanup(cleanup func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cleanups = append(s.cleanups, cleanup)
}

// TempDir implements T.
func (s *Standalone) TempDir() string {
	dir, err := os.MkdirTemp("", "tapedeck-")
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

// Output implements T.
func (s *Standalone) Output() io.Writer { return s.Log }

// Errorf implements T.
func (s *Standalone) Errorf(format string, args ...any) {
	why := fmt.Sprintf(format, args...)
	s.fail(why)
	Printf(s, "%s", why)
}

// Fatal implements T.
func (s *Standalone) Fatal(args ...any) { s.Fatalf("%s", fmt.Sprint(args...)) }

// Fatalf implements T.
func (s *Standalone) Fatalf(format string, args ...any) {
	s.Errorf(format, args...)
	s.FailNow()
}

// FailNow implements T.
func (s *Standalone) FailNow() {
	s.fail("")
	runtime.Goexit()
}

// Failed implements T.
func (s *Standalone) Failed() bool { return s.FirstFailure() != "" }

// Skipped implements T. A standalone run cannot skip itself.
func (*Standalone) Skipped() bool { return false }
