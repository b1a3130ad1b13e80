package tlsnet

// turn is a handshake's right to compute. It never lasts while the handshake waits for the network.
//
// Go's scheduler is fair among goroutines, so a burst of hundreds of handshakes would delay a node's heartbeats by
// more than an election timeout. The methods do nothing on a nil receiver.
type turn struct {
	slots chan struct{} // shared by a listener's connections
	held  bool
}

func (t *turn) begin() {
	if t != nil && !t.held {
		t.slots <- struct{}{}
		t.held = true
	}
}

func (t *turn) end() {
	if t != nil && t.held {
		<-t.slots
		t.held = false
	}
}
