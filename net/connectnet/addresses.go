package connectnet

import (
	"cmp"
	"context"
	"net/http"
	"strconv"

	"connectrpc.com/connect/v2"

	"github.com/tapedeck/tapedeck/core/model"
)

// clusterHeader carries the sender's cluster id. Unlike the header for clients, a node that has not
// joined a cluster yet ignores it.
const clusterHeader = "Tapedeck-From-Cluster"

// memberHeader is "true" if the sender's cluster lists the called node, at the called address.
const memberHeader = "Tapedeck-To-Member"

// SetAlternate gives a peer a second address. Whenever one of the two fails, the other is tried:
// the first may be out of date, or it may be the only route, as through a proxy.
func (n *Net) SetAlternate(node model.Node) {
	p := n.peer(node.ID)
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.alternate == node.Address {
		return
	}
	p.alternate = node.Address
	if p.address != p.primary {
		p.address = node.Address
		if p.cut != nil {
			p.cut()
		}
	}
}

// Address returns the address at which a peer was last reached, or else its first one. It is empty
// for an unknown node.
func (n *Net) Address(id model.NodeID) string {
	p := n.peer(id)
	if p == nil {
		return ""
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return cmp.Or(p.reached, p.primary)
}

// markConnected records that the current address works, and returns it.
func (p *peer) markConnected() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reached = p.address
	return p.address
}

// chooseAddress selects the address for the next attempt.
func (p *peer) chooseAddress(failed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case !failed || p.alternate == "":
	case p.address == p.primary:
		p.address = p.alternate
	default:
		p.address = p.primary
	}
}

func (n *Net) clusterID() string {
	if n.cfg.ClusterID == nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(n.ctx, pingAfter)
	defer cancel()
	return n.cfg.ClusterID(ctx)
}

func (n *Net) isMember(id model.NodeID, address string) string {
	if n.cfg.IsMember == nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(n.ctx, pingAfter)
	defer cancel()
	return strconv.FormatBool(n.cfg.IsMember(ctx, id, address))
}

// checkCluster refuses a node of another cluster, whose peer of the same name once had this address.
func (n *Net) checkCluster(from model.NodeID, h http.Header) error {
	own, theirs := n.clusterID(), h.Get(clusterHeader)
	if theirs == "" || own == "" || own == theirs {
		return nil
	}
	if h.Get(memberHeader) == "true" && n.cfg.Claimed != nil {
		n.cfg.Claimed(from, theirs)
	}
	return connect.Errorf(connect.CodeFailedPrecondition,
		"node %s belongs to another cluster (%s) than node %s (%.32q)", n.cfg.Self, own, from, theirs)
}
