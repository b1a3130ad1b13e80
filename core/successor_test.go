package core

import (
	"slices"
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
)

func TestRankSuccessors(t *testing.T) {
	for _, c := range []struct {
		name         string
		candidates   []candidate
		ranked, best []model.ReplicaID
	}{
		{"equals keep their order", []candidate{{2, 0, true}, {1, 0, true}},
			[]model.ReplicaID{2, 1}, []model.ReplicaID{2, 1}},
		{"room counts most, and the clock least",
			[]candidate{{1, lowOnSpace, true}, {2, lacksStore | wrongClock, true}, {3, wrongClock, true}, {4, 0, true}},
			[]model.ReplicaID{4, 3, 2, 1}, []model.ReplicaID{4}},
		{"a replica that is behind is not waited for", []candidate{{1, lowOnSpace, true}, {2, 0, false}},
			[]model.ReplicaID{2, 1}, []model.ReplicaID{1}},
		{"none is in sync", []candidate{{1, 0, false}}, []model.ReplicaID{1}, nil},
	} {
		best := rankSuccessors(c.candidates)
		hasID := func(c candidate, id model.ReplicaID) bool { return c.id == id }
		if !slices.EqualFunc(c.candidates, c.ranked, hasID) || !slices.EqualFunc(best, c.best, hasID) {
			t.Errorf("%s: ranked %v, best %v", c.name, c.candidates, best)
		}
	}
}
