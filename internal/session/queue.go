package session

// deliveryQueue holds the deliveries that were received and not taken, in order of arrival.
// It keeps the slices of the responses, because one growing slice would copy each delivery several times.
type deliveryQueue struct {
	runs  [][]Delivery // none is empty
	count int
}

// push appends deliveries, and takes over their memory.
func (q *deliveryQueue) push(ds []Delivery) {
	if len(ds) > 0 {
		q.runs = append(q.runs, ds)
		q.count += len(ds)
	}
}

// pop removes the first n deliveries, which must exist.
func (q *deliveryQueue) pop(n int) []Delivery {
	if n == 0 {
		return nil
	}
	if n <= len(q.runs[0]) {
		return q.popFromFirstRun(n)
	}
	out := make([]Delivery, 0, n)
	for len(out) < n {
		out = append(out, q.popFromFirstRun(min(n-len(out), len(q.runs[0])))...)
	}
	return out
}

func (q *deliveryQueue) popFromFirstRun(n int) []Delivery {
	first := q.runs[0]
	q.count -= n
	if n < len(first) {
		q.runs[0] = first[n:]
	} else {
		q.runs[0], q.runs = nil, q.runs[1:]
	}
	return first[:n:n]
}

// remove deletes the selected deliveries. It calls which once for each.
func (q *deliveryQueue) remove(which func(*Delivery) bool) {
	runs := q.runs
	*q = deliveryQueue{}
	for _, run := range runs {
		kept := run[:0]
		for i := range run {
			if !which(&run[i]) {
				kept = append(kept, run[i])
			}
		}
		clear(run[len(kept):])
		q.push(kept)
	}
}
