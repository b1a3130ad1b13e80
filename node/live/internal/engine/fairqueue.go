package engine

import (
	"container/heap"
	"time"
)

// fairQueue orders requests by start-time fair queueing: the client whose requests have used the loop least goes
// next. The requests of one client keep their order. The zero value is empty.
type fairQueue struct {
	flows map[Client]*flow
	// byStart has every flow. One without requests stays until its start is the earliest, so that a client that
	// sends one expensive request at a time is charged for it.
	byStart  flowHeap
	now      time.Duration // virtual time: the start of the latest request
	requests int
	sequence uint64
}

// flow is the queue of one client.
type flow struct {
	client   Client
	requests []*request
	start    time.Duration // virtual time at which its next request is due
	sequence uint64        // breaks ties in order of arrival
}

func (q *fairQueue) push(r *request) {
	f := q.flows[r.client]
	if f == nil {
		if q.flows == nil {
			q.flows = map[Client]*flow{}
		}
		q.sequence++
		f = &flow{client: r.client, start: q.now, sequence: q.sequence}
		q.flows[r.client] = f
		heap.Push(&q.byStart, f)
	}
	f.requests = append(f.requests, r)
	q.requests++
}

// serveNext passes the next request to serve, which returns the time that it took. The queue must not be empty.
func (q *fairQueue) serveNext(serve func(*request) time.Duration) {
	for len(q.byStart[0].requests) == 0 {
		idle := heap.Pop(&q.byStart).(*flow)
		delete(q.flows, idle.client)
	}
	f := q.byStart[0]
	r := f.requests[0]
	f.requests[0] = nil
	f.requests = f.requests[1:]
	q.requests--
	q.now = f.start

	f.start += serve(r)
	q.sequence++
	f.sequence = q.sequence
	heap.Fix(&q.byStart, 0)
	if q.requests == 0 { // nobody waits, so nobody owes anything
		clear(q.flows)
		clear(q.byStart)
		q.byStart = q.byStart[:0]
	}
}

// flowHeap implements heap.Interface.
type flowHeap []*flow

func (h flowHeap) Len() int      { return len(h) }
func (h flowHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *flowHeap) Push(f any)   { *h = append(*h, f.(*flow)) }

func (h flowHeap) Less(i, j int) bool {
	if h[i].start != h[j].start {
		return h[i].start < h[j].start
	}
	return h[i].sequence < h[j].sequence
}

func (h *flowHeap) Pop() any {
	last := len(*h) - 1
	f := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return f
}
