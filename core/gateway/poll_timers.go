package gateway

import (
	"container/heap"

	"github.com/tapedeck/tapedeck/core/model"
)

// pollTimers is a heap of the polls that have a timer, the earliest first.
type pollTimers []*locator

func (t pollTimers) Len() int { return len(t) }

func (t pollTimers) Less(i, j int) bool {
	if t[i].due != t[j].due {
		return t[i].due < t[j].due
	}
	return t[i].rq.id < t[j].rq.id
}

func (t pollTimers) Swap(i, j int) {
	t[i], t[j] = t[j], t[i]
	t[i].pos, t[j].pos = i, j
}

func (t *pollTimers) Push(x any) {
	l := x.(*locator)
	l.pos = len(*t)
	*t = append(*t, l)
}

func (t *pollTimers) Pop() any {
	last := len(*t) - 1
	l := (*t)[last]
	(*t)[last] = nil
	*t = (*t)[:last]
	l.pos = -1
	return l
}

// set starts or moves a poll's timer.
func (t *pollTimers) set(l *locator, due model.Mono) {
	l.due = due
	if l.pos >= 0 {
		heap.Fix(t, l.pos)
		return
	}
	heap.Push(t, l)
}

func (t *pollTimers) stop(l *locator) {
	if l.pos >= 0 {
		heap.Remove(t, l.pos)
	}
}

func (t *pollTimers) next() model.Mono {
	if len(*t) == 0 {
		return model.Never
	}
	return (*t)[0].due
}

func (t *pollTimers) fire(now model.Mono) {
	for len(*t) > 0 && (*t)[0].due <= now {
		heap.Pop(t).(*locator).timerFired()
	}
}
