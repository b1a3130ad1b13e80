package partition

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/capacity"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestOnlyRecentProducersUseUpTheLimit(t *testing.T) {
	h, m := lead(t, Limits{MaxProducers: 4})
	expect := func(want float64) {
		t.Helper()
		var usage capacity.Usage
		NoteUsage(m, h, &usage)
		if got := usage[capacity.PartitionProducers]; got.Ratio != want {
			t.Errorf("%+v, want %v", got, want)
		}
	}
	for id := range model.ProducerID(4) {
		put(t, h, messages(1, from(id+1, 1, 0)))
	}
	expect(1)
	pass(h, model.CrowdedExpiry, time.Minute)
	expect(0)
	put(t, h, messages(1, from(2, 1, 1)))
	expect(0.25)
}
