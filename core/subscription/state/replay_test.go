package state

import "testing"

// What a refused ack touched is as it was, the attempts too.
func TestARefusedAckLeavesAttempts(t *testing.T) {
	p := Partition{acked: Intervals{{2, 3}, {5, 6}},
		failed: []Failure{{offset: 8, attempts: 2}, {offset: 10, attempts: 3}}}
	if err := p.ackAllOrNothing(AckItem{Ahead: Intervals{{8, 9}, {12, 13}}}, 3); err == nil {
		t.Fatal("taken in over the limit")
	}
	if len(p.failed) != 2 || p.failed[0] != (Failure{offset: 8, attempts: 2}) || p.Attempts(10) != 3 || len(p.acked) != 2 {
		t.Fatalf("%+v", p)
	}
}
