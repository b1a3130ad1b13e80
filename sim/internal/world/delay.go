package world

import "github.com/tapedeck/tapedeck/node"

// Delay holds back the completions of one lane of a node, in order, until it ends.
type Delay struct {
	waiting []func()
	ended   bool
}

// journalKey stands for the journal among the lanes.
var journalKey = node.Lane{}

// DelayWork delays the completion of the disk or store work that is running, and of later work
// in its lane. The node's other lanes go on.
func (n *Node) DelayWork() *Delay {
	n.nextDelay = &Delay{}
	return n.nextDelay
}

// End delivers the completions.
func (d *Delay) End() {
	waiting := d.waiting
	d.waiting, d.ended = nil, true
	for _, run := range waiting {
		run()
	}
}

// delayed reports whether the work that has just run in a lane must go to postpone.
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

func (n *Node) postpone(l node.Lane, complete func()) {
	boot := n.Boot
	n.delays[l].waiting = append(n.delays[l].waiting, func() {
		if n.Boot == boot {
			complete()
		}
	})
}

// complete passes the result of a lane's work, if any, to the node's thread.
func (n *Node) complete(l node.Lane, k Kind, then func()) {
	switch delayed := n.delayed(l); {
	case then == nil:
	case delayed:
		n.postpone(l, func() { n.continueLater(k, then) })
	default:
		n.continueLater(k, then)
	}
}
