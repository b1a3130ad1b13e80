package upgrade

import (
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	silence    = 5 * time.Second
	answersDue = model.Mono(2 * time.Second)

	asking   = "asking the other nodes"
	outdated = "an earlier release still runs on "
)

var (
	waiting  = Advertisement{Supported: compat.V8, Prepared: compat.V6}
	marked   = Advertisement{Supported: compat.V8, Prepared: compat.V7}
	release6 = Advertisement{Supported: compat.V6, Prepared: compat.V6}
)

// newWait is that of node a. The voters are a, b and c, and d is a member without a vote.
func newWait() *FloorWait {
	w := &FloorWait{Self: "a", Nodes: []model.NodeID{"a", "b", "c", "d"}, Silence: silence, AnswersDue: answersDue}
	for _, n := range w.Nodes[:3] {
		w.Voters = append(w.Voters, model.Replica{Node: n, Disk: process(n, 1).Disk})
	}
	return w
}

func process(n model.NodeID, boot uint64) model.Incarnation {
	return model.Incarnation{Disk: model.DiskID(n[0]), Boot: boot}
}

// wantObstacle expects an obstacle that contains a text, or none if that is empty.
func wantObstacle(t *testing.T, w *FloorWait, now model.Mono, want string) {
	t.Helper()
	if got := w.Obstacle(now); (got == "") != (want == "") || !strings.Contains(got, want) {
		t.Errorf("the obstacle is %q, want %q", got, want)
	}
}

func TestObstacle(t *testing.T) {
	type hellos = map[model.NodeID]Advertisement
	for name, c := range map[string]struct {
		heard       hellos
		early, late string // before and from answersDue
	}{
		"alone":                      {nil, "waiting for b, c;", "waiting for b, c;"},
		"only a member without vote": {hellos{"d": waiting}, "waiting for b, c;", "waiting for b, c;"},
		"a majority":                 {hellos{"b": waiting}, asking, ""},
		"all voters":                 {hellos{"b": waiting, "c": waiting}, asking, ""},
		"all members":                {hellos{"b": waiting, "c": waiting, "d": waiting}, "", ""},
		"a marked peer":              {hellos{"d": marked}, "", ""},
		"marked beside an old one":   {hellos{"b": release6, "c": marked}, "", ""},
		"0.7.0 at the floor":         {hellos{"b": {Supported: compat.V7, Prepared: compat.V7}}, "", ""},
		"0.7.0 below the floor": {hellos{"b": {Supported: compat.V7, Prepared: compat.V6}},
			outdated + "b,", outdated + "b,"},
		"0.1.0":                        {hellos{"b": {}}, outdated + "b,", outdated + "b,"},
		"old ones beside a majority":   {hellos{"b": waiting, "c": release6, "d": release6}, "on c, d,", "on c, d,"},
		"an old one that is no member": {hellos{"b": waiting, "x": release6}, asking, ""},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWait()
			for n, a := range c.heard {
				w.Heard(0, n, process(n, 1), a)
			}
			wantObstacle(t, w, answersDue-1, c.early)
			wantObstacle(t, w, answersDue, c.late)
		})
	}
}

func TestASingleNodeDoesNotWait(t *testing.T) {
	w := newWait()
	w.Nodes, w.Voters = w.Nodes[:1], w.Voters[:1]
	wantObstacle(t, w, 0, "")
}

func TestHalfOfTheVotersIsNoMajority(t *testing.T) {
	w := newWait()
	w.Voters = w.Voters[:2]
	wantObstacle(t, w, answersDue, "waiting for b;")
}

func TestAVoterWithAnotherDirectoryDoesNotCount(t *testing.T) {
	w := newWait()
	w.Heard(0, "b", model.Incarnation{Disk: 1, Boot: 1}, Advertisement{Supported: compat.V8})
	wantObstacle(t, w, answersDue, "waiting for b, c;")
}

func TestAHelloCountsUntilItsNodeIsSilent(t *testing.T) {
	w := newWait()
	w.Heard(0, "c", process("c", 1), release6)
	w.Heard(answersDue, "b", process("b", 1), waiting)
	wantObstacle(t, w, model.Mono(silence)-1, outdated+"c,")
	wantObstacle(t, w, model.Mono(silence), "")
	wantObstacle(t, w, answersDue.Add(silence), "waiting for b, c;")
}

func TestOnlyTheLatestProcessOfANodeCounts(t *testing.T) {
	w := newWait()
	w.Heard(0, "b", process("b", 1), release6)
	w.Heard(1, "b", process("b", 2), waiting)
	w.Heard(2, "b", process("b", 1), release6) // a delayed packet
	wantObstacle(t, w, answersDue, "")

	w.Heard(3, "b", process("b", 3), release6) // it was rolled back
	wantObstacle(t, w, answersDue, outdated+"b,")
}
