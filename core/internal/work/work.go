// Package work keeps expensive computation out of the core's steps.
//
// Decompression, filtering and encoding cost time in proportion to the expanded size of
// their input. The core submits them as jobs. A Queue hands the jobs to the host's
// workers and accounts for the message bytes that steps still handle themselves.
//
// Invariants:
//   - Flows take turns, and one flow never occupies all of several workers.
//   - Large jobs that run at the same time expand to at most maxRunningBytes, or one runs alone.
//   - A job that is canceled while it waits is never run.
//
// Limits:
//   - A node has one worker per CPU, from 2 to 16. A topic's reads are one flow, and its publishes another.
//   - A job is large if it expands to more than 2 MiB. Large jobs share 32 MiB.
//   - A job is oversized if it expands to more than 8 MiB. It also takes a turn with the host's oversized work.
//   - A step reads or encodes 16 MiB of messages, plus the operation that crosses that limit. It encodes
//     a publish itself only up to 64 KiB.
//   - Up to 16 MiB per topic, and 32 MiB per node, wait to be filtered. One filtered read covers 8 MiB
//     uncompressed or one batch, and 4,096 skipped ranges.
package work

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/model"
)

const (
	// InlineBytes is the size up to which plain work costs less than a switch of threads.
	InlineBytes = 64 << 10
	// Jobs above largeBytes count toward maxRunningBytes. Smaller jobs never wait for memory.
	largeBytes      = 2 << 20
	maxRunningBytes = 32 << 20
	oversizedBytes  = 8 << 20
	// The input held by the jobs of one flow, and of all flows, at which Backlogged is true.
	maxFlowBytes = 16 << 20
	maxHeldBytes = 32 << 20
)

// Flow is the unit of fairness: the publishes or the reads of one topic.
type Flow struct {
	Topic   model.TopicID
	Publish bool
}

// Job is one computation.
type Job struct {
	Flow  Flow
	Bytes int // expanded size of the input
	Held  int // memory that only the job keeps alive
	// Inline lets the job run in the current step if the step has budget left.
	Inline bool
	// Run may be called on another thread, so it must not touch the core's state. A job
	// without Run only postpones Done to a later step.
	Run func()
	// Done is called in a step after Run, unless Canceled returns true.
	Done     func()
	Canceled func() bool
}

// Backlogged reports whether a flow should wait before it loads more input for jobs.
func (q *Queue) Backlogged(id Flow) bool {
	f := q.flows[id]
	return f != nil && f.held > 0 && (f.held >= maxFlowBytes || q.held >= maxHeldBytes)
}

func (j *Job) run() {
	if j.Run != nil {
		j.Run()
	}
}

// largeBytes is what the job counts toward maxRunningBytes.
func (j *Job) largeBytes() int {
	if j.Bytes > largeBytes {
		return j.Bytes
	}
	return 0
}

type flow struct {
	waiting []*Job
	running int
	held    int // by waiting jobs
}

// Queue schedules the jobs of one shard.
type Queue struct {
	// TakeTurn is core.Config.TakeTurn.
	TakeTurn func(run func())

	workers int
	budget  int
	start   func(id uint64, run func())

	flows        map[Flow]*flow // with waiting or running jobs
	turns        []*flow        // with waiting jobs, next first
	running      map[uint64]*Job
	runningBytes int
	held         int
	waiting      int
	lastID       uint64

	spent, last int // bytes charged in this step, and by its last charge
}

// NewQueue returns a queue that calls start for each job that a worker should run.
// With no workers, every job runs in the step that submits it.
func NewQueue(workers, stepBytes int, start func(id uint64, run func())) *Queue {
	return &Queue{workers: workers, budget: stepBytes, start: start,
		flows: map[Flow]*flow{}, running: map[uint64]*Job{}}
}

// BeginStep renews the budget.
func (q *Queue) BeginStep() { q.spent, q.last = 0, 0 }

// Charge records message bytes that the current step handled.
func (q *Queue) Charge(bytes int) {
	if bytes > 0 {
		q.spent, q.last = q.spent+bytes, bytes
	}
}

// Spent returns the bytes charged in this step, and how many of them the last charge added.
func (q *Queue) Spent() (total, last int) { return q.spent, q.last }

// Jobs returns the number of jobs that wait, and the number passed to workers so far.
func (q *Queue) Jobs() (waiting int, started uint64) { return q.waiting, q.lastID }

// Exhausted reports whether the current step has used its budget.
func (q *Queue) Exhausted() bool { return q.workers > 0 && q.spent >= q.budget }

// Submit runs or queues a job.
func (q *Queue) Submit(j *Job) {
	if q.workers <= 0 || j.Inline && !q.Exhausted() {
		q.Charge(j.Bytes)
		j.run()
		j.Done()
		return
	}
	f := q.flows[j.Flow]
	if f == nil {
		f = &flow{}
		q.flows[j.Flow] = f
	}
	if len(f.waiting) == 0 {
		q.turns = append(q.turns, f)
	}
	f.waiting = append(f.waiting, j)
	f.held, q.held, q.waiting = f.held+j.Held, q.held+j.Held, q.waiting+1
	q.dispatch()
}

// Finish completes a job that a worker has run.
func (q *Queue) Finish(id uint64) {
	j := q.running[id]
	if j == nil {
		return
	}
	delete(q.running, id)
	q.runningBytes -= j.largeBytes()
	q.flows[j.Flow].running--
	q.forgetIdle(j.Flow)
	q.dispatch()
	if !j.Canceled() {
		j.Done()
	}
}

func (q *Queue) forgetIdle(id Flow) {
	if f := q.flows[id]; f.running == 0 && len(f.waiting) == 0 {
		delete(q.flows, id)
	}
}

// dispatch starts jobs while workers are free.
func (q *Queue) dispatch() {
	memoryFull := false // once a large job waits, no other large job overtakes it
	for i := 0; i < len(q.turns) && len(q.running) < q.workers; {
		f := q.turns[i]
		j := f.waiting[0]
		large := j.largeBytes()
		switch {
		case j.Canceled():
			q.pop(i)
			q.forgetIdle(j.Flow)
		case f.running >= max(1, q.workers-1):
			i++
		case large > 0 && (memoryFull || q.runningBytes > 0 && q.runningBytes+large > maxRunningBytes):
			memoryFull = true
			i++
		default:
			q.pop(i)
			q.lastID++
			q.running[q.lastID] = j
			q.runningBytes += large
			f.running++
			q.start(q.lastID, q.runnerOf(j))
		}
	}
}

// runnerOf returns the function that a worker calls for a job.
func (q *Queue) runnerOf(j *Job) func() {
	takeTurn := q.TakeTurn
	if takeTurn == nil || j.Bytes <= oversizedBytes {
		return j.run
	}
	return func() { takeTurn(j.run) }
}

// pop removes the first job of turns[i] and moves the flow to the end of the turns.
func (q *Queue) pop(i int) {
	f := q.turns[i]
	held := f.waiting[0].Held
	f.held, q.held, q.waiting = f.held-held, q.held-held, q.waiting-1
	f.waiting[0] = nil
	f.waiting = f.waiting[1:]
	if q.turns = slices.Delete(q.turns, i, i+1); len(f.waiting) > 0 {
		q.turns = append(q.turns, f)
	}
}
