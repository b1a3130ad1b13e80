package subscription

import (
	"testing"
	"time"
)

// A partition moves one dead letter at a time. An earlier message that runs out of attempts meanwhile must wait.
func TestExhaustedMessageWaitsForALaterDeadLetter(t *testing.T) {
	c := newCemetery(t, 1)
	c.down[deadGroup] = true
	c.exhaust(3, 1)
	c.serve()
	c.exhaust(0, 1)
	c.serve()
	if g := c.grant("a", 0); len(g.Ranges) != 0 {
		t.Fatalf("%+v is delivered again after its last attempt", g.Ranges)
	}

	c.down[deadGroup] = false
	for range 3 {
		c.Advance(time.Second)
		c.serve()
	}
	c.wantLetters(2)
	c.wantRanges(c.pull("a", 0, 2).Ranges, span(0, 1, 3))
}
