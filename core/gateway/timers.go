package gateway

import (
	"container/heap"
	"slices"

	"github.com/tapedeck/tapedeck/core/model"
)

// timer ends a call's attempt or pause, or runs a function. It stops when its request ends.
type timer struct {
	owner *request
	due   model.Mono
	order uint64 // among timers with the same due
	place int    // 1 + its index in the heap; 0: it is stopped

	ask *ask   // if it is a call's
	run func() // otherwise
}

// timerQueue holds all timers of a gateway.
type timerQueue struct {
	heap    timerHeap
	started uint64
}

// set starts a timer, or moves it.
func (q *timerQueue) set(t *timer, due model.Mono) {
	q.started++
	t.due = due
	t.order = q.started
	if t.place > 0 {
		heap.Fix(&q.heap, t.place-1)
	} else {
		heap.Push(&q.heap, t)
	}
}

func (q *timerQueue) stop(t *timer) {
	if t.place > 0 {
		heap.Remove(&q.heap, t.place-1)
	}
}

func (q *timerQueue) next() model.Mono {
	if len(q.heap) == 0 {
		return model.Never
	}
	return q.heap[0].due
}

// start runs a function at a time, unless the request has ended.
func (q *timerQueue) start(rq *request, at model.Mono, run func()) *timer {
	t := &timer{owner: rq, run: run}
	rq.timers = slices.DeleteFunc(rq.timers, func(earlier *timer) bool { return earlier.place == 0 })
	rq.timers = append(rq.timers, t)
	if !rq.done {
		q.set(t, at)
	}
	return t
}

// fireTimers runs the timers that are due.
func (g *Gateway) fireTimers() {
	for now := g.h.Now(); g.timers.next() <= now; {
		t := heap.Pop(&g.timers.heap).(*timer)
		if t.ask != nil {
			g.expire(t.ask)
		} else {
			t.run()
		}
	}
}

// timerHeap implements heap.Interface, with the earliest timer first.
type timerHeap []*timer

func (h timerHeap) Len() int { return len(h) }

func (h timerHeap) Less(i, j int) bool {
	if h[i].due != h[j].due {
		return h[i].due < h[j].due
	}
	return h[i].order < h[j].order
}

func (h timerHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].place, h[j].place = i+1, j+1
}

func (h *timerHeap) Push(x any) {
	t := x.(*timer)
	*h = append(*h, t)
	t.place = len(*h)
}

func (h *timerHeap) Pop() any {
	last := len(*h) - 1
	t := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	t.place = 0
	return t
}
