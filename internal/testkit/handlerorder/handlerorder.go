// Package handlerorder checks the order in which an application's handlers have seen their messages.
//
// The checks of package checker stop at the broker's API. These take the handler calls that a test has recorded, of one
// subscription that keeps an order. The caller leaves out the calls for which docs/reference/delivery.md allows an
// overlap, such as those of a frozen process.
package handlerorder

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Call is the handling of one message. A batch has a Call for each message.
type Call struct {
	Member    string
	Partition uint32
	Key       string
	Offset    uint64
	// The member had the key in [Start, End). The times are on a clock that all members share.
	Start, End time.Duration
	// Succeeded says that the handler has done its work, so that a last-write-wins store has this message.
	Succeeded bool
}

func (c Call) String() string {
	return fmt.Sprintf("%s at offset %d of partition %d, key %.30q (%v to %v)",
		c.Member, c.Offset, c.Partition, c.Key, c.Start, c.End)
}

// group calls check with the calls of each key, in the order of a time. Equal times keep the order of calls.
func group(calls []Call, at func(Call) time.Duration, check func([]Call) error) (violations []error) {
	compareKeys := func(a, b Call) int { return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Key, b.Key)) }
	sorted := slices.Clone(calls)
	slices.SortStableFunc(sorted, func(a, b Call) int { return cmp.Or(compareKeys(a, b), cmp.Compare(at(a), at(b))) })
	for len(sorted) > 0 {
		count := 1
		for count < len(sorted) && compareKeys(sorted[0], sorted[count]) == 0 {
			count++
		}
		if err := check(sorted[:count]); err != nil {
			violations = append(violations, err)
		}
		sorted = sorted[count:]
	}
	return violations
}

// Overlaps returns an error for each key that two members have handled at the same time.
func Overlaps(calls []Call) []error {
	return group(calls, func(c Call) time.Duration { return c.Start }, func(calls []Call) error {
		latest := calls[0] // the call that ends last
		for _, c := range calls[1:] {
			if c.Start < latest.End && c.Member != latest.Member {
				return fmt.Errorf("two members handle one key: %v, and %v", latest, c)
			}
			if c.End >= latest.End {
				latest = c
			}
		}
		return nil
	})
}

// Regressions returns an error for each key that went back to an earlier message, and then did not repeat all that it
// had seen. A last-write-wins store then has an old value. The subscription must be drained, and no seek, retention or
// dead letter may have taken a message that was to come again.
func Regressions(calls []Call) []error {
	succeeded := slices.DeleteFunc(slices.Clone(calls), func(c Call) bool { return !c.Succeeded })
	return group(succeeded, func(c Call) time.Duration { return c.End }, func(calls []Call) error {
		offsets := make([]uint64, len(calls))
		for i, c := range calls {
			offsets[i] = c.Offset
		}
		slices.Sort(offsets)
		offsets = slices.Compact(offsets)

		next := 0 // in offsets
		for i, c := range calls {
			index, _ := slices.BinarySearch(offsets, c.Offset)
			if index > next && i == 0 {
				return fmt.Errorf("a key starts out of order: %v comes before offset %d", c, offsets[0])
			}
			if index > next {
				return fmt.Errorf("a key skips offset %d: %v follows %v", offsets[next], c, calls[i-1])
			}
			next = index + 1
		}
		if next < len(offsets) {
			return fmt.Errorf("a key ends with an old value: %v follows offset %d",
				calls[len(calls)-1], offsets[len(offsets)-1])
		}
		return nil
	})
}
