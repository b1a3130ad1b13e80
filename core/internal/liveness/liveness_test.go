package liveness

import (
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

var timing = Timing{Interval: 75 * time.Millisecond, Timeout: 300 * time.Millisecond,
	ConfirmTimeout: 600 * time.Millisecond}

// pair is two nodes, each with its view of the other.
type pair struct {
	t       *testing.T
	now     model.Mono
	views   [2]Peer
	cutFrom [2]bool
	shares  bool
	sent    int
}

func newPair(t *testing.T, shares bool) *pair {
	p := &pair{t: t, now: model.Mono(time.Hour), shares: shares}
	for i := range p.views {
		p.views[i].Heard(p.now, timing) // a hello
	}
	return p
}

func (p *pair) run(intervals int) {
	for range intervals {
		p.now = p.now.Add(timing.Interval)
		for from := range p.views {
			p.views[from].Check(p.now, timing, p.shares)
			h, due := p.views[from].Heartbeat(p.now)
			if to := &p.views[1-from]; due && !p.cutFrom[from] {
				p.sent++
				to.Heard(p.now, timing)
				to.Receive(p.now, timing, h)
			}
		}
	}
}

func (p *pair) expect(when string, first, second State) {
	p.t.Helper()
	if a, b := p.views[0].State(), p.views[1].State(); a != first || b != second {
		p.t.Fatalf("%s: the states are %v and %v; want %v and %v", when, a, b, first, second)
	}
}

func TestBothNodesNoticeAOneWayLink(t *testing.T) {
	p := newPair(t, true)
	p.run(20)
	p.cutFrom[0] = true
	p.run(3)
	p.expect("before the timeout", Live, Live)
	p.run(1)
	p.expect("at the timeout", Live, Silent)
	p.run(8)
	p.expect("without confirmations", OneWay, Silent)
	p.cutFrom[0] = false
	p.run(2)
	p.expect("after the repair", Live, Live)
	if got := p.views[0].Failures(); got != 1 {
		t.Errorf("counted %d failures", got)
	}
}

func TestUnrelatedNodesAreWatchedOnDemand(t *testing.T) {
	p := newPair(t, false)
	p.run(100)
	p.expect("without heartbeats", Live, Live)
	p.views[0].Ask(p.now, timing)
	p.run(100)
	if p.sent != 2 {
		t.Errorf("one question cost %d heartbeats", p.sent)
	}
	p.cutFrom[1] = true
	p.views[0].Ask(p.now, timing)
	p.run(5)
	p.expect("after a question without a response", Silent, Live)
}

func TestOwnAbsenceOnlyPostponesTheVerdict(t *testing.T) {
	p := newPair(t, true)
	p.run(20)
	view := &p.views[0]
	for checks := 1; view.State() == Live; checks++ {
		p.now = p.now.Add(time.Minute)
		view.Excuse(p.now, timing, time.Minute-2*timing.Interval)
		view.Check(p.now, timing, true)
		if isEarly, isLate := checks == 1 && view.State() != Live, checks > 4; isEarly || isLate {
			t.Fatalf("the peer is %v at late check %d", view.State(), checks)
		}
	}
}

func TestHeartbeatsOfANewProcessAreNotOutdated(t *testing.T) {
	p := newPair(t, true)
	p.run(20)
	view, early := &p.views[0], Heartbeat{Sent: 1}
	if view.Receive(p.now, timing, early) {
		t.Error("accepted an overtaken heartbeat")
	}
	view.Restart()
	view.Heard(p.now, timing)
	if !view.Receive(p.now, timing, early) || view.State() != Live {
		t.Errorf("the new process is %v, or its heartbeat was ignored", view.State())
	}
}

func TestClaimsAreCompared(t *testing.T) {
	entries := func(side Side, groups ...model.GroupID) (list []Entry) {
		for _, g := range groups {
			list = append(list, Entry{side, Claim{Group: g, Term: 2, Follower: 5}})
		}
		return list
	}
	var a, b Claims
	led, followed := Side{Peer: "b", Led: true}, Side{Peer: "a"}
	a.Replace(nil, entries(led, 9, 7))
	b.Replace(nil, entries(followed, 7, 8))
	released, forgotten := a.Compare("b", b.List(followed))
	if !slices.Equal(released, []Claim{{8, 2, 5}}) || !slices.Equal(forgotten, []Claim{{9, 2, 5}}) ||
		a.Digest(led) == b.Digest(followed) {
		t.Fatalf("released %v and forgotten %v, or the digests are equal", released, forgotten)
	}
	b.Replace(entries(followed, 8), entries(followed, 9))
	if a.Digest(led) != b.Digest(followed) {
		t.Error("equal claims have different digests")
	}
	b.Replace(entries(followed, 7, 9), nil)
	if b.Shares("a") || b.Digest(followed) != 0 {
		t.Error("removed claims have left a trace")
	}
}

func TestListsAreRepeatedEverMoreRarely(t *testing.T) {
	var p Peer
	var sent []int
	for i := range 100 {
		now := model.Mono(time.Hour).Add(time.Duration(i) * timing.Interval)
		if p.NeedsList(now, timing, 1, uint64(2+i/97)) { // the digest changes near the end
			sent = append(sent, i)
		}
	}
	if want := []int{0, 4, 12, 28, 60, 92, 97}; !slices.Equal(sent, want) {
		t.Errorf("lists were sent in the intervals %v; want %v", sent, want)
	}
}
