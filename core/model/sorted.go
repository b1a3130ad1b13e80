package model

import "slices"

// This file changes sorted slices in place. It finds elements by binary search and moves the
// others as blocks, so a change neither allocates nor visits them.

// PutSorted inserts v, or replaces the element that has its key.
func PutSorted[T, K any](list []T, v T, key K, compare func(T, K) int) []T {
	i, found := slices.BinarySearchFunc(list, key, compare)
	if !found {
		return slices.Insert(list, i, v)
	}
	list[i] = v
	return list
}

// DeleteSorted removes the elements with the given keys, which must ascend. It ignores missing keys.
func DeleteSorted[T, K any](list []T, keys []K, compare func(T, K) int) []T {
	kept, rest := list[:0], list
	keep := func(n int) {
		if len(kept)+len(rest) == len(list) { // nothing was removed yet, so they are in place
			kept = list[:len(kept)+n]
		} else {
			kept = append(kept, rest[:n]...)
		}
	}
	for _, key := range keys {
		if i, found := slices.BinarySearchFunc(rest, key, compare); found {
			keep(i)
			rest = rest[i+1:]
		}
	}
	keep(len(rest))
	clear(list[len(kept):])
	return kept
}
