package lease

// Contents returns a run for each message, for the simulator's check of snapshots.
func (r *runs[T]) Contents() any {
	singles := make([]run[T], 0, r.messages)
	for _, item := range r.items {
		for o := item.From; o < item.To; o++ {
			singles = append(singles, run[T]{single(o), item.value})
		}
	}
	return singles
}
