package main

import (
	"slices"
	"testing"
)

func TestOnlyALastingRiseFails(t *testing.T) {
	for name, test := range map[string]struct {
		change func(i float64, s *sample)
		want   []string
	}{
		"warm-up":         {change: func(i float64, s *sample) { s.heapBytes *= min(i+1, 6) }},
		"producers":       {change: func(_ float64, s *sample) { s.heapBytes += s.clients * bytesPerClient }},
		"last sample":     {change: func(i float64, s *sample) { s.goroutines += 1000 * max(0, i-(intervals-2)) }},
		"heap leak":       {func(_ float64, s *sample) { s.heapBytes += s.clients * 1024 }, []string{"KiB of heap"}},
		"goroutine leak":  {func(i float64, s *sample) { s.goroutines += 5 * i }, []string{"goroutines"}},
		"descriptor leak": {func(i float64, s *sample) { s.descriptors += 2 * i }, []string{"descriptors"}},
	} {
		var samples []sample
		for i := range intervals {
			s := sample{clients: float64(500 * i), heapBytes: 8 << 20, goroutines: 170, descriptors: 60}
			test.change(float64(i), &s)
			samples = append(samples, s)
		}
		var rising []string
		for _, trend := range trendsOf(samples) {
			if trend.rises() {
				rising = append(rising, trend.name)
			}
		}
		if !slices.Equal(rising, test.want) {
			t.Errorf("%s: %v rise, want %v", name, rising, test.want)
		}
	}
}
