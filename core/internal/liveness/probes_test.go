package liveness

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// probedPair passes heartbeats at once, and the first node's probes unless their lane loses them.
type probedPair struct {
	*pair
	loses      [Lanes]bool
	isPaused   bool // the second node
	sentProbes int
}

func (p *probedPair) run(d time.Duration) {
	t := timing
	t.Probes = true
	for end := p.now.Add(d); p.now < end; {
		p.now = p.now.Add(t.Interval)
		for from := range p.views {
			view, to := &p.views[from], &p.views[1-from]
			view.Check(p.now, t, p.shares)
			for lane, due := range view.Probe(p.now, t) {
				if due {
					p.sentProbes++
				}
				if due && !p.loses[lane] && !p.isPaused {
					view.Prove(p.now, Lane(lane))
				}
			}
			if h, due := view.Heartbeat(p.now); due && !p.isPaused {
				to.Heard(p.now, t)
				to.Receive(p.now, t, h)
			}
		}
	}
}

func TestALaneThatLosesProbesStallsBothEnds(t *testing.T) {
	for lane := range Lanes {
		for _, shares := range []bool{true, false} {
			p := &probedPair{pair: newPair(t, shares)}
			p.loses[lane] = true
			p.run(time.Minute)
			p.expect("without a reason to probe", Live, Live)
			p.views[0].Close()
			p.views[0].Heard(p.now, timing)
			p.run(2 * time.Second)
			p.expect("after two probes", Live, Live)
			p.run(2 * time.Second)
			p.expect("after three probes", Stalled, Stalled)
			if until := p.views[1].LiveUntil(); until > p.now {
				t.Errorf("followers wait until %v for a stalled leader", until)
			}
			p.views[0].Close()
			p.views[0].Heard(p.now, timing)
			p.expect("on a new connection", Stalled, Stalled)
			p.loses[lane] = false
			p.run(1500 * time.Millisecond)
			p.expect("after the repair", Live, Live)
		}
	}
}

func TestAPauseFailsAtMostOneProbe(t *testing.T) {
	p := &probedPair{pair: newPair(t, true)}
	p.run(time.Second)
	p.isPaused = true
	p.views[0].Doubt(p.now)
	p.run(time.Minute)
	p.isPaused = false
	p.run(time.Second)
	p.expect("after the pause", Live, Live)
	if p.sentProbes != 2 || p.views[0].Failures() != 1 {
		t.Errorf("%d probes and %d failures", p.sentProbes, p.views[0].Failures())
	}
}

func TestSlowDataCausesFewProbesAndNoStall(t *testing.T) {
	p := &probedPair{pair: newPair(t, true)}
	p.loses[DataLane] = true
	for range 60 {
		p.views[0].Doubt(p.now)
		p.run(time.Second)
		p.expect("while commits wait", Live, Live)
	}
	if p.sentProbes > 13 {
		t.Errorf("%d probes in a minute", p.sentProbes)
	}
}

func TestALinkIsCutWhileItOftenFails(t *testing.T) {
	var l Link
	observe := func(d time.Duration, fails, wantCut bool) {
		t.Helper()
		for range d / timing.Interval {
			l.Observe(timing.Interval, fails)
		}
		if l.IsCut() != wantCut {
			t.Fatalf("after %v with fails=%t, the link is cut: %t", d, fails, l.IsCut())
		}
	}
	for range 10 {
		observe(2*time.Second, true, false)
		l.Restart()
	}
	observe(2*time.Second, true, false)
	observe(7*time.Second, false, false)
	observe(4*time.Second, true, true)
	for range 10 {
		observe(4*time.Second, false, true)
		observe(2*time.Second, true, true)
		l.Restart()
	}
	observe(13*time.Second, false, false)
}

func TestReportsAreFrequentOnlyWhileNodesDisagree(t *testing.T) {
	now := model.Mono(time.Hour)
	var r Reporter
	var l Link
	sentIn := func(d time.Duration, own Report, peers *Report) (sent int) {
		for end := now.Add(d); now < end; now = now.Add(100 * time.Millisecond) {
			if peers != nil {
				l.Receive(now, *peers)
			}
			r.Update(now, own, false)
			if r.Send(now, &l) {
				sent++
			}
		}
		return sent
	}
	lacksD := Report{Unreached: []model.NodeID{"d"}}
	for _, step := range []struct {
		when  string
		own   Report
		peers *Report
		want  int
	}{
		{"all is well", Report{}, nil, 0},
		{"a node has just failed", lacksD, &lacksD, 6},
		{"it stays down", lacksD, &lacksD, 2},
		{"the peer lacks another node too", lacksD, &Report{Unreached: []model.NodeID{"b", "d"}}, 10},
		{"both have returned", Report{}, &Report{}, 1},
	} {
		if got := sentIn(10*time.Second, step.own, step.peers); got != step.want {
			t.Errorf("%s: %d reports in 10 s; want %d", step.when, got, step.want)
		}
	}
}
