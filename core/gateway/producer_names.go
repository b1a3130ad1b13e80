package gateway

import (
	"fmt"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

// maxRenewals bounds the renewals under way. A producer that finds no room is renewed at a later publish.
const maxRenewals = 64

// producerNames is a gateway's state for the names in the catalog.
type producerNames struct {
	issuer   int // numbers the name from which anonymous IDs are made; lower ones have no IDs left
	renewing map[model.ProducerID]bool
}

// openAnonymous replies with a new anonymous ID. Nodes before cluster version 3 would refuse that, so it then opens
// the call's name, as a node before 0.7.0 does.
func openAnonymous(g *Gateway, rq *request, c *call.OpenProducerCall) {
	openName := func() {
		g.openThen(rq, c, func(_ *call.ProducerOpened, r *call.OpenProducerCallResult) { g.reply(rq, r, nil) })
	}
	if c.Fence {
		g.reply(rq, nil, model.Invalid("fence", "cannot be set with anonymous; only a name has earlier producers"))
		return
	}
	if c.Name != "" && compat.Active(g.h.Catalog()) < compat.V3 {
		openName()
		return
	}
	g.requireFeature(rq, compat.Feature{Name: "an anonymous producer", Since: compat.V3}, func() {
		number := g.names.issuer
		issuer := &call.OpenProducerCall{Name: fmt.Sprintf("anonymous-producers.%d", number)}
		g.openThen(rq, issuer, func(o *call.ProducerOpened, _ *call.OpenProducerCallResult) {
			if id, ok := model.AnonymousProducer(o.ID, o.Epoch); ok {
				g.reply(rq, &call.OpenProducerCallResult{ID: id, Epoch: 1}, nil)
				return
			}
			if _, canIssue := model.AnonymousProducer(o.ID, 1); !canIssue {
				openName() // dozens of restores have skipped all the IDs that fit
				return
			}
			g.names.issuer = max(g.names.issuer, number+1)
			openAnonymous(g, rq, c)
		})
	})
}

type renewingCatalog interface {
	ProducerToRenew(id model.ProducerID) (model.ProducerID, bool)
}

// renewName keeps the catalog from forgetting the name of a producer that publishes. The publish does not wait.
func renewName(g *Gateway, producer model.ProducerID) {
	catalog, ok := g.h.Catalog().(renewingCatalog)
	if !ok {
		return
	}
	id, isDue := catalog.ProducerToRenew(producer)
	if !isDue || g.names.renewing[id] || len(g.names.renewing) >= maxRenewals {
		return
	}
	g.names.renewing[id] = true
	a := g.newAsk(g.ownCalls, model.MetaGroup, &call.RenewProducer{ID: id}, 0)
	a.deadline = g.h.Now().Add(g.cfg.LeaderWait)
	a.then = func(call.Response, *model.Error) { delete(g.names.renewing, id) } // a later publish tries again
	g.try(a)
}
