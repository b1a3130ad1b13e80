package kafka

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestRewinds(t *testing.T) {
	at := func(producer model.ProducerID, epoch model.Epoch, sequence model.Sequence) Position {
		b := Batch{Producer: producer, Epoch: epoch, Sequence: sequence, Messages: []batch.Message{{}}}
		return PositionOf(b.Encode(nil))
	}
	const last = sequenceSpan - 1
	for name, c := range map[string]struct {
		previous, next Position
		want           bool
	}{
		"the same batch":       {at(1, 1, 5), at(1, 1, 5), true},
		"an earlier batch":     {at(1, 1, 5), at(1, 1, 2), true},
		"a later batch":        {at(1, 1, 5), at(1, 1, 6), false},
		"a new connection":     {Position{}, at(1, 1, 0), false},
		"a new epoch":          {at(1, 1, 5), at(1, 2, 2), false},
		"another producer":     {at(1, 1, 5), at(2, 1, 2), false},
		"no idempotence":       {at(0, 0, 0), at(0, 0, 0), false},
		"on over the wrap":     {at(1, 1, last), at(1, 1, 3), false},
		"back over the wrap":   {at(1, 1, 3), at(1, 1, last), true},
		"a header that is cut": {at(1, 1, 0), PositionOf(make([]byte, headerBytes-1)), false},
	} {
		if got := c.next.Rewinds(c.previous); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
