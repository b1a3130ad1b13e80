package gateway

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/timeindex"
	"github.com/tapedeck/tapedeck/core/internal/work"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file connects core/internal/timeindex to the gateway.

// lookupHost implements timeindex.Host.
type lookupHost struct {
	g        *Gateway
	rq       *request
	group    model.GroupID
	deadline model.Mono
}

func (h lookupHost) Now() model.Mono       { return h.g.h.Now() }
func (h lookupHost) Catalog() call.Catalog { return h.g.h.Catalog() }
func (h lookupHost) Submit(j *work.Job)    { h.g.h.Submit(j) }
func (h lookupHost) Ended() bool           { return h.rq.done }

func (h lookupHost) Ask(req call.Request, then func(call.Response, *model.Error)) {
	if h.rq.done {
		return
	}
	a := h.g.newAsk(h.rq, h.group, req, 0)
	a.deadline = h.deadline
	a.failFast = true // waiting for the object store would keep other lookups from their turn
	a.then = then
	if _, isLocate := req.(*call.Locate); isLocate {
		a.then = gapFinder(h).hideLast(then)
	}
	h.g.try(a)
}

// lookUp starts a lookup by timestamp in a partition.
func (h lookupHost) lookUp(target timeindex.Target, done func(*call.Located, int64, *model.Error)) {
	q := timeindex.Query{Host: h, Target: target, Deadline: h.deadline, Done: done}
	if group, ok := h.Catalog().Group(h.group); ok {
		q.Topic = group.Topic
	}
	h.rq.looksUp = true
	h.g.lookups.Start(q)
}
