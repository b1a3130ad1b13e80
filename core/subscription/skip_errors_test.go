package subscription

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
)

func TestRangeSkipKeepsTheLastErrors(t *testing.T) {
	c := newCemetery(t, 5)
	c.Cat.Cluster = compat.Latest()
	c.nackWith(c.pull("a", 0, 1), &call.NackDetail{Error: "no such user"}, 0)
	c.wantSkipped(rangeSkip(0, 1, false), 1)
	c.failover()
	c.serve()
	c.wantLetters(1)
	got := map[string]string{}
	for _, a := range c.letters[0].Attributes {
		got[a.Name] = a.Value
	}
	if got[AttributeError] != "no such user" {
		t.Errorf("the letter has the attributes %v", got)
	}
}
