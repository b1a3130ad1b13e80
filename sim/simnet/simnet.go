// Package simnet is the simulated network between nodes: it delays, loses,
// repeats, reorders and damages packets, cuts and holds links, and tells both ends
// of a broken stream, all by one random source.
//
// Invariants: a packet is delivered as the bytes it was sent as, unless it was drawn
// to be damaged; without a drawn reordering a link delivers in the order sent; a cut
// link delivers nothing sent before or while it is cut; a held one delivers nothing
// until released, then everything, in order. Control packets keep their own order, and
// overtake the others on a link with limited bandwidth.
//
// Units: rates are chances in 10,000; times are virtual.
package simnet

import (
	"bytes"
	"math/rand/v2"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// slowness of a slow link: a millisecond's way takes as long as one around the world.
const slowness = 50

// Options are the network's weather.
type Options struct {
	MinDelay, MaxDelay time.Duration
	Loss               int // of a packet
	Duplicate          int // of a packet: it comes a second time, later
	Reorder            int // of a packet: later ones may overtake it
	Burst              int // of a packet: a delay of ten times the usual
	Damage             int // of a packet: one bit of it arrives as another
	Bandwidth          int // bytes per second in each direction of each link; 0: unlimited
}

// Outside is what the network needs of the world.
type Outside interface {
	After(d time.Duration, run func())
	Now() time.Duration
	// Deliver hands a packet to its receiver; Data is the receiver's.
	Deliver(from, to model.NodeID, data []byte)
	// Down tells a node that its stream with a peer broke.
	Down(at, peer model.NodeID)
}

type linkName struct{ from, to model.NodeID }

// link is one direction between two nodes.
type link struct {
	linkName
	cut     bool
	holding bool
	slow    bool // everything takes slowness times as long
	held    []flight
	data    connection
	control connection
	hole    blackhole
	rate    int    // bytes per second; 0: Options.Bandwidth
	epoch   uint64 // raised by a cut or a reset: what is in flight is lost
}

// flight is a packet under way.
type flight struct {
	data []byte
	sent time.Duration
	conn *connection
}

// arrival is the end of a packet's way. It is used again: most events are one.
type arrival struct {
	flight
	net   *Net
	link  *link
	epoch uint64
	run   func() // its own method
}

// Stats count what happened to packets.
type Stats struct{ Sent, Delivered, Lost, Duplicated, Reordered, Damaged uint64 }

// Net is the network. Links are made at first use.
type Net struct {
	Options
	Stats Stats
	// Watch, if not nil, sees what became of each packet when it is known.
	Watch func(from, to model.NodeID, data []byte, sent time.Duration, lost bool)
	out   Outside
	rand  *rand.Rand
	links map[linkName]*link
	free  []*arrival
}

// New makes a network in which every link works.
func New(o Options, out Outside, r *rand.Rand) *Net {
	return &Net{Options: o, out: out, rand: r, links: map[linkName]*link{}}
}

func (n *Net) link(from, to model.NodeID) *link {
	k := linkName{from, to}
	l := n.links[k]
	if l == nil {
		l = &link{linkName: k}
		n.links[k] = l
	}
	return l
}

func (n *Net) hit(rate int) bool { return n.rand.IntN(10_000) < rate }

func (n *Net) delay() time.Duration {
	d := n.MinDelay
	if spread := int64(n.MaxDelay - n.MinDelay); spread > 0 {
		d += time.Duration(min(n.rand.Int64N(spread), n.rand.Int64N(spread), n.rand.Int64N(spread)))
	}
	return d
}

// Send delivers the packet later, or never. The bytes are the network's from now on.
func (n *Net) Send(from, to model.NodeID, data []byte) {
	l := n.link(from, to)
	n.send(l, Data, &l.data, data)
}

// SendControl is Send on the link's second connection, which does not wait for the first.
func (n *Net) SendControl(from, to model.NodeID, data []byte) {
	l := n.link(from, to)
	n.send(l, Control, &l.control, data)
}

// SendHeartbeat is SendControl on the third connection. Control packets take no time, so only a Blackhole tells the two
// apart.
func (n *Net) SendHeartbeat(from, to model.NodeID, data []byte) {
	l := n.link(from, to)
	n.send(l, Heartbeats, &l.control, data)
}

func (n *Net) send(l *link, on Connection, conn *connection, data []byte) {
	n.Stats.Sent++
	// Every packet draws the same number of times, whatever becomes of it.
	delay, lost, twice := n.delay(), n.hit(n.Loss), n.hit(n.Duplicate)
	loose, burst, again := n.hit(n.Reorder), n.hit(n.Burst), n.delay()
	if l.cut || lost || n.swallows(l, on, len(data)) || !n.admit(l, conn, len(data)) {
		n.lost(l, flight{data, n.out.Now(), conn})
		return
	}
	p := flight{n.damaged(data), n.out.Now(), conn}
	if l.holding {
		conn.bytes += len(data)
		l.held = append(l.held, p)
		return
	}
	switch {
	case l.slow:
		delay *= slowness
	case burst:
		delay *= 10
	}
	at := n.transmit(l, conn, len(data)) + delay
	if loose {
		n.Stats.Reordered++
		at += again
	} else {
		at = max(at, conn.last)
		conn.last = at
	}
	n.deliverAt(l, p, at)
	if twice {
		n.Stats.Duplicated++
		n.deliverAt(l, flight{bytes.Clone(data), p.sent, conn}, at+again)
	}
}

// damaged is the packet, or now and then a copy of it with a bit flipped. A network
// that does no such thing draws nothing for it.
func (n *Net) damaged(data []byte) []byte {
	if n.Damage == 0 || len(data) == 0 || !n.hit(n.Damage) {
		return data
	}
	n.Stats.Damaged++
	data = bytes.Clone(data)
	data[n.rand.IntN(len(data))] ^= 1 << n.rand.IntN(8)
	return data
}

// lost counts one.
func (n *Net) lost(l *link, p flight) {
	n.Stats.Lost++
	if n.Watch != nil {
		n.Watch(l.from, l.to, p.data, p.sent, true)
	}
}

func (n *Net) deliverAt(l *link, p flight, at time.Duration) {
	p.conn.bytes += len(p.data)
	var a *arrival
	if last := len(n.free) - 1; last >= 0 {
		a, n.free = n.free[last], n.free[:last]
	} else {
		a = &arrival{net: n}
		a.run = a.arrive
	}
	a.flight, a.link, a.epoch = p, l, l.epoch
	n.out.After(at-n.out.Now(), a.run)
}

func (a *arrival) arrive() {
	n, l, p, epoch := a.net, a.link, a.flight, a.epoch
	a.flight = flight{}
	n.free = append(n.free, a)
	p.conn.bytes -= len(p.data)
	switch {
	case l.epoch != epoch:
		n.lost(l, p)
	case l.holding:
		p.conn.bytes += len(p.data)
		l.held = append(l.held, p)
	default:
		n.Stats.Delivered++
		if n.Watch != nil {
			n.Watch(l.from, l.to, p.data, p.sent, false)
		}
		n.out.Deliver(l.from, l.to, p.data)
	}
}

// drop forgets what is in flight on a link.
func (n *Net) drop(k linkName) {
	l := n.link(k.from, k.to)
	l.epoch++
	l.data.discard(n.out.Now())
	l.control.discard(n.out.Now())
	for _, p := range l.held {
		p.conn.bytes -= len(p.data)
		if n.Watch != nil {
			n.Watch(k.from, k.to, p.data, p.sent, true)
		}
	}
	l.held = nil
}

// Cut breaks one direction: what is in flight is lost. The sender learns of it
// after a while, as a stream without answers would.
func (n *Net) Cut(from, to model.NodeID) {
	l := n.link(from, to)
	if l.cut {
		return
	}
	l.cut = true
	n.drop(linkName{from, to})
	n.downLater(from, to)
	n.downLater(to, from)
}

// downLater reports a broken stream after a drawn delay, if it is not whole by then.
func (n *Net) downLater(at, peer model.NodeID) {
	d := 20 * n.delay()
	n.out.After(d, func() {
		if n.link(at, peer).cut || n.link(peer, at).cut {
			n.out.Down(at, peer)
		}
	})
}

// CutBoth breaks both directions.
func (n *Net) CutBoth(a, b model.NodeID) {
	n.Cut(a, b)
	n.Cut(b, a)
}

// Slow makes one direction slow.
func (n *Net) Slow(from, to model.NodeID) { n.link(from, to).slow = true }

// Heal mends one direction: it is neither cut nor slow, and has no blackhole.
func (n *Net) Heal(from, to model.NodeID) {
	l := n.link(from, to)
	l.cut, l.slow = false, false
	l.hole.heal()
}

// HealAll mends every link and releases what is held.
func (n *Net) HealAll(nodes []model.NodeID) {
	for _, a := range nodes {
		for _, b := range nodes {
			if a != b {
				n.Heal(a, b)
				n.Release(a, b)
			}
		}
	}
}

// IsCut says whether a direction is broken.
func (n *Net) IsCut(from, to model.NodeID) bool { return n.link(from, to).cut }

// Hold keeps one direction's packets back, those in flight too.
func (n *Net) Hold(from, to model.NodeID) { n.link(from, to).holding = true }

// Release delivers what is held, in order, at once, and holds no more.
func (n *Net) Release(from, to model.NodeID) {
	l := n.link(from, to)
	l.holding = false
	held := l.held
	l.held = nil
	for _, p := range held {
		p.conn.bytes -= len(p.data)
		n.deliverAt(l, p, max(p.conn.last, n.transmit(l, p.conn, len(p.data))))
	}
}

// Held is the number of packets held on a link.
func (n *Net) Held(from, to model.NodeID) int { return len(n.link(from, to).held) }

// Reset breaks the stream between two nodes for a moment: what is in flight
// both ways is lost and both ends hear of it.
func (n *Net) Reset(a, b model.NodeID) {
	for _, k := range [2]linkName{{a, b}, {b, a}} {
		n.drop(k)
		n.out.After(n.delay(), func() { n.out.Down(k.from, k.to) })
	}
}

// NodeDown breaks a stopped node's streams: packets to it are lost, those from
// it still arrive, and then its peers hear of it, as the end of a stream comes last.
func (n *Net) NodeDown(id model.NodeID, peers []model.NodeID) {
	for _, p := range peers {
		if p == id {
			continue
		}
		n.drop(linkName{p, id})
		l := n.link(id, p)
		if l.data.busyUntil > n.out.Now() { // the send queue was in the node's memory
			n.drop(l.linkName)
		}
		d := max(2*n.delay(), max(l.data.last, l.control.last)-n.out.Now())
		n.out.After(d, func() { n.out.Down(p, id) })
	}
}
