package gateway

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// namesHost implements producerNamesHost.
type namesHost struct{ requestHost }

func (h namesHost) OpenName(name string, then func(*call.OpenProducerCallResult)) {
	h.g.openThen(h.rq, &call.OpenProducerCall{Name: name},
		func(_ *call.ProducerOpened, r *call.OpenProducerCallResult) { then(r) })
}

func (h namesHost) SendDetached(req call.Request, done func()) {
	a := h.g.newAsk(h.g.ownCalls, model.MetaGroup, req, 0)
	a.deadline = h.g.h.Now().Add(h.g.cfg.LeaderWait)
	a.then = func(call.Response, *model.Error) { done() }
	h.g.try(a)
}
