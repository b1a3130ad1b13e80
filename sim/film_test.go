package sim

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// A film only watches: the run is the same.
func TestAFilmChangesNothing(t *testing.T) {
	o := MixedFromSeed(4)
	film := &Film{}
	with, without := Watch(o, View{Film: film}), Run(o, nil)
	if with.Hash != without.Hash || !slices.Equal(with.Points, without.Points) || with.Exit != without.Exit {
		t.Errorf("with a film %016x, without %016x", with.Hash, without.Hash)
	}
	elections := 0
	for _, m := range film.Marks.List {
		if m.Kind == "election" && strings.Contains(m.Text, "leads meta in term") {
			elections++
		}
	}
	lost := slices.ContainsFunc(film.Packets.List, func(p Packet) bool { return p.Lost })
	if len(film.Nodes) != o.Nodes || elections == 0 || !lost || len(film.Leads.List) == 0 {
		t.Errorf("%d nodes, %d elections of meta, a lost packet %v", len(film.Nodes), elections, lost)
	}
	kinds := map[string]bool{}
	for _, c := range film.Calls.List {
		kinds[c.Kind+" "+c.Outcome] = true
	}
	for _, want := range []string{"publish ok", "pull ok", "ack ok"} {
		if !kinds[want] {
			t.Errorf("no %s among the calls", want)
		}
	}
	for _, want := range []string{"high watermark", "cursor"} {
		if !slices.ContainsFunc(film.Lines, func(l *Line) bool {
			return l.Kind == want && l.Points.List[len(l.Points.List)-1].Value > 10
		}) {
			t.Errorf("no %s moves", want)
		}
	}
	if !slices.IsSortedFunc(film.Text(), func(a, b string) int { return strings.Compare(a[:11], b[:11]) }) {
		t.Error("the text is not in order of time")
	}
}

func TestAFilmOfAPartHoldsThatPart(t *testing.T) {
	film := &Film{From: time.Second, Until: 2 * time.Second}
	Watch(Light(4*time.Second), View{Film: film})
	if len(film.Packets.List) == 0 || film.Bars.Sent[len(film.Bars.Sent)-1] == 0 {
		t.Error("nothing was seen")
	}
	for _, p := range film.Packets.List {
		if p.Sent < time.Second || p.Sent >= 2*time.Second {
			t.Errorf("a packet of %v", p.Sent)
		}
	}
}
