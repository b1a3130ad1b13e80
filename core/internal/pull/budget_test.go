package pull

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
)

// compressed returns a batch of one message whose stored body is a single byte.
func compressed(base model.Offset, size int) batch.View {
	return stored(base, 1, size, batch.Options{Compression: batch.S2,
		Pack: func(dst, _ []byte) []byte { return append(dst, 0) }})
}

func TestBudgetTakesTheLongestPrefixThatFits(t *testing.T) {
	views := []batch.View{stored(0, 2, 100, batch.Options{}), stored(2, 2, 100, batch.Options{})}
	_, size := views[0].Entry(0)
	const header, entry = batch.HeaderSize, batch.TableEntry
	for name, c := range map[string]struct {
		decoded, scattered bool
		framing            uint32 // of three messages
	}{
		"decoded":   {decoded: true},
		"batches":   {framing: rangeBytes + 2*header + 3*entry},
		"scattered": {scattered: true, framing: 3 * (rangeBytes + header + entry)},
	} {
		exact := 3*size + c.framing
		for maxBytes, want := range map[uint32]model.Offset{1: 1, exact - 1: 2, exact: 3, 2 * exact: 4} {
			b := NewBudget(maxBytes, c.decoded, c.scattered)
			if got := b.Take(views, 0, 4); got != want {
				t.Errorf("%s: %d bytes hold %d messages, want %d", name, maxBytes, got, want)
			}
		}
	}
}

func TestNoMessageOvertakesOneThatDidNotFit(t *testing.T) {
	small := []batch.View{stored(0, 1, 10, batch.Options{})}
	b := NewBudget(500, true, false)
	b.Take(small, 0, 1)
	large, later := b.Take([]batch.View{stored(0, 1, 1000, batch.Options{})}, 0, 1), b.Take(small, 0, 1)
	if large != 0 || later != 0 {
		t.Errorf("the budget took %d large and %d later messages", large, later)
	}
}

func TestOnlyAWholeBatchCountsWithItsCompressedSize(t *testing.T) {
	views := []batch.View{compressed(0, 1000), compressed(1, 1000)}
	raw, decoded := NewBudget(500, false, false), NewBudget(500, true, false)
	if asStored, expanded := raw.Take(views, 0, 2), decoded.Take(views, 0, 2); asStored != 2 || expanded != 1 {
		t.Errorf("500 bytes hold %d stored and %d decoded messages", asStored, expanded)
	}
}

func TestCompressedBatchesOfAResponseExpandToALimit(t *testing.T) {
	template := compressed(0, maxDecompressBytes/32-1000)
	var views []batch.View
	for base := range model.Offset(40) {
		v := template.Clone()
		v.Stamp(base, 0)
		views = append(views, v)
	}
	b := NewBudget(1<<20, false, false)
	if got := b.Take(views, 0, 40); got != 32 {
		t.Errorf("the response has %d batches, want 32", got)
	}
}

func TestOnlyTakeMessagesPassesGaps(t *testing.T) {
	views := []batch.View{stored(2, 2, 10, batch.Options{}), stored(9, 3, 10, batch.Options{})}
	b := NewBudget(1<<20, true, false)
	if got := b.Take(views, 2, 12); got != 4 {
		t.Errorf("Take ends at %d, want 4", got)
	}
	for count, want := range map[model.Offset]model.Offset{1: 3, 2: 4, 3: 10, 99: 12} {
		if got := b.TakeMessages(views, 0, count); got != want {
			t.Errorf("%d messages end at %d, want %d", count, got, want)
		}
	}
}
