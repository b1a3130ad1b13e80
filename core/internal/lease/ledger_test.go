package lease

import (
	"slices"
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
)

func TestTheLedgerIsBoundedAndIndependentOfRuns(t *testing.T) {
	var whole, split Ledger
	for delivery := uint64(1); delivery <= maxLedgerEntries+2; delivery++ {
		settled := delivery%2 == 0
		whole.Record(0, []Ended{{Range: Range{0, 3}, Delivery: delivery, Settled: settled}})
		for _, o := range []model.Offset{2, 0, 1} {
			split.Record(0, []Ended{{Range: single(o), Delivery: delivery, Settled: settled}})
		}
		whole.Trim()
		split.Trim()
	}
	if len(whole.entries) != maxLedgerEntries || !slices.Equal(whole.entries, split.entries) {
		t.Errorf("%d and %d ranges differ, or are not %d", len(whole.entries), len(split.entries), maxLedgerEntries)
	}
	got := []Outcome{whole.Outcome(2, 0, 0), whole.Outcome(3, 0, 2), whole.Outcome(4, 0, 0), whole.Outcome(3, 0, 3)}
	if want := []Outcome{Forgotten, Lost, Settled, NotEnded}; !slices.Equal(got, want) {
		t.Errorf("got %v; want %v", got, want)
	}
}
