package connectnet

import (
	"context"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// Control packets use a second connection to the peer, so that they wait neither in the send queue
// nor in the socket buffers behind data. Heartbeats use a third, because a busy node has many control
// packets. Every release accepts several connections from one peer.
//
// These connections are opened on demand and end with the data connection: a node that cannot
// send entries must not keep its leaderships with heartbeats. While one is missing, its packets
// travel on the next best.

// SendControl is Send for a packet that may overtake those of Send and SendNow. If now is set, a
// small packet is written on the caller's thread, as by SendNow.
func (n *Net) SendControl(to model.NodeID, packet [][]byte, now bool) {
	if p := n.peer(to); p != nil {
		p.control.orElse(p).offer(packet, now)
	}
}

// SendHeartbeat is SendNow for a packet that may overtake all others.
func (n *Net) SendHeartbeat(to model.NodeID, packet [][]byte) {
	if p := n.peer(to); p != nil {
		p.heartbeats.orElse(p.control.orElse(p)).offer(packet, true)
	}
}

// orElse returns the sender of an additional connection if that is open. Otherwise it asks for the connection.
func (p *peer) orElse(fallback *peer) *peer {
	if p.open.Load() {
		return p
	}
	p.rouse()
	return fallback
}

func (p *peer) offer(packet [][]byte, now bool) {
	if !now || !p.writeNow(packet) {
		p.push(packet)
	}
}

// newExtra returns the sender of an additional connection.
func (p *peer) newExtra() *peer {
	return &peer{net: p.net, id: p.id, wake: make(chan struct{}, 1), client: p.newStreamClient()}
}

// startControl maintains the additional connections to an address until stop is called.
func (p *peer) startControl(address string) (stop func()) {
	ctx, cancel := context.WithCancel(p.ctx)
	var running sync.WaitGroup
	for _, c := range []*peer{p.control, p.heartbeats} {
		c.ctx = ctx
		c.mu.Lock()
		c.address = address
		c.mu.Unlock()
		running.Go(c.runControl)
	}
	return func() {
		cancel()
		running.Wait()
	}
}

func (p *peer) runControl() {
	defer p.client.CloseIdleConnections()
	for {
		select {
		case <-p.ctx.Done():
			return
		case <-p.wake:
		}
		err := p.send(func() { p.open.Store(true) })
		wasOpen := p.open.Swap(false)
		p.clear()
		if p.ctx.Err() != nil {
			return
		}
		p.net.cfg.Log.Debug("control connection to peer is down", "peer", p.id, "cause", err)
		if wasOpen {
			p.net.cfg.Down(p.id)
		}
		select {
		case <-p.ctx.Done():
		case <-time.After(backoffMax):
		}
	}
}

// sharesQueue reports whether control packets can be in this sender's queue.
func (p *peer) sharesQueue() bool { return p.control == nil || !p.control.open.Load() }

func (p *peer) queued() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.bytes
}
