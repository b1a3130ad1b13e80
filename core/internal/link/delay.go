package link

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

const (
	// maxDelay is the time in the network from which a packet counts as delayed.
	maxDelay = time.Second
	// backlogFor is how long after a silence its packets are expected. TCP resumes each connection at its own time.
	// The limit also bounds the effect of a sender's clock that was set back during the silence.
	backlogFor = 5 * time.Second
)

// Delay recognizes the packets that a peer sent while nothing got through. TCP delivers them once the link works
// again. It compares the peer's clock only with itself, so the nodes' clocks need not agree.
type Delay struct {
	lastArrival model.Mono // 0: none yet
	lastSent    model.Wall
	// Packets that were sent before sentBefore and arrive before until are delayed.
	sentBefore model.Wall
	until      model.Mono
}

// Observe takes each packet's arrival and the time in its header, and reports whether the packet is delayed.
func (d *Delay) Observe(now model.Mono, sent model.Wall) (delayed bool) {
	if silence := now.Sub(d.lastArrival); d.lastArrival != 0 && silence > maxDelay {
		// The peer's clock has advanced by at least the silence since it sent the last packet.
		d.sentBefore = d.lastSent + model.Wall(silence-maxDelay)
		d.until = now.Add(backlogFor)
	}
	d.lastArrival = now
	d.lastSent = sent
	return now < d.until && sent < d.sentBefore
}
