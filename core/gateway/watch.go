package gateway

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// watchHost implements watch.Host.
type watchHost struct {
	Host
	g *Gateway
}

func (h watchHost) Leader(g model.GroupID) (model.NodeID, bool) { return h.g.leader(g) }
func (h watchHost) Usable(n model.NodeID) bool                  { return h.g.responds(n) }

func (h watchHost) Call(n model.NodeID, g model.GroupID, req call.Request, done func(call.Response, *model.Error)) {
	wait := call.PropertiesOf(req).Wait()
	a := h.g.newAsk(h.g.ownCalls, g, req, wait)
	a.deadline = h.Now().Add(wait + h.g.cfg.LeaderWait)
	a.only = n
	a.failFast = true
	a.then = done
	h.g.try(a)
}
