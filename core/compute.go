package core

import "github.com/tapedeck/tapedeck/core/internal/work"

// Compute asks the host to call Run on another thread and then to step ComputeDone.
// Run touches no state of the shard. At most Config.Workers are outstanding.
type Compute struct {
	ID  uint64
	Run func()
}

// ComputeDone answers Compute.
type ComputeDone struct{ ID uint64 }

func (Compute) effect()    {}
func (ComputeDone) event() {}

// WorkStats describes the computation of a shard.
type WorkStats struct {
	// StepBytes is the size of the messages that the last step read, encoded or verified.
	// LastBytes is the part of its last operation, the only one that may cross Limits.StepBytes.
	StepBytes, LastBytes int
	Waiting              int    // jobs that wait for a worker
	Started              uint64 // jobs passed to workers since the start
}

// Work returns the current WorkStats.
func (s *Shard) Work() (w WorkStats) {
	w.StepBytes, w.LastBytes = s.work.Spent()
	w.Waiting, w.Started = s.work.Jobs()
	return w
}

// Submit implements host.Node.
func (h gateHost) Submit(j *work.Job) { h.s.work.Submit(j) }

// Exhausted implements host.Group.
func (m *member) Exhausted() bool { return m.s.work.Exhausted() }

// Backlogged implements host.Group.
func (m *member) Backlogged(f work.Flow) bool { return m.s.work.Backlogged(f) }

// Submit implements host.Group. Removing the replica cancels its jobs.
func (m *member) Submit(j *work.Job) {
	done, canceled := j.Done, j.Canceled
	j.Canceled = func() bool { return m.gone || canceled() }
	j.Done = func() {
		done()
		m.s.touch(m)
	}
	m.s.work.Submit(j)
}
