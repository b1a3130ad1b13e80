package work

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
)

// rig records the topics of jobs in the order in which they start.
type rig struct {
	q        *Queue
	started  string
	done     int
	canceled bool
}

func newRig(workers int) *rig {
	return &rig{q: NewQueue(workers, 100, func(_ uint64, run func()) { run() })}
}

func (r *rig) add(topics string, j Job) {
	for _, topic := range topics {
		j.Flow, j.Canceled = Flow{Topic: model.TopicID(topic)}, func() bool { return r.canceled }
		j.Run, j.Done = func() { r.started += string(topic) }, func() { r.done++ }
		r.q.Submit(new(j))
	}
}

func (r *rig) want(t *testing.T, started string, done int) {
	t.Helper()
	if r.started != started || r.done != done {
		t.Fatalf("started %q and finished %d; want %q and %d", r.started, r.done, started, done)
	}
}

func (r *rig) drain(t *testing.T) {
	t.Helper()
	for id := uint64(1); id <= r.q.lastID; id++ {
		r.q.Finish(id)
	}
	if q := r.q; len(q.flows)+len(q.turns)+q.held+q.waiting+q.runningBytes != 0 {
		t.Fatalf("the queue is not empty: %+v", q)
	}
}

func TestFlowsTakeTurns(t *testing.T) {
	r := newRig(2)
	r.add("aaaabc", Job{})
	r.want(t, "ab", 0)
	r.drain(t)
	r.want(t, "abacaa", 6)
}

func TestLargeJobsShareMemory(t *testing.T) {
	r := newRig(8)
	r.add("a", Job{Bytes: 8 << 20})
	r.add("b", Job{Bytes: 64 << 20})
	r.add("c", Job{Bytes: 8 << 20})
	r.add("d", Job{Bytes: 1 << 20})
	r.want(t, "ad", 0)
	r.drain(t)
	r.want(t, "adbc", 4)
}

func TestCanceledJobsAreDropped(t *testing.T) {
	r := newRig(2)
	r.add("aaa", Job{Held: maxFlowBytes / 2})
	if !r.q.Backlogged(Flow{Topic: 'a'}) || r.q.Backlogged(Flow{Topic: 'b'}) {
		t.Fatal("only topic a should be backlogged")
	}
	r.canceled = true
	r.drain(t)
	r.want(t, "a", 0)
}

func TestInlineJobsStopAtTheBudget(t *testing.T) {
	r := newRig(2)
	r.add("abc", Job{Bytes: 60, Inline: true})
	r.want(t, "abc", 2)
	r.q.BeginStep()
	r.add("d", Job{Bytes: 60, Inline: true})
	r.want(t, "abcd", 3)
}

func TestOversizedJobsTakeTheHostsTurn(t *testing.T) {
	r := newRig(2)
	r.q.TakeTurn = func(run func()) {
		r.started += "("
		run()
		r.started += ")"
	}
	r.add("a", Job{Bytes: oversizedBytes})
	r.add("b", Job{Bytes: oversizedBytes + 1})
	r.want(t, "a(b)", 0)
}
