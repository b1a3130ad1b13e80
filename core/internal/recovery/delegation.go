package recovery

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	// maxHops bounds the passing on of a request. Each node finds one with newer metadata, unless a leader changes.
	maxHops = 4
	// repeatDelegationAfter replaces a request or response that was lost, and shows that the caller still waits.
	repeatDelegationAfter = time.Second
)

// delegation is an operation that another node leads.
type delegation struct {
	to      model.NodeID
	firstID uint64 // later requests of the operation all go to that node
	askAt   model.Mono
}

func (o *operation) delegate(to model.NodeID) *model.Error {
	if o.request.Hops >= maxHops {
		return unavailable("the leader of the metadata is changing; try again")
	}
	o.request.Hops++
	o.stage = delegated
	o.delegation = delegation{to: to, firstID: o.service.lastAsk + 1}
	return o.repeatDelegation()
}

// delegateToAnyMember is for a node with an empty data directory, such as a lost one that was started again.
func (o *operation) delegateToAnyMember() *model.Error {
	h := o.service.host
	for _, c := range o.service.contacts() {
		if c.Node != h.Self() && c.Disk != 0 && !c.Empty {
			return o.delegate(c.Node)
		}
	}
	if h.Uptime() < Silence {
		return nil
	}
	return refused("node %s has no copy of the metadata, and reaches no node that has; use a survivor", h.Self())
}

func (o *operation) repeatDelegation() *model.Error {
	h, d := o.service.host, &o.delegation
	if h.Contact(d.to).Disk == 0 {
		return o.interrupted("node " + string(d.to) + ", which has the newest metadata, does not respond")
	}
	if h.Now() >= d.askAt {
		d.askAt = h.Now().Add(repeatDelegationAfter)
		o.service.ask(d.to, new(o.request))
	}
	return nil
}

func (o *operation) takeDelegated(id uint64, resp call.Response, err *model.Error) {
	plan, isPlan := resp.(*call.RecoveryPlan)
	isCurrent := id >= o.delegation.firstID
	if isCurrent && (err != nil || isPlan) {
		o.finish(plan, err)
	}
}
