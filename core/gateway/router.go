package gateway

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/choice"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

// ask is one call of a group, over as many tries as it takes.
type ask struct {
	id       uint64 // of the try under way, or of the last one; each try has its own
	timer           // its due is the end of the try under way, or the moment of the next
	group    model.GroupID
	req      call.Request
	wait     time.Duration // how long the callee may take on purpose
	started  model.Mono
	deadline model.Mono
	asked    model.Mono // when the try under way began
	mark     uint64     // of the try under way; see onlySlow
	inFlight bool
	queued   bool // see waitForWindow
	open     bool // an earlier try's outcome is not known
	node     model.NodeID
	near     bool         // the try is for the replica here, whoever leads
	only     model.NodeID // if set, the ask is a single attempt at this node, which need not lead
	failFast bool         // the caller retries after a failure of the object store
	tries    int
	pause    time.Duration // before the last try
	last     *model.Error
	then     func(call.Response, *model.Error)
}

const (
	retryPause    = 20 * time.Millisecond  // before the second try; it grows
	noLeaderPause = 200 * time.Millisecond // what a client is told to wait
	hopPause      = 2 * time.Millisecond   // before following a hint
)

func (a *ask) properties() call.Properties { return call.PropertiesOf(a.req) }

// ask calls a group; then runs exactly once unless the owner ends first.
func (g *Gateway) ask(rq *request, group model.GroupID, req call.Request, wait time.Duration,
	then func(call.Response, *model.Error)) *ask {
	a := g.newAsk(rq, group, req, wait)
	a.then = then
	g.try(a)
	return a
}

// newAsk makes an ask that has nobody tried yet, and does nothing at its end.
func (g *Gateway) newAsk(rq *request, group model.GroupID, req call.Request, wait time.Duration) *ask {
	if cat := g.h.Catalog(); cat != nil {
		g.newest = max(g.newest, cat.Version())
	}
	g.lastAsk++
	a := &ask{id: g.lastAsk, group: group, req: req, wait: wait, started: g.h.Now(), deadline: rq.deadline}
	a.timer = timer{owner: rq, ask: a}
	g.asks[a.id] = a
	rq.asks[a.id] = a
	return a
}

func (g *Gateway) try(a *ask) {
	if a.queued {
		a.last = nil
	}
	node, leads := g.leader(a.group)
	if n, ok := g.h.Leader(a.group); ok && a.stays() {
		node, leads = n, true // what was once answered may be older: two nodes would name each other
	}
	if a.only != "" {
		node, leads, a.near = a.only, true, true
	} else if a.near = g.near(a); a.near {
		g.cfg.Probe.Hit(probe.ReadNear)
		node, leads = g.h.Self(), true
	}
	if leads && node != g.h.Self() && a.stays() {
		g.cfg.Probe.Hit(probe.NotForwarded)
		g.finish(a, nil, &model.Error{Code: model.FailedPrecondition, Reason: model.ReasonNotLeader, Leader: node,
			Message: fmt.Sprintf("node %s is the leader and no_forward is set; send the request to that node", node)})
		return
	}
	if !leads {
		var ok bool
		if node, ok = g.inTurn(a); !ok {
			g.leaveWindow(a)
			g.retry(a, 0)
			return
		}
	}
	if g.waitForWindow(a) {
		return
	}
	if a.tries++; a.tries > 1 {
		// A new id for each try: a callee takes an id once, so that a repeated
		// packet does not make a call twice, and late answers to older tries are
		// told from this one's.
		g.rename(a)
		a.shortenWait(g.h.Now())
	}
	a.node, a.inFlight, a.asked, a.mark = node, true, g.h.Now(), 0
	a.due = min(a.asked.Add(a.wait+g.cfg.TryTimeout), a.deadline)
	g.schedule(a)
	g.h.Ask(node, a.id, a.group, a.req)
}

// near says whether a call is first tried at the replica here. What is not the newest
// each replica has: a consumer that is behind then costs its partitions' leaders
// nothing, and its messages travel between nodes once less.
func (g *Gateway) near(a *ask) bool {
	r, ok := a.req.(*call.Read)
	return ok && a.tries == 0 && !r.Leader && g.h.Holds(a.group, r)
}

func (g *Gateway) rename(a *ask) {
	delete(g.asks, a.id)
	delete(a.owner.asks, a.id)
	g.lastAsk++
	a.id = g.lastAsk
	g.asks[a.id], a.owner.asks[a.id] = a, a
}

// stays says that the try is for the leader of a partition alone, if that is this
// node. After a try that may have had its effect the call goes on to its end.
func (a *ask) stays() bool {
	switch a.req.(type) {
	case *call.Append, *call.Read:
		return a.owner.stay && !a.open
	}
	return false
}

// leader names who is known to lead a group, if packets can be sent there.
func (g *Gateway) leader(group model.GroupID) (model.NodeID, bool) {
	if g.cfg.Choice.Rare(choice.LeaderUnknown) {
		return "", false
	}
	local, isKnown := g.h.Leader(group)
	isKnown = isKnown && g.h.Up(local)
	// A frozen node keeps its connections, so a remembered leader would get every request until its timeout.
	if n, ok := g.leaders[group]; ok && g.responds(n) {
		return n, true
	}
	return local, isKnown
}

// inTurn picks a replica to try while no leader is known: each in turn. Nodes
// whose stream is down, or that are not live, are passed over as long as there are others.
func (g *Gateway) inTurn(a *ask) (model.NodeID, bool) {
	cat := g.h.Catalog()
	if cat == nil {
		return "", false
	}
	gr, ok := cat.Group(a.group)
	if !ok || len(gr.Replicas) == 0 {
		return "", false
	}
	for _, live := range [2]bool{true, false} {
		for i := range gr.Replicas {
			if n := gr.Replicas[(a.tries+i)%len(gr.Replicas)].Node; g.h.Up(n) && g.responds(n) == live {
				a.tries += i
				return n, true
			}
		}
	}
	return "", false
}

// Answer takes the answer to a try.
func (g *Gateway) Answer(id uint64, from model.NodeID, resp call.Response, err *model.Error) {
	a := g.asks[id]
	if a == nil || !a.inFlight || a.node != from {
		return
	}
	if g.cfg.Choice.Rare(choice.AnswerLost) || a.properties().Repeatable() && g.cfg.Choice.Rare(choice.AskedAgain) {
		g.lost(a)
		return
	}
	a.inFlight = false
	if err == nil && !a.properties().AcceptsResponse(resp) {
		err = model.Errorf(model.Internal, "node %s answered a %T with a %T; do both run the same version?",
			from, a.req, resp)
	}
	if err == nil {
		g.succeeded(a, from, resp)
		return
	}
	if a.only != "" {
		g.finish(a, nil, err)
		return
	}
	if a.near {
		g.try(a) // the leader may know better
		return
	}
	a.last = err
	switch {
	case err.Reason == model.ReasonNotLeader:
		delete(g.leaders, a.group)
		// A hint to a node that is down would be given over and over, until another one leads.
		if err.Leader != "" && err.Leader != from && g.h.Up(err.Leader) {
			g.cfg.Probe.Hit(probe.HintFollowed)
			g.leaders[a.group] = err.Leader
			g.tryIn(a, hopPause)
			return
		}
		g.retry(a, 0)
	case err.Reason == model.ReasonStaleMap && !isAppend(a.req):
		if c, ok := a.req.(call.Creation); ok {
			if a.open { // it may be what was deleted
				g.finish(a, nil, a.judged(err, g.cfg.Probe))
				return
			}
			a.req = c.KnownSince(g.h.Catalog().Version())
		}
		g.retry(a, 0)
	case err.Reason == call.ReasonGrantAnew:
		g.finish(a, nil, err)
	case a.failFast && err.Reason == model.ReasonObjectStore:
		g.finish(a, nil, err)
	case err.Code == model.Unavailable && a.properties().Repeatable() && err.Reason != model.ReasonStaleMap:
		a.open = a.open || !a.properties().ReadOnly()
		g.cfg.Probe.Hit(probe.TriedAgain)
		delete(g.leaders, a.group)
		g.retry(a, err.RetryAfter)
	default:
		g.finish(a, nil, a.judged(err, g.cfg.Probe))
	}
}

// succeeded ends an ask with a response and remembers the leader.
func (g *Gateway) succeeded(a *ask, from model.NodeID, resp call.Response) {
	if acked, ok := resp.(*call.Acked); ok {
		for i := range acked.Results {
			r := &acked.Results[i]
			if r.Err != nil && r.Err.Reason != call.ReasonCheckEnd {
				r.Err = a.judged(r.Err, g.cfg.Probe)
			}
		}
	}
	if n, ok := g.h.Leader(a.group); !a.near && ok && n == from {
		delete(g.leaders, a.group) // a cached leader would hide the local replica's next one
	} else if !a.near {
		g.leaders[a.group] = from
	}
	g.finish(a, resp, nil)
}

// judged is what a refusal says of the whole call. A try before it whose outcome
// is not known may have taken effect, and the refusal may be the consequence: of
// an ack, say, that was made, before its partition went to another member.
func (a *ask) judged(err *model.Error, probes probe.Func) *model.Error {
	mayHaveChanged := a.open && a.properties().Durable()
	if err == nil || !mayHaveChanged || err.Code == model.InvalidArgument || err.Code == model.Unimplemented {
		return err
	}
	probes.Hit(probe.RefusedAfterUnknown)
	return model.Reasoned(model.Unavailable, model.ReasonUnknownOutcome, retryPause,
		"an earlier attempt may have taken effect; the last attempt failed: %s", err.Error())
}

func isAppend(r call.Request) bool { _, ok := r.(*call.Append); return ok }

// retry plans the next try, no sooner than least. Each pause is longer than the one
// before: soon after an election each call has found the leader, and thousands that wait
// for one that is long in coming do not keep the nodes busy with asking.
func (g *Gateway) retry(a *ask, least time.Duration) {
	a.pause = min(max(retryPause, a.pause+a.pause/8), noLeaderPause)
	g.tryIn(a, max(a.pause, least))
}

// lastStart is the time from which an ask makes no further try.
func (g *Gateway) lastStart(a *ask) model.Mono {
	return min(a.deadline, a.started.Add(g.cfg.LeaderWait+a.wait))
}

// tryIn plans the next try, or gives up when patience or deadline end first.
func (g *Gateway) tryIn(a *ask, pause time.Duration) {
	now := g.h.Now()
	// Half the pause is drawn, so that callers of one group do not march in step.
	at := now.Add(pause/2 + time.Duration(g.h.Rand()%uint64(pause/2+1)))
	if at >= g.lastStart(a) {
		g.giveUp(a)
		return
	}
	a.inFlight, a.due = false, at
	g.schedule(a)
}

func (g *Gateway) giveUp(a *ask) {
	switch {
	case a.open || a.inFlight && !a.properties().ReadOnly():
		g.cfg.Probe.Hit(probe.OutcomeUnknown)
		g.finish(a, nil, model.Reasoned(model.DeadlineExceeded, model.ReasonUnknownOutcome, retryPause,
			"no response before the deadline; the request may have taken effect"))
	case a.last != nil && a.last.Reason == model.ReasonThrottled:
		// Nodes throttle forwarded reads as UNAVAILABLE so that gateways of every release retry them.
		g.finish(a, nil, model.Reasoned(model.ResourceExhausted, a.last.Reason, a.last.RetryAfter, "%s", a.last.Message))
	case a.last != nil && a.last.Code == model.Unavailable: // STALE_MAP, or a leader that says why not
		g.finish(a, nil, a.last)
	default:
		g.cfg.Probe.Hit(probe.NoLeader)
		g.finish(a, nil, g.timeoutError(a))
	}
}

// timeoutError distinguishes a slow replica from a missing leader. Both have the reason NO_LEADER,
// which clients of every release retry.
func (g *Gateway) timeoutError(a *ask) *model.Error {
	waited := g.h.Now().Sub(a.started)
	if cat := g.h.Catalog(); cat != nil && a.inFlight && a.last == nil {
		if gr, ok := cat.Group(a.group); ok && g.silent(gr) == "" {
			return model.Reasoned(model.Unavailable, model.ReasonNoLeader, noLeaderPause,
				"the request for %s timed out after %v, waiting for node %s",
				model.GroupText(cat, gr), waited.Round(time.Millisecond), a.node)
		}
	}
	return g.noLeader(a.group, waited)
}

// noLeader says that nobody answers for a group, and if nobody ever will, why.
func (g *Gateway) noLeader(group model.GroupID, waited time.Duration) *model.Error {
	what, silent := fmt.Sprintf("group %d", group), ""
	if cat := g.h.Catalog(); cat != nil {
		if gr, ok := cat.Group(group); ok {
			if gr.Lost(cat.Nodes()) {
				return model.Reasoned(model.Unavailable, model.ReasonNoLeader, noLeaderPause, "%s", model.LostText(cat, gr))
			}
			what = model.GroupText(cat, gr)
			silent = g.silent(gr)
		}
	}
	if waited > 0 {
		silent = fmt.Sprintf("; waited %v", waited.Round(time.Millisecond)) + silent
	}
	return model.Reasoned(model.Unavailable, model.ReasonNoLeader, noLeaderPause,
		"%s has no reachable leader%s", what, silent)
}

// mayLead says that a group can have a leader, as far as this node sees: one is known,
// or most of its nodes are there.
func (g *Gateway) mayLead(id model.GroupID) bool {
	cat := g.h.Catalog()
	gr, ok := cat.Group(id)
	if !ok {
		return true
	}
	// A node that has returned with an empty data directory answers, but can neither lead nor vote.
	if gr.Lost(cat.Nodes()) {
		return false
	}
	if _, isKnown := g.leader(id); isKnown {
		return true
	}
	canVote := func(r model.Replica) bool {
		hasOtherDirectory := func(n *model.Node) bool { return n.ID == r.Node && n.Disk != r.Disk }
		return g.there(r) && !slices.ContainsFunc(cat.Nodes(), hasOtherDirectory)
	}
	return gr.GoesOnWithout(0, canVote)
}

func (g *Gateway) there(r model.Replica) bool { return g.h.Reachable(r.Node) }

// silent says which of a group's nodes are not reachable from here.
func (g *Gateway) silent(gr *model.Group) string {
	var out []string
	for _, r := range gr.Replicas {
		if r.Node != g.h.Self() && !g.h.Reachable(r.Node) {
			out = append(out, string(r.Node))
		}
	}
	if len(out) == 0 {
		return ""
	}
	return "; not reachable from node " + string(g.h.Self()) + ": " + strings.Join(out, ", ")
}

// expire handles an ask whose moment has come: the next try, or the end of one.
func (g *Gateway) expire(a *ask) {
	if g.deleted(a.group) {
		a.open = a.open || a.inFlight
		g.withdraw(a)
		a.then(nil, a.judged(model.Errorf(model.NotFound, "the topic was deleted during the request"), g.cfg.Probe))
		return
	}
	if !a.inFlight {
		// A try is always planned before lastStart, but the process may have been frozen since. The client has then
		// given up, and a write would take effect after its later ones.
		if a.properties().Durable() && g.h.Now() >= g.lastStart(a) {
			g.giveUp(a)
		} else {
			g.try(a)
		}
		return
	}
	if g.onlySlow(a) {
		a.due = min(g.h.Now().Add(slowLinkRecheck), a.deadline)
		g.schedule(a)
		return
	}
	// What cannot be made again has but this try: its answer is worth more than an early word
	// that the outcome is not known.
	last := min(a.asked.Add(a.wait+g.cfg.LeaderWait), a.deadline)
	if !a.properties().Repeatable() && g.h.Now() < last {
		a.due = last
		g.schedule(a)
		return
	}
	g.h.Withdraw(a.node, a.id)
	g.lost(a)
}

// lost handles a try that will not be answered.
func (g *Gateway) lost(a *ask) {
	if a.only != "" {
		g.finish(a, nil, model.Errorf(model.Unavailable, "node %s did not respond", a.only))
		return
	}
	if g.leaders[a.group] == a.node {
		delete(g.leaders, a.group)
	}
	if !a.properties().Repeatable() || g.h.Now() >= a.deadline {
		g.giveUp(a)
		return
	}
	a.open = a.open || !a.properties().ReadOnly()
	g.cfg.Probe.Hit(probe.TriedAgain)
	g.retry(a, 0)
}

// PeerDown ends the tries under way at a node.
func (g *Gateway) PeerDown(n model.NodeID) {
	for _, a := range g.sortedAsks() {
		if g.asks[a.id] == a && a.inFlight && a.node == n { // an earlier one may have ended its request
			g.lost(a)
		}
	}
}

func (g *Gateway) finish(a *ask, resp call.Response, err *model.Error) {
	g.drop(a)
	a.then(resp, err)
}

func (g *Gateway) drop(a *ask) {
	g.leaveWindow(a)
	g.timers.stop(&a.timer)
	delete(g.asks, a.id)
	delete(a.owner.asks, a.id)
}

// withdraw drops an ask without running then.
func (g *Gateway) withdraw(a *ask) {
	if g.asks[a.id] != a {
		return
	}
	if a.inFlight {
		g.h.Withdraw(a.node, a.id)
	}
	g.drop(a)
}

func (g *Gateway) schedule(a *ask) { g.timers.set(&a.timer, a.due) }
