package world

import "github.com/tapedeck/tapedeck/node"

// Delay holds back a packet, a response or the completions of one lane of a node, until it ends.
type Delay struct {
	waiting []func()
	ended   bool
}

// journalKey stands for the journal among the lanes.
var journalKey = node.Lane{}

// DelayWork delays the completion of the disk, store or compute work that is running, and of later work
// in its lane. The node's other lanes go on.
func (n *Node) DelayWork() *Delay {
	n.nextDelay = &Delay{}
	return n.nextDelay
}

// DelaySend delays the packet or response that the node is sending. Later ones overtake it.
func (n *Node) DelaySend() *Delay {
	n.sendDelay = &Delay{}
	return n.sendDelay
}

func (n *Node) takeSendDelay() (d *Delay) {
	d, n.sendDelay = n.sendDelay, nil
	return d
}

// End delivers what was held back, in order.
func (d *Delay) End() {
	waiting := d.waiting
	d.waiting, d.ended = nil, true
	for _, run := range waiting {
		run()
	}
}

// delayed reports whether the work that has just run in a lane must wait for its delay.
func (n *Node) delayed(l node.Lane) bool {
	if len(n.delays) == 0 && n.nextDelay == nil {
		return false
	}
	if d := n.delays[l]; d != nil && d.ended {
		delete(n.delays, l)
	}
	if d := n.nextDelay; d != nil && !d.ended && n.delays[l] == nil {
		n.delays[l] = d
	}
	n.nextDelay = nil
	return n.delays[l] != nil
}

// add runs a function when the delay ends, unless the node has stopped by then.
func (d *Delay) add(n *Node, run func()) {
	boot := n.Boot
	d.waiting = append(d.waiting, func() {
		if n.Boot == boot {
			run()
		}
	})
}

// complete passes the result of a lane's work, if any, to the node's thread.
func (n *Node) complete(l node.Lane, k Kind, then func()) {
	switch delayed := n.delayed(l); {
	case then == nil:
	case delayed:
		n.delays[l].add(n, func() { n.continueLater(k, then) })
	default:
		n.continueLater(k, then)
	}
}
