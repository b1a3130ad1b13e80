package gateway

import (
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/pull"
	"github.com/tapedeck/tapedeck/core/internal/watch"
	"github.com/tapedeck/tapedeck/core/internal/work"
	"github.com/tapedeck/tapedeck/core/model"
)

// pull validates a pull and resolves its subscription. Package pull does the rest.
func (g *Gateway) pull(rq *request, c *call.Pull) {
	if c.MaxMessages == 0 {
		c.MaxMessages = defaultMessages
	}
	c.MaxBytes = bytesOr(c.MaxBytes)
	if c.Member == "" { // a name of its own, the same at each try
		c.Member = model.MemberID(fmt.Sprintf("m-%016x", g.h.Rand()))
	}
	if err := model.ValidateName("member", string(c.Member)); err != nil {
		g.reply(rq, nil, err)
		return
	}
	if _, _, err := model.SplitRef("subscription", c.Subscription); err != nil {
		g.reply(rq, nil, err)
		return
	}
	if err := call.CheckConsumer(c); err != nil {
		g.reply(rq, nil, err)
		return
	}
	if err := validateScope(c); err != nil {
		g.reply(rq, nil, err)
		return
	}
	h := &pullHost{watchHost: watchHost{g.h, g}, rq: rq, c: c}
	find(g, rq, h.look, func(f subscribed) { g.pulls.Start(h, c, f.s, f.t) })
}

func validateScope(c *call.Pull) *model.Error {
	switch {
	case c.Scope == nil:
		return nil
	case c.Detached == nil || c.PullSequence != 0:
		return model.Invalid("scope", "requires detached leases, and no pull_sequence")
	}
	return c.Scope.Validate()
}

// checkShareConsumer refuses Pull.Scope, Ack.WhileLeased and Nack.MemberLost where they cannot work.
func checkShareConsumer(s *model.Subscription) *model.Error {
	if s.Settings.Mode != model.ModeShared {
		return model.Errorf(model.FailedPrecondition, "subscription %s is not in shared mode", s.Ref())
	}
	return nil
}

// pullHost implements pull.Host for one request.
type pullHost struct {
	watchHost
	rq      *request
	c       *call.Pull
	timeout *timer // of Watch
}

// look finds the subscription, if it allows the pull.
func (h *pullHost) look(catalog call.Catalog) (subscribed, *model.Error) {
	var scope named
	if h.c.Scope != nil {
		scope = highestOf("scope", h.c.Scope.Partitions)
	}
	found, err := lookSubscription(h.c.Subscription, scope)(catalog)
	if err == nil && h.c.Scope != nil {
		err = checkShareConsumer(found.s)
	}
	if err == nil {
		err = call.CheckExactlyOnce(h.c.Subscription, &found.s.Settings, h.c.Buffered.On)
	}
	return found, err
}

func (h *pullHost) MayLead(g model.GroupID) bool                { return h.g.mayLead(g) }
func (h *pullHost) Withdraw(p pull.Pending)                     { h.g.withdraw(p.(*ask)) }
func (h *pullHost) Deadline() model.Mono                        { return h.rq.deadline }
func (h *pullHost) Ended() bool                                 { return h.rq.done }
func (h *pullHost) LimitWait(d time.Duration) time.Duration     { return h.g.readWait(h.rq, d) }
func (h *pullHost) Reply(r call.ClientResult, err *model.Error) { h.g.reply(h.rq, r, err) }

func (h *pullHost) Look(g model.GroupID) watch.View         { return h.g.watcher.Look(g) }
func (h *pullHost) ReplicaEnd(g model.GroupID) model.Offset { return h.g.watcher.ReplicaEnd(g) }

func (h *pullHost) Watch(positions []watch.Position, wait time.Duration, done func(ready []int)) {
	end := func(ready []int) {
		h.EndWatch()
		done(ready)
	}
	waiter, ready := h.g.watcher.Wait(positions, end)
	if waiter == nil {
		done(ready)
		return
	}
	h.rq.waiter = waiter
	h.timeout = h.g.timers.start(h.rq, h.Now().Add(wait), func() { end(nil) })
}

func (h *pullHost) EndWatch() {
	h.rq.waiter.Stop()
	h.g.timers.stop(h.timeout)
}

func (h *pullHost) Replicates(n model.NodeID, id model.GroupID) bool {
	g, ok := h.Catalog().Group(id)
	return ok && slices.ContainsFunc(g.Replicas, func(r model.Replica) bool { return r.Node == n && !r.Learner })
}

func (h *pullHost) Send(c pull.Call) pull.Pending {
	a, done := h.g.newAsk(h.rq, c.Group, c.Request, c.Wait), c.Done
	a.only, a.failFast = c.Node, true
	a.then = func(resp call.Response, err *model.Error) { done(a.node, resp, err) }
	if c.Delay == 0 {
		h.g.try(a)
	} else {
		a.due = h.Now().Add(c.Delay)
		h.g.schedule(a)
	}
	return a
}

func (h *pullHost) After(d time.Duration, f func()) { h.g.timers.start(h.rq, h.Now().Add(d), f) }

func (h *pullHost) Submit(j *work.Job) {
	j.Canceled = h.rq.ended
	h.g.h.Submit(j)
}

func (h *pullHost) Resolve(then func(*model.Subscription, *model.Topic)) {
	fresh(h.g, h.rq, h.look, func(f subscribed) { then(f.s, f.t) })
}
