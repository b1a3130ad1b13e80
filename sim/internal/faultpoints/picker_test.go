package faultpoints

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// Of 20 kinds, one makes up 97% of the operations. It must not attract the faults.
func TestRareKindsAreHitAsOftenAsCommonOnes(t *testing.T) {
	hits := map[string]int{}
	for seed := range uint64(300) {
		w := world.New(config.Calm(seed), world.View{})
		in := Start(w, time.Second, func(config.Strike) {}, func(f config.Strike) { hits[f.On]++ })
		for i := range 800 {
			w.Loop.Now += 10 * time.Millisecond
			op := world.Operation{OperationKind: world.OperationKind{Class: world.ClassStep, Verb: "common"}, Node: w.Nodes[0]}
			if i%40 == 39 {
				op.Verb, op.Node = string(rune('a'+i/40)), w.Nodes[1]
			}
			in.observe(op)
		}
	}
	if common, rare := hits["step/common"], hits["step/k"]; common == 0 || rare < common/2 {
		t.Errorf("a kind that occurs once got %d faults, and one that occurs 780 times got %d", rare, common)
	}
}

func TestAllCoversEveryOperationOnce(t *testing.T) {
	var got []string
	for _, f := range All(map[string]uint64{"disk/sync/journal": 2, "step/elected/meta": 1}) {
		got = append(got, f.String())
	}
	if len(got) != 11 || got[4] != "strike crash on=step/elected/meta nth=1 for=1s unsynced=torn" ||
		got[8] != "strike error on=disk/sync/journal nth=2 draw=2" {
		t.Errorf("got %q", got)
	}
}
