package lease

import (
	"iter"
	"slices"
	"sort"

	"github.com/tapedeck/tapedeck/core/model"
)

// run is a range of messages with one value.
type run[T any] struct {
	Range
	value T
}

// runs maps offsets to values. The cost of an operation follows the number of runs, and not of messages. A run is
// split when an operation treats its messages differently.
type runs[T any] struct {
	items    []run[T] // ascending, without overlaps
	messages uint64   // in all items
}

// find returns the index of the run that has an offset, or else that of the next run.
func (r *runs[T]) find(o model.Offset) (index int, found bool) {
	return findRun(r.items, o)
}

func findRun[T any](items []run[T], o model.Offset) (index int, found bool) {
	last := len(items) - 1
	if last < 0 || items[last].To <= o {
		return len(items), false
	}
	// Recent messages mostly have consecutive offsets, so counting from the end finds them.
	index = last - int(min(uint64(items[last].To-1-o), uint64(last)))
	if items[index].To <= o {
		rest := items[index:]
		index += sort.Search(len(rest), func(i int) bool { return rest[i].To > o })
	}
	return index, items[index].From <= o
}

// push adds a run that lies above all the others.
func (r *runs[T]) push(x Range, value T) {
	r.items = append(r.items, run[T]{x, value})
	r.messages += x.Count()
}

// insert adds a run for each range. They must not overlap existing runs. It works in place and from the end, where
// new runs usually belong.
func (r *runs[T]) insert(ranges Ranges, value T) {
	old := len(r.items) - 1
	r.items = slices.Grow(r.items, len(ranges))[:len(r.items)+len(ranges)]
	for added := len(ranges) - 1; added >= 0; {
		to := &r.items[old+added+1]
		if old >= 0 && r.items[old].From > ranges[added].From {
			*to = r.items[old]
			old--
			continue
		}
		*to = run[T]{ranges[added], value}
		r.messages += to.Count()
		added--
	}
}

// fill adds zero values for the offsets of a set that have none.
func (r *runs[T]) fill(set Set) {
	var gaps Ranges
	for x := set.Next(0); !x.IsEmpty(); x = set.Next(x.To) {
		from := x.From
		for existing := range r.overlapping(x) {
			if from < existing.From {
				gaps.push(Range{from, existing.From})
			}
			from = existing.To
		}
		if from < x.To {
			gaps.push(Range{from, x.To})
		}
	}
	var zero T
	r.insert(gaps, zero)
}

// overlapping yields the runs that have an offset of a range, in ascending order.
func (r *runs[T]) overlapping(x Range) iter.Seq[*run[T]] {
	return func(yield func(*run[T]) bool) {
		first, _ := r.find(x.From)
		for i := first; i < len(r.items) && r.items[i].From < x.To; i++ {
			if !yield(&r.items[i]) {
				return
			}
		}
	}
}

// update calls f, in ascending order, with runs that cover exactly the offsets of a set that have a value.
func (r *runs[T]) update(set Set, f func(*run[T])) {
	r.split(set)
	for x := set.Next(0); !x.IsEmpty(); x = set.Next(x.To) {
		for item := range r.overlapping(x) {
			f(item)
		}
	}
}

// split cuts runs, so that each lies either inside or outside of a set.
func (r *runs[T]) split(set Set) {
	if allSingle := r.messages == uint64(len(r.items)); !allSingle {
		r.cut(r.boundsWithinRuns(set))
	}
}

// boundsWithinRuns returns the ascending bounds of a set's ranges that lie inside of a run.
func (r *runs[T]) boundsWithinRuns(set Set) (bounds []model.Offset) {
	// Each turn skips to the next bound, and then to the run at or after it.
	for i, at := 0, model.Offset(0); i < len(r.items); {
		at = max(at, r.items[i].From)
		x := set.Next(at)
		if x.IsEmpty() {
			break
		}
		if x.From > at {
			at = x.From
		} else {
			at = x.To
		}
		skipped, found := findRun(r.items[i:], at)
		i += skipped
		if found && r.items[i].From < at {
			bounds = append(bounds, at)
		}
	}
	return bounds
}

// cut splits runs at ascending offsets, each of which lies inside of a run. It works in place and from the end.
func (r *runs[T]) cut(offsets []model.Offset) {
	old := len(r.items) - 1
	r.items = slices.Grow(r.items, len(offsets))[:len(r.items)+len(offsets)]
	for k := len(offsets) - 1; k >= 0; {
		from, to := &r.items[old], &r.items[old+k+1]
		*to = *from
		if from.From > offsets[k] {
			old--
			continue
		}
		from.To = offsets[k]
		to.From = offsets[k]
		k--
	}
}

// remove drops the offsets of a set. It moves whole slices of runs, so its cost follows the set's ranges.
func (r *runs[T]) remove(set Set) {
	r.split(set)
	kept, rest := r.items[:0], r.items
	for len(rest) > 0 {
		x := set.Next(rest[0].From)
		if x.IsEmpty() {
			break
		}
		from, _ := findRun(rest, x.From)
		to, _ := findRun(rest, x.To)
		for i := from; i < to; i++ {
			r.messages -= rest[i].Count()
		}
		if isPrefix := len(kept) == 0 && from == 0; isPrefix {
			kept = rest[to:to] // so that the rest need not move
		} else {
			kept = append(kept, rest[:from]...)
		}
		rest = rest[to:]
	}
	r.replace(append(kept, rest...))
}

// removeFunc drops the runs for which f is true.
func (r *runs[T]) removeFunc(f func(*run[T]) bool) {
	kept := r.items[:0]
	for i := range r.items {
		if item := &r.items[i]; f(item) {
			r.messages -= item.Count()
		} else {
			kept = append(kept, *item)
		}
	}
	r.replace(kept)
}

// replace frees the array once it is empty, so that an idle partition keeps nothing of its last backlog.
func (r *runs[T]) replace(items []run[T]) {
	if len(items) == 0 {
		items = nil
	}
	r.items = items
}
