package gateway

import (
	"fmt"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file is a gateway's part in keeping the catalog's producer names few and current. It issues
// anonymous IDs, which take no name, and renews the names of producers that publish, so that the catalog forgets
// others first.

// maxRenewals bounds the renewals under way. A producer that finds no room is renewed at a later publish.
const maxRenewals = 64

// producerNamesHost is a gateway, acting for one request.
type producerNamesHost interface {
	Catalog() call.Catalog
	Reply(result call.ClientResult, err *model.Error)
	// OpenName opens a name for the request's caller. An error is the request's reply.
	OpenName(name string, then func(*call.OpenProducerCallResult))
	// SendDetached sends a command to the metadata group, and runs done at its end, even after the request's.
	SendDetached(req call.Request, done func())
}

// producerNames is one gateway's. Its zero value is ready.
type producerNames struct {
	issuer   int // numbers the name from which anonymous IDs are made; lower ones have no IDs left
	renewing map[model.ProducerID]bool
}

// openAnonymous replies with a new anonymous ID.
func (s *producerNames) openAnonymous(h producerNamesHost, c *call.OpenProducerCall) {
	if c.Fence {
		h.Reply(nil, model.Invalid("fence", "cannot be set with anonymous; only a name has earlier producers"))
		return
	}
	number := s.issuer
	h.OpenName(fmt.Sprintf("anonymous-producers.%d", number), func(issuer *call.OpenProducerCallResult) {
		if id, ok := model.AnonymousProducer(issuer.ID, issuer.Epoch); ok {
			h.Reply(&call.OpenProducerCallResult{ID: id, Epoch: 1}, nil)
			return
		}
		if _, canIssue := model.AnonymousProducer(issuer.ID, 1); !canIssue {
			// Dozens of restores have skipped all the IDs that fit.
			h.OpenName(c.Name, func(opened *call.OpenProducerCallResult) { h.Reply(opened, nil) })
			return
		}
		s.issuer = max(s.issuer, number+1)
		s.openAnonymous(h, c)
	})
}

// Due returns the named producer that a publish with the given ID should renew, if any.
func (s *producerNames) Due(c call.Catalog, producer model.ProducerID) (model.ProducerID, bool) {
	if c == nil || producer == 0 {
		return 0, false
	}
	id, isDue := c.ProducerToRenew(producer)
	if !isDue || s.renewing[id] || len(s.renewing) >= maxRenewals {
		return 0, false
	}
	return id, true
}

// Renew renews a name that is due. The publish does not wait for it, and after a failure a later one tries again.
func (s *producerNames) Renew(h producerNamesHost, id model.ProducerID) {
	if s.renewing == nil {
		s.renewing = map[model.ProducerID]bool{}
	}
	s.renewing[id] = true
	h.SendDetached(&call.RenewProducer{ID: id}, func() { delete(s.renewing, id) })
}

// renewals is the number of renewals under way.
func (s *producerNames) renewals() int { return len(s.renewing) }
