package connectnet

import (
	"context"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// Control packets use a second connection to the peer, so that they wait neither in the send queue
// nor in the socket buffers behind data. Every release accepts several connections from one peer.
//
// The control connection is opened on demand and ends with the data connection: a node that cannot
// send entries must not keep its leaderships with heartbeats. While there is none, control packets
// travel with the data.

// SendControl is Send for a packet that may overtake those of Send and SendNow. If now is set, a
// small packet is written on the caller's thread, as by SendNow.
func (n *Net) SendControl(to model.NodeID, packet [][]byte, now bool) {
	p := n.peer(to)
	if p == nil {
		return
	}
	if p.control.open.Load() {
		p = p.control
	} else {
		p.control.rouse()
	}
	if !now || !p.writeNow(packet) {
		p.push(packet)
	}
}

// startControl maintains the control connection to an address until stop is called.
func (p *peer) startControl(address string) (stop func()) {
	c, done := p.control, make(chan struct{})
	c.ctx, c.end = context.WithCancel(p.ctx)
	c.mu.Lock()
	c.address = address
	c.mu.Unlock()
	go func() {
		defer close(done)
		c.runControl()
	}()
	return func() {
		c.end()
		<-done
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
