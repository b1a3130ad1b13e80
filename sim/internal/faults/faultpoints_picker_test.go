package faults

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/world"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

// Of 20 kinds, one makes up 97% of the operations. It must not attract the faults.
func TestRareKindsAreHitAsOftenAsCommonOnes(t *testing.T) {
	hits := map[string]int{}
	for seed := range uint64(300) {
		w := world.New(config.Calm(seed), world.View{})
		in := startInjector(w, time.Second, func(config.Strike) {}, func(f config.Strike) { hits[f.On]++ })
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
	for _, f := range AllAtPoints(map[string]uint64{"disk/sync/journal": 2, "step/elected/meta": 1}) {
		got = append(got, f.String())
	}
	if len(got) != 11 || got[4] != "strike crash on=step/elected/meta nth=1 for=1s unsynced=torn" ||
		got[8] != "strike error on=disk/sync/journal nth=2 draw=2" {
		t.Errorf("got %q", got)
	}
}

func TestALastingErrorFailsOneKindToOnePeer(t *testing.T) {
	w := world.New(config.Calm(1), world.View{})
	in := startInjector(w, 0, func(config.Strike) {}, func(config.Strike) {})
	in.Plan(config.Strike{Kind: config.StrikeError, On: "send/MsgApp", Nth: 1, For: time.Second, OnPeer: true})
	for _, c := range []struct {
		after    time.Duration
		verb     string
		from, to int
		fails    bool
	}{{0, "MsgApp", 0, 1, true}, {0, "MsgApp", 2, 1, true}, {0, "MsgApp", 0, 2, false}, {0, "MsgVote", 0, 1, false},
		{time.Second, "MsgApp", 0, 1, false}} {
		w.Loop.Now += c.after
		op := world.Operation{OperationKind: world.OperationKind{Class: world.ClassSend, Verb: c.verb},
			Node: w.Nodes[c.from], Peer: w.Nodes[c.to]}
		if fails := in.observe(op) == simdisk.Fails; fails != c.fails {
			t.Errorf("%+v: fails is %t", c, fails)
		}
	}
}
