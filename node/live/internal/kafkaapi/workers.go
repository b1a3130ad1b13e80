package kafkaapi

import (
	"context"
	"sync/atomic"
)

// maxIdleWorkers bounds the stacks that are kept for later requests.
const maxIdleWorkers = 64

// workers run requests on goroutines that have served others. A request often steps the shard itself, and a new
// goroutine would copy its stack several times on the way.
type workers struct {
	ctx   context.Context // idle workers end with it
	tasks chan func()     // unbuffered, so that a task never waits for another
	idle  atomic.Int32
}

func newWorkers(ctx context.Context) *workers { return &workers{ctx: ctx, tasks: make(chan func())} }

// start runs task at once, on a new goroutine if none is idle.
func (w *workers) start(task func()) {
	select {
	case w.tasks <- task:
	default:
		go w.run(task)
	}
}

func (w *workers) run(task func()) {
	for ; task != nil; task = w.next() {
		task()
	}
}

// next returns nil if the worker should end.
func (w *workers) next() func() {
	defer w.idle.Add(-1)
	if w.idle.Add(1) > maxIdleWorkers {
		return nil
	}
	select {
	case task := <-w.tasks:
		return task
	case <-w.ctx.Done():
		return nil
	}
}
