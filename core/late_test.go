package core

import (
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/internal/nodelimit"
	"github.com/tapedeck/tapedeck/core/model"
)

// lateRig runs a rig's nodes as hosts with too little processor time do: each step
// takes a while, by what is in it, and what arrives meanwhile waits its turn. A Tick
// comes when all has been taken up that had arrived at the moment asked for.
type lateRig struct {
	*rig
	hosts map[model.NodeID]*lateHost
	slow  time.Duration // that a raft message, read or written, takes
	most  int           // the longest that an inbox has been, in events
	skim  Skimmer
}

type lateHost struct {
	*rigNode
	free    model.Mono // the step under way ends
	inbox   []lateEvent
	turn    int  // events of the inbox that are taken up before the next Tick
	ticks   bool // it ends with one
	taken   model.Mono
	written model.Mono
}

type lateEvent struct {
	at model.Mono
	ev Event // nil: the journal is durable up to here
}

func newLateRig(r *rig) *lateRig {
	l := &lateRig{rig: r, hosts: map[model.NodeID]*lateHost{}}
	for id, n := range r.nodes {
		l.hosts[id] = &lateHost{rigNode: n, free: r.now}
	}
	return l
}

// next is when a host takes something up.
func (h *lateHost) next() model.Mono {
	at := h.wake
	if len(h.inbox) > 0 {
		at = min(at, h.inbox[0].at)
	}
	if h.turn > 0 || h.ticks {
		at = h.free
	}
	return max(at, h.free)
}

func (l *lateRig) run(d time.Duration) {
	for end := l.now.Add(d); ; {
		h := l.hosts[l.names[0]]
		for _, id := range l.names[1:] {
			if l.hosts[id].next() < h.next() {
				h = l.hosts[id]
			}
		}
		if h.next() >= end {
			l.now = end
			return
		}
		l.now = max(l.now, h.next())
		l.step(h)
	}
}

// step lets a host take one event up.
func (l *lateRig) step(h *lateHost) {
	if h.turn == 0 && !h.ticks {
		h.taken = l.now
		for h.turn < len(h.inbox) && h.inbox[h.turn].at <= l.now {
			h.turn++
		}
		if h.ticks = h.wake <= l.now; h.ticks {
			h.wake = model.Never
		}
	}
	l.most = max(l.most, len(h.inbox))
	var ev Event = Tick{Behind: l.now.Sub(h.taken)}
	if h.turn > 0 {
		ev = h.inbox[0].ev
		h.inbox = h.inbox[1:]
		h.turn--
	} else {
		h.ticks = false
	}
	cost := 50 * time.Microsecond
	if p, ok := ev.(Packet); ok {
		cost += l.raft(p.Data)
	}
	h.rigNode.step(ev)
	cost += time.Duration(2*count[JournalAppend](h.rigNode)) * l.slow
	for _, p := range l.wire {
		cost += l.raft(p.data)
	}
	h.free = l.now.Add(cost)
	for _, p := range l.wire {
		if to := l.hosts[p.to]; to != nil && (l.cut == nil || !l.cut(p.from, p.to)) {
			to.put(lateEvent{h.free.Add(100 * time.Microsecond), Packet{From: p.from, Data: p.data}})
		}
	}
	l.wire = nil
	if h.done < h.sequence && h.written <= h.free {
		h.written = h.free.Add(2 * time.Millisecond)
		h.done = h.sequence
		h.put(lateEvent{h.written, JournalDone{Upto: h.sequence}})
	}
}

// raft is how long a packet's raft messages take.
func (l *lateRig) raft(packet []byte) time.Duration {
	heads, err := l.skim.Packet(packet)
	if err != nil {
		l.t.Fatal(err)
	}
	return time.Duration(len(heads)) * l.slow
}

func (h *lateHost) put(e lateEvent) {
	i := len(h.inbox)
	for i > h.turn && h.inbox[i-1].at > e.at {
		i--
	}
	h.inbox = slices.Insert(h.inbox, i, e)
}

// leaderless counts the groups that nobody leads who is heard.
func (l *lateRig) leaderless() (n int) {
	for _, m := range l.nodes["n1"].s.members {
		if !slices.ContainsFunc(l.names, func(id model.NodeID) bool {
			return (l.cut == nil || !l.cut(id, "n1")) && l.nodes[id].s.byGroup[m.id].r.Leading()
		}) {
			n++
		}
	}
	return n
}

// waiting is how many journal records a node has under way.
func (l *lateRig) waiting() (most int) {
	for _, id := range l.names {
		most = max(most, len(l.nodes[id].s.journal.queue))
	}
	return most
}

// Nodes that have too little processor time for a while keep what leaders they can, and
// are well as soon as they have enough again: elections do not feed themselves, and
// nothing piles up. The same nodes get over the loss of one that leads a third of all.
func TestElectionsDoNotFeedThemselves(t *testing.T) {
	const partitions = 200
	r := newRig(t, 3, Limits{})
	r.startAll()
	r.createTopic("orders", partitions, 3)
	r.run(15 * time.Second)
	l := newLateRig(r)
	// Heartbeats alone take a third of the time, then more than there is, then a third.
	const enough, tooLong = 400 * time.Microsecond, 1600 * time.Microsecond
	for _, l.slow = range []time.Duration{enough, tooLong, enough} {
		for range 5 {
			l.run(time.Second)
			if n := l.waiting(); n > 3*partitions {
				t.Fatalf("%v a message: %d journal records wait", l.slow, n)
			}
		}
	}
	if n := l.leaderless(); n > 0 {
		t.Errorf("%d groups have no leader five seconds after the nodes had time again", n)
	}
	l.cut = func(from, to model.NodeID) bool { return from == "n2" || to == "n2" }
	l.run(5 * time.Second)
	if n := l.leaderless(); n > 0 || l.most > 10*partitions {
		t.Errorf("five seconds after n2 was heard last %d groups have no leader; up to %d events waited", n, l.most)
	}
}

// Groups that cannot get a leader take no turn from those that can.
func TestHopelessCampaignsTakeNoTurn(t *testing.T) {
	r := newRig(t, 3, Limits{})
	r.startAll()
	r.createTopic("orders", 3*nodelimit.MaxCampaigns, 3)
	r.run(15 * time.Second)
	r.cut = func(_, to model.NodeID) bool { return to == "n1" }
	n1 := r.nodes["n1"]
	n1.step(PeerDown{Peer: "n2"})
	n1.step(PeerDown{Peer: "n3"})
	r.run(time.Second)
	if n := len(n1.s.runQueue.elections.Waiting); n > 0 {
		t.Errorf("%d groups wait for others that nobody can vote for", n)
	}
}
