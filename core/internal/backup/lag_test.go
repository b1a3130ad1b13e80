package backup

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

func TestLagGrowsWhileSavingIsSlowerThanChanging(t *testing.T) {
	var l lag
	var now model.Mono
	for second := range uint64(1000) {
		now = now.Add(time.Second)
		l.update(now, second/2, second)
		if least := time.Duration(second-second/2-1) * time.Second; second > 0 && l.age(now) < least {
			t.Fatalf("second %d: age %v, want at least %v", second, l.age(now), least)
		}
		if len(l.marks) > maxMarks {
			t.Fatalf("%d marks", len(l.marks))
		}
	}
	if l.update(now, 1000, 1000); l.age(now) != 0 {
		t.Errorf("age %v with everything saved", l.age(now))
	}
}

func TestLagOfABusyGroupStaysShort(t *testing.T) {
	var l lag
	var now model.Mono
	for second := range uint64(1000) {
		now = now.Add(time.Second)
		if l.update(now, second/10*10, second+1); l.age(now) > 10*time.Second {
			t.Fatalf("second %d: age %v, although a manifest is saved every 10 s", second, l.age(now))
		}
	}
}
