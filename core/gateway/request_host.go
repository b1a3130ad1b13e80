package gateway

import (
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// requestHost implements kafkagroup.Host, dlq.RequestHost and schedule.RequestHost for one request.
type requestHost struct {
	g  *Gateway
	rq *request
}

func (h requestHost) Ended() bool { return h.rq.done }

func (h requestHost) Reply(result call.ClientResult, err *model.Error) { h.g.reply(h.rq, result, err) }

func (h requestHost) Caller() (auth.Caller, bool) {
	if h.rq.guard == nil {
		return auth.Caller{}, false
	}
	return h.rq.guard.Caller, true
}

func (h requestHost) CheckPermission() *model.Error {
	if h.rq.guard == nil {
		return nil
	}
	return h.g.check(h.rq.guard)
}

func (h requestHost) Catalog() call.Catalog { return h.g.h.Catalog() }

func (h requestHost) CheckCatalog() *model.Error {
	catalog := h.Catalog()
	if catalog == nil || catalog.Version() < h.g.newest {
		return h.g.behind()
	}
	return nil
}

func wholeCatalog(c call.Catalog) (call.Catalog, *model.Error) { return c, nil }

func (h requestHost) WithCatalog(then func(call.Catalog))      { find(h.g, h.rq, wholeCatalog, then) }
func (h requestHost) WithFreshCatalog(then func(call.Catalog)) { fresh(h.g, h.rq, wholeCatalog, then) }
func (h requestHost) Refresh(then func(*model.Error))          { h.g.refresh(h.rq, then) }

func (h requestHost) WaitCatalog(version uint64, then func(*model.Error)) {
	h.g.waitCatalog(h.rq, version, then)
}

func (h requestHost) FindTopic(name string, then func(*model.Topic)) {
	h.g.topic(h.rq, name, named{}, then)
}

func (h requestHost) CheckReachable(g model.GroupID) *model.Error {
	if !h.g.canForward(g) {
		return h.g.noLeader(g, 0)
	}
	return nil
}

func (h requestHost) Send(g model.GroupID, req call.Request, wait time.Duration,
	then func(call.Response, *model.Error)) {
	h.g.ask(h.rq, g, req, wait, then)
}

func (h requestHost) Call(g model.GroupID, req call.Request, then func(call.Response)) {
	askFor(h.g, h.rq, g, req, then)
}

func (h requestHost) LocateEnd(g model.GroupID, from model.Offset, then func(*call.Located, *model.Error)) {
	if !h.g.mayLead(g) {
		then(nil, h.g.noLeader(g, 0))
		return
	}
	latest := &call.Locate{Where: model.Start{Kind: model.StartLatest}}
	gapFinder{h.g, h.rq, g, h.rq.deadline}.locateForLag(latest, from, then)
}

func (h requestHost) ResolveStart(t *model.Topic, start model.Start, then func([]model.Offset)) {
	h.g.resolveStart(h.rq, &call.CreateSubscriptionCall{Start: start}, t, then)
}
