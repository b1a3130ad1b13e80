package main

import (
	"fmt"
	"slices"
)

const (
	// allowedGrowth is the share by which a figure may rise.
	allowedGrowth = 0.2
	// bytesPerClient allows for the state of ended producers and for their names, which outlives any run.
	bytesPerClient = 256
)

// trend compares a figure's median in the second quarter of a run with that in the last. The first is the warm-up.
type trend struct {
	name               string
	early, late, limit float64
}

func (t trend) rises() bool { return t.late > t.limit }

func (t trend) String() string {
	return fmt.Sprintf("%s from %.0f to %.0f, limit %.0f", t.name, t.early, t.late, t.limit)
}

// trendsOf needs at least four samples.
func trendsOf(samples []sample) []trend {
	quarter := len(samples) / 4
	of := func(name string, figure func(sample) float64) trend {
		early := median(samples[quarter:2*quarter], figure)
		late := median(samples[len(samples)-quarter:], figure)
		return trend{name: name, early: early, late: late, limit: early * (1 + allowedGrowth)}
	}
	const kib = 1 << 10
	clients := of("clients", func(s sample) float64 { return s.clients })
	heap := of("KiB of heap", func(s sample) float64 { return s.heapBytes / kib })
	heap.limit += (clients.late - clients.early) * bytesPerClient / kib
	return []trend{
		heap,
		of("goroutines", func(s sample) float64 { return s.goroutines }),
		of("descriptors", func(s sample) float64 { return s.descriptors }),
	}
}

func median(samples []sample, figure func(sample) float64) float64 {
	values := make([]float64, len(samples))
	for i, s := range samples {
		values[i] = figure(s)
	}
	slices.Sort(values)
	return values[len(values)/2]
}
