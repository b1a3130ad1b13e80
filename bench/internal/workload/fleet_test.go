package workload

import (
	"encoding/json"
	"testing"

	"github.com/tapedeck/tapedeck/bench"
)

func TestSearchFindsTheHighestRate(t *testing.T) {
	for _, capacity := range []float64{0, 300, 2000, 2100, 37_000, highestRate} {
		stalled := map[float64]bool{}
		got, err := searchRate(2000, func(rate float64) (bench.Figures, error) {
			figures := bench.Figures{Offered: rate, EndToEnd: &bench.Latency{P99: 1}}
			if rate > capacity || !stalled[rate] { // the first attempt at every rate meets a stall
				figures.EndToEnd.P99 = EndToEndLimitMs
			}
			stalled[rate] = true
			return figures, nil
		})
		if err != nil || got.Offered > capacity || got.Offered*rateResolution < capacity {
			t.Errorf("found %v/s, %v; want a little under %v/s", got.Offered, err, capacity)
		}
	}
}

func TestFleetUsesEveryProducerOfEveryTopic(t *testing.T) {
	s, used := Find("fleet"), map[[2]int]bool{}
	for sequence := range s.Producers {
		used[[2]int{sequence % s.Topics, s.ProducerOf(&Message{Sequence: int64(sequence)})}] = true
	}
	if len(used) != 100 {
		t.Errorf("100 messages used %d producers", len(used))
	}
}

func TestEventsAreDistinctJSON(t *testing.T) {
	next, seen := newEvents(), map[string]bool{}
	for range 2000 {
		event := next()
		if len(event) != eventBytes || !json.Valid(event[16:]) || seen[string(event)] {
			t.Fatalf("bad event of %d bytes: %s", len(event), event)
		}
		seen[string(event)] = true
	}
}
