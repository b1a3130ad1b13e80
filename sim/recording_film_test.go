package sim

import (
	"testing"
	"time"
)

// However many there are, what is kept stays within the bound, evenly.
func TestSampled(t *testing.T) {
	var s Sampled[int]
	var b Bars
	for i := range 1_000_003 {
		s.Add(i, 1000)
		b.Add(time.Duration(i)*time.Millisecond, i%10 == 0)
	}
	if s.Seen != 1_000_003 || len(s.List) < 400 || len(s.List) >= 1000 {
		t.Fatalf("%d of %d kept", len(s.List), s.Seen)
	}
	for i, v := range s.List {
		if v != i*s.Stride {
			t.Fatalf("kept %d at %d with stride %d", v, i, s.Stride)
		}
	}
	sent, lost := 0, 0
	for i := range b.Sent {
		sent, lost = sent+b.Sent[i], lost+b.Lost[i]
	}
	if sent != 1_000_003 || lost != 100_001 || len(b.Sent) > filmBars {
		t.Errorf("%d bars count %d sent, %d lost", len(b.Sent), sent, lost)
	}
}
