package sim

import (
	"fmt"
	"strings"
	"time"

	"go.etcd.io/raft/v3"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/core/replica"
	"github.com/tapedeck/tapedeck/core/subscription"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// What a film holds at most of each thing. Of more it keeps each second one, each
// fourth and so on, evenly over the run; Kept and Seen say how many.
const (
	FilmPackets = 40_000 // without those of elections and snapshots
	filmRare    = 20_000 // packets of elections and snapshots
	filmCalls   = 20_000
	filmMarks   = 20_000
	filmLeads   = 20_000
	filmPoints  = 2_048 // of one line
	filmLines   = 512
	filmBars    = 600 // bars of the count of packets
)

// Film keeps what a run does, for views of it: who led what, what was sent, broken
// and asked, how far everybody was. It only watches: the trace's hash is the same
// with a film as without, and without one nothing of it is done.
//
// From and Until bound what is kept of packets and calls to [From, Until); set them
// before the run, to look closely at a part of a long one. Until 0: no end.
type Film struct {
	From, Until time.Duration

	Nodes   []model.NodeID
	Groups  []string // names by number
	Packets Sampled[Packet]
	Rare    Sampled[Packet] // those of elections and snapshots
	Calls   Sampled[*Call]
	Marks   Sampled[Mark]
	Leads   Sampled[*Lead]
	Lines   []*Line
	// Left counts lines that did not fit.
	Left int
	// Bars count all packets, kept or not, by when they were sent.
	Bars Bars
	End  time.Duration

	ids     []model.GroupID // of Groups
	numbers map[model.GroupID]int
	lines   map[lineOf]*Line
	leads   map[leadOf]*Lead
	terms   map[leadOf]uint64 // last seen, of each node's replica
}

// Packet is one between nodes. Fate is "", "lost", or "on its way" when the run ended.
type Packet struct {
	Sent, Got time.Duration // Got: arrived, or was lost
	From, To  int           // nodes by number
	Lost      bool
	Groups    []int // that it speaks of
	Kind      string
	Text      string
}

// Call is a client's, at the node that it was sent to.
type Call struct {
	From, To time.Duration // To is that of the answer; 0: none before the end
	Node     int
	Client   string
	Kind     string
	Text     string
	Outcome  string // "ok", "refused", "unknown"; empty: open
	Answer   string
}

// Mark is something that happens at one moment.
type Mark struct {
	At   time.Duration
	Node int // -1: not one node's
	Kind string
	Text string
	// Group is that of an election, by number; -1: none's.
	Group int
}

// Lead is a time in which a node led a group.
type Lead struct {
	From, To time.Duration // To 0: to the end
	Node     int
	Group    int
	Term     uint64
}

// Line is a count over time: "high watermark" at a node, or "cursor".
type Line struct {
	Kind   string
	Name   string // the partition's, or the subscription's and the partition's
	Group  int
	Node   int // -1: not one node's
	Points Sampled[Point]
	last   Point
}

// Point is one of a line.
type Point struct {
	At    time.Duration
	Value uint64
}

type leadOf struct{ node, group int }

type lineOf struct {
	leadOf
	name string
}

// Sampled is a list that stays within a bound: of more it keeps every Stride-th.
type Sampled[T any] struct {
	Seen, Stride int
	List         []T
}

// Add takes one more; bound is even.
func (s *Sampled[T]) Add(v T, bound int) {
	s.Stride = max(s.Stride, 1)
	if s.Seen++; (s.Seen-1)%s.Stride != 0 {
		return
	}
	s.List = append(s.List, v)
	if len(s.List) < bound {
		return
	}
	half := s.List[:0]
	for i := 0; i < len(s.List); i += 2 {
		half = append(half, s.List[i])
	}
	clear(s.List[len(half):])
	s.List, s.Stride = half, 2*s.Stride
}

// Bars count by time: bar i is [i*Width, (i+1)*Width).
type Bars struct {
	Width      time.Duration
	Sent, Lost []int
}

// Add counts at a moment; when the bars do not reach that far, two become one.
func (b *Bars) Add(at time.Duration, lost bool) {
	if b.Width == 0 {
		b.Width = 10 * time.Millisecond
	}
	for at >= filmBars*b.Width {
		b.Sent, b.Lost = inPairs(b.Sent), inPairs(b.Lost)
		b.Width *= 2
	}
	for i := int(at / b.Width); len(b.Sent) <= i; {
		b.Sent, b.Lost = append(b.Sent, 0), append(b.Lost, 0)
	}
	b.Sent[at/b.Width]++
	if lost {
		b.Lost[at/b.Width]++
	}
}

func inPairs(list []int) []int {
	out := make([]int, (len(list)+1)/2)
	for i, n := range list {
		out[i/2] += n
	}
	return out
}

// Begin is called once, by the world that is to be seen.
func (f *Film) Begin(w *world.World) {
	f.numbers, f.lines = map[model.GroupID]int{}, map[lineOf]*Line{}
	f.leads, f.terms = map[leadOf]*Lead{}, map[leadOf]uint64{}
	w.Net.Watch = func(from, to model.NodeID, data []byte, sent time.Duration, lost bool) {
		f.packet(w, from, to, data, sent, lost)
	}
}

// Finish closes what is open when the run has ended.
func (f *Film) Finish(w *world.World) {
	f.Nodes, f.End = w.IDs, w.Loop.Now
	for i, id := range f.ids {
		for _, n := range w.Nodes {
			if strings.HasPrefix(f.Groups[i], world.Unnamed) {
				f.Groups[i] = world.GroupName(n, id)
			}
		}
	}
	for _, l := range f.Lines {
		l.Points.List = append(l.Points.List, l.last)
	}
}

// outside says that packets and calls of that moment are not kept.
func (f *Film) outside(at time.Duration) bool { return at < f.From || f.Until > 0 && at >= f.Until }

// group is a group's number, and gives it its name as the node knows it.
func (f *Film) group(n *world.Node, id model.GroupID) int {
	if i, known := f.numbers[id]; known {
		return i
	}
	f.numbers[id] = len(f.Groups)
	f.Groups, f.ids = append(f.Groups, world.GroupName(n, id)), append(f.ids, id)
	return len(f.Groups) - 1
}

// Replica takes what a step changed about one replica.
func (f *Film) Replica(n *world.Node, view *replica.View) {
	g := f.group(n, view.Group)
	key, now := leadOf{n.Index, g}, n.World.Loop.Now
	lead := f.leads[key]
	if lead != nil && (view.Role != raft.StateLeader || view.Term != lead.Term) {
		lead.To = now
		delete(f.leads, key)
		lead = nil
	}
	if view.Role == raft.StateLeader && lead == nil {
		lead = &Lead{From: now, Node: n.Index, Group: g, Term: view.Term}
		f.leads[key] = lead
		f.Leads.Add(lead, filmLeads)
	}
	if term := f.terms[key]; view.Term != term {
		f.terms[key] = view.Term
		if view.Role == raft.StateCandidate || view.Role == raft.StatePreCandidate {
			f.mark(now, n.Index, world.KindElection, g, fmt.Sprintf("campaigns for %s in term %d", f.Groups[g], view.Term))
		}
	}
	switch m := view.Machine.(type) {
	case *partition.Machine:
		f.point(now, "high watermark", f.Groups[g], key, uint64(m.HighWatermark()))
	case *subscription.Machine:
		if !view.Leading {
			return
		}
		m.Each(func(_ model.SubscriptionID, s subscription.View) {
			for p := range s.Partitions {
				f.point(now, "cursor", fmt.Sprintf("%s %d", s.Ref, p), leadOf{-1, g}, uint64(s.Partitions[p].Cursor))
			}
		})
	}
}

// Stopped ends what a node led.
func (f *Film) Stopped(n *world.Node) {
	for g := range f.Groups {
		key := leadOf{n.Index, g}
		if lead := f.leads[key]; lead != nil {
			lead.To = n.World.Loop.Now
			delete(f.leads, key)
		}
		delete(f.terms, key)
	}
}

// point adds to a line, if its value changed.
func (f *Film) point(now time.Duration, kind, name string, at leadOf, value uint64) {
	key := lineOf{at, name}
	l := f.lines[key]
	if l == nil {
		if len(f.Lines) >= filmLines {
			f.Left++
			return
		}
		l = &Line{Kind: kind, Name: name, Group: at.group, Node: at.node, last: Point{now, value}}
		f.lines[key] = l
		f.Lines = append(f.Lines, l)
	} else if l.last.Value == value {
		return
	}
	l.last = Point{now, value}
	l.Points.Add(l.last, filmPoints)
}

// mark keeps what the trace says.
func (f *Film) mark(now time.Duration, node int, k world.Kind, group int, text string) {
	f.Marks.Add(Mark{At: now, Node: node, Kind: world.KindNames[k], Text: text, Group: group}, filmMarks)
}

// Elected marks a new leader.
func (f *Film) Elected(n *world.Node, view *replica.View) {
	g := f.group(n, view.Group)
	f.mark(n.World.Loop.Now, n.Index, world.KindElection, g, fmt.Sprintf("leads %s in term %d", f.Groups[g], view.Term))
}

// Says takes a line of the trace; who is a node, or somebody else by name.
func (f *Film) Says(w *world.World, who string, k world.Kind, text string) {
	node := -1
	if n := w.Node(model.NodeID(who)); n != nil {
		node = n.Index
	} else {
		text = who + ": " + text
	}
	f.mark(w.Loop.Now, node, k, -1, text)
}
