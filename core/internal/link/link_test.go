package link

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
)

func TestLateResponseConfirmsOnlyEarlierBytes(t *testing.T) {
	var l Link
	var w Window
	send := func(bytes int, now model.Mono) Mark {
		w.Add(bytes)
		w.Advance(&l, 10)
		probe, ok := l.NextProbe(now)
		if !ok {
			t.Fatalf("no probe after %d bytes at %d", bytes, now)
		}
		return probe
	}
	confirm := func(probe Mark, want int) {
		l.Confirm(probe)
		if w.Advance(&l, 10); w.Bytes() != want {
			t.Fatalf("%d bytes in transit after probe %d; want %d", w.Bytes(), probe, want)
		}
	}
	first := send(100, 0)
	if _, ok := l.NextProbe(1); ok {
		t.Fatal("the probe was repeated at once")
	}
	resent := send(0, model.Mono(probeInterval))
	confirm(first, 0)
	next := send(50, model.Mono(probeInterval))
	confirm(resent, 50)
	confirm(next+1, 50) // never sent
	confirm(next, 0)
}

func TestResetDrainsEveryMark(t *testing.T) {
	var l Link
	m := l.Mark()
	l.Reset()
	if _, ok := l.NextProbe(0); ok || !l.Drained(m) || l.Drained(l.Mark()) {
		t.Errorf("after a reset: %+v", l)
	}
}
