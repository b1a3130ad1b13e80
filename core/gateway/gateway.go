package gateway

import (
	"maps"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/assert"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/dlq"
	"github.com/tapedeck/tapedeck/core/internal/gaps"
	"github.com/tapedeck/tapedeck/core/internal/loss"
	"github.com/tapedeck/tapedeck/core/internal/nodelimit"
	"github.com/tapedeck/tapedeck/core/internal/pull"
	"github.com/tapedeck/tapedeck/core/internal/schedule"
	"github.com/tapedeck/tapedeck/core/internal/timeindex"
	"github.com/tapedeck/tapedeck/core/internal/watch"
	"github.com/tapedeck/tapedeck/core/kafka/kafkagroup"
	"github.com/tapedeck/tapedeck/core/model"
)

// request is a client's request under way.
type request struct {
	id       uint64
	deadline model.Mono
	asks     map[uint64]*ask
	done     bool
	// stay: partitions that another node leads are not asked; the client wants to
	// know the leader and go there itself.
	stay bool
	// looksUp: the request has started a lookup by timestamp.
	looksUp bool

	guard *guard           // nil: unrestricted
	claim *nodelimit.Claim // released when the request ends; may be nil

	timers []*timer      // except those of its asks
	waiter *watch.Waiter // nil unless it has waited for messages
}

// waiter is a request that waits for the catalog.
type waiter struct {
	rq      *request
	version uint64 // 0: any catalog at all
	timeout *timer
	then    func(*model.Error)
}

// Gateway is one node's.
type Gateway struct {
	cfg      Config
	h        Host
	requests map[uint64]*request
	asks     map[uint64]*ask
	lastAsk  uint64
	newest   uint64 // the highest catalog version that an ask may be based on
	timers   timerQueue
	waiters  []waiter
	leaders  map[model.GroupID]model.NodeID
	sticky   uint64 // turns keyless messages around the partitions

	watcher  *watch.Watcher
	ownCalls *request // owns the asks of the watcher and of renewals, and never ends

	pulls      pull.Service
	lookups    timeindex.Service
	gaps       gaps.Cache
	overcounts loss.Overcounts
	access     access
	redrives   nodelimit.Budget

	window appendWindow
	names  producerNames

	topicPager        pager[model.Topic]
	subscriptionPager pager[model.Subscription]
}

// New makes a gateway.
func New(cfg Config, h Host) *Gateway {
	g := &Gateway{cfg: cfg, h: h, requests: map[uint64]*request{}, asks: map[uint64]*ask{},
		leaders:  map[model.GroupID]model.NodeID{},
		redrives: nodelimit.Budget{Limit: cfg.MaxRedrives},
		lookups:  timeindex.Service{Unpack: cfg.Unpack},
		pulls:    pull.Service{Choice: cfg.Choice, Probe: cfg.Probe, Unpack: cfg.Unpack, ReadBytes: cfg.ReadBytes}}
	g.watcher = watch.New(watchHost{h, g}, g.h.Watermarks(), cfg.Probe)
	g.pulls.Watcher = g.watcher
	g.ownCalls = &request{deadline: model.Never, asks: map[uint64]*ask{}}
	return g
}

// Request takes a client's request up.
func (g *Gateway) Request(id uint64, c call.Client, deadline model.Mono) {
	var guarded *guard
	if a, ok := c.(*call.Authenticated); ok {
		guarded, c = &guard{Authenticated: a, arrived: g.h.Now()}, a.Call
	}
	if !g.hasRoom(c, guarded) {
		g.h.Reply(id, nil, model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, 50*time.Millisecond,
			"this node has %d requests in flight; retry later or use another node", len(g.requests)))
		return
	}
	rq := &request{id: id, deadline: deadline, asks: map[uint64]*ask{}, guard: guarded}
	g.requests[id] = rq
	g.access.count(guarded, 1)
	_, local := c.(*call.GetCluster)
	local = local || namesLostNodes(c)
	if needsPolicy := guarded != nil && guarded.Caller.Builtin == 0; (!local || needsPolicy) && !g.hasCatalog(0) {
		g.waitCatalog(rq, 0, func(err *model.Error) {
			if err != nil {
				g.reply(rq, nil, err)
				return
			}
			g.authorize(rq, c)
		})
		return
	}
	g.authorize(rq, c)
}

// RequestGroup asks a group on behalf of another one; its answer, a call.Response,
// is replied as it is.
func (g *Gateway) RequestGroup(id uint64, to model.GroupID, req call.Request, deadline model.Mono) {
	rq := &request{id: id, deadline: deadline, asks: map[uint64]*ask{}}
	g.requests[id] = rq
	if to == model.MetaGroup && g.h.Catalog() != nil && !g.hasCatalog(0) {
		g.reply(rq, nil, g.behind()) // the leader can still run an earlier release, which would store the command
		return
	}
	a := g.newAsk(rq, to, req, 0)
	// A chunk is read for a caller that retries. It would time out meanwhile, and blame the partition's leader.
	_, isRead := req.(*call.Read)
	a.failFast = isRead && holdsChunks(g.h.Catalog(), to)
	a.then = func(resp call.Response, err *model.Error) { g.reply(rq, resp, err) }
	g.try(a)
}

// holdsChunks reports whether a group stores the compacted messages of a partition. The catalog may be nil.
func holdsChunks(catalog call.Catalog, id model.GroupID) bool {
	if catalog == nil {
		return false
	}
	group, ok := catalog.Group(id)
	if !ok {
		return false
	}
	topic, ok := catalog.TopicByID(group.Topic)
	return ok && topic.HoldsChunks()
}

// askFor asks a group and runs then with the response. An error is the request's reply.
func askFor[T call.Response](g *Gateway, rq *request, group model.GroupID, req call.Request, then func(T)) {
	g.ask(rq, group, req, 0, func(resp call.Response, err *model.Error) {
		if err != nil {
			g.reply(rq, nil, err)
			return
		}
		// Answer has compared the response with the request's row. A response without content may be nil.
		typed, ok := resp.(T)
		assert.That(ok || resp == nil, "a caller expects the response that its request's row declares")
		then(typed)
	})
}

// forward asks a group and replies with its response.
func (g *Gateway) forward(rq *request, group model.GroupID, req call.Request) {
	g.ask(rq, group, req, 0, func(resp call.Response, err *model.Error) { g.reply(rq, resp, err) })
}

// dispatch runs a call if the cluster version has it.
func (g *Gateway) dispatch(rq *request, c call.Client) {
	feature := call.PropertiesOf(c).Feature()
	if feature.Since <= compat.Floor { // publishes and pulls do not pay for the closure
		g.handle(rq, c)
		return
	}
	g.requireFeature(rq, feature, func() { g.handle(rq, c) })
}

func (g *Gateway) handle(rq *request, c call.Client) {
	switch c := c.(type) {
	case *call.Publish:
		g.publish(rq, c)
	case *call.PublishBatch:
		g.publishBatch(rq, c)
	case *call.Fetch:
		g.fetch(rq, c)
	case *call.OpenProducerCall:
		g.openProducer(rq, c)
	case *call.Pull:
		g.pull(rq, c)
	case *call.Ack:
		g.ack(rq, c)
	case *call.MemberHeartbeat:
		g.memberHeartbeat(rq, c)
	case *call.ChangeLeases:
		g.changeLeases(rq, c)
	case *call.ExtendUnread:
		extendUnread(g, rq, c)
	case *call.ExtendLease:
		g.extendLease(rq, c)
	case *call.Seek:
		g.seek(rq, c)
	case *call.PauseSubscription:
		pauseSubscription(g, rq, c)
	case *call.SkipMessage:
		skipMessage(g, rq, c)
	case *call.LeaveSubscription:
		g.leave(rq, c)
	case *call.CreateSubscriptionCall:
		g.createSubscription(rq, c)
	case *call.Admin:
		g.admin(rq, c)
	case *call.TransferPartition:
		g.transfer(rq, c)
	case *call.GetTopic:
		g.getTopic(rq, c)
	case *call.Lookup:
		g.lookup(rq, c)
	case *call.DeleteRecords:
		g.deleteRecords(rq, c)
	case *call.GetRouting:
		g.getRouting(rq, c)
	case *call.LocatePartitions:
		g.locatePartitions(rq, c)
	case *call.ListTopics:
		g.listTopics(rq, c)
	case *call.GetSubscription:
		g.getSubscription(rq, c)
	case *call.ListSubscriptions:
		g.listSubscriptions(rq, c)
	case *call.Snapshot:
		g.snapshot(rq, c)
	case *call.ListSnapshots:
		g.listSnapshots(rq, c)
	case *call.GetCluster:
		g.getCluster(rq, c)
	case *call.Restore:
		g.forward(rq, model.MetaGroup, c)
	case *call.GetRebalance:
		g.forward(rq, model.MetaGroup, c)
	case *call.RecoverCluster:
		recoverCluster(g, rq, c)
	case *call.UpgradeCluster:
		g.upgradeCluster(rq, c)
	case *call.GetPolicy:
		g.getPolicy(rq)
	case *call.CheckAccess:
		g.replyPolicy(rq)
	case *call.Nack:
		g.nack(rq, c)
	case call.GroupCall:
		kafkagroup.Route(requestHost{g, rq}, c)
	case *call.BindShareGroup:
		kafkagroup.Bind(requestHost{g, rq}, c)
	case *call.GetGroupConfig:
		kafkagroup.GetConfig(requestHost{g, rq}, c)
	case *call.ListGroups:
		kafkagroup.List(requestHost{g, rq}, call.ListGroupPage(*c))
	case *call.ListGroupPage:
		kafkagroup.List(requestHost{g, rq}, *c)
	case *call.Schedule:
		g.scheduleMessages(rq, c)
	case *call.ListScheduled:
		schedule.List(requestHost{g, rq}, c)
	case *call.CancelScheduled:
		schedule.Cancel(requestHost{g, rq}, c)
	case *call.Redrive:
		g.redrive(rq, c)
	case *call.DismissDeadLetters:
		dlq.Dismiss(requestHost{g, rq}, c)
	case *call.GetRedrive:
		g.getRedrive(rq, c)
	default:
		g.reply(rq, nil, model.Errorf(model.Unimplemented, "%T is not supported by this version", c))
	}
}

// Cancel forgets a request: its client is gone.
func (g *Gateway) Cancel(id uint64) {
	if rq := g.requests[id]; rq != nil {
		g.end(rq)
	}
}

func (g *Gateway) reply(rq *request, result call.ClientResult, err *model.Error) {
	if rq.done {
		return
	}
	g.end(rq)
	if rq.guard != nil {
		result, err = g.guardReply(rq.guard, result, err)
	}
	g.h.Reply(rq.id, result, err)
}

// end withdraws whatever a request still waits for.
func (g *Gateway) end(rq *request) {
	rq.done = true
	if g.requests[rq.id] == rq {
		g.access.count(rq.guard, -1)
	}
	delete(g.requests, rq.id)
	if len(rq.asks) > 0 { // sorting allocates
		for _, id := range slices.Sorted(maps.Keys(rq.asks)) {
			g.withdraw(rq.asks[id])
		}
	}
	for _, t := range rq.timers {
		g.timers.stop(t)
	}
	if rq.waiter != nil {
		rq.waiter.Stop()
	}
	g.waiters = slices.DeleteFunc(g.waiters, func(w waiter) bool { return w.rq == rq })
	if rq.claim != nil {
		rq.claim.Release()
	}
	if rq.looksUp {
		g.lookups.Forget()
	}
}

func (g *Gateway) sortedAsks() []*ask {
	return slices.SortedFunc(maps.Values(g.asks), func(a, b *ask) int { return int(int64(a.id - b.id)) })
}

// Next is when Tick has something to do.
func (g *Gateway) Next() model.Mono {
	return min(g.timers.next(), g.lookups.Next(), g.watcher.Next(), g.pulls.Next())
}

// Tick carries out what is due.
func (g *Gateway) Tick() {
	g.fireTimers()
	g.lookups.Tick(g.h.Now())
	g.wakeWaiters()
	g.pulls.Tick(g.h.Now())
	g.watcher.Tick()
}

// CatalogChanged says that meta applied something.
func (g *Gateway) CatalogChanged() {
	g.followPolicy()
	for _, t := range slices.Clone(g.timers.heap) {
		// A write in flight waits for its response, which may tell its outcome.
		if a := t.ask; a != nil && (!a.inFlight || !a.properties().Durable()) && g.deleted(a.group) {
			a.due = g.h.Now()
			g.schedule(a)
		}
	}
	if cat := g.h.Catalog(); cat != nil && len(g.leaders) > 2*cat.GroupCount()+64 {
		maps.DeleteFunc(g.leaders, func(id model.GroupID, _ model.NodeID) bool {
			_, there := cat.Group(id)
			return !there
		})
	}
	g.wakeWaiters()
}

func (g *Gateway) wakeWaiters() {
	if len(g.waiters) == 0 {
		return
	}
	now := g.h.Now()
	var ready []waiter
	g.waiters = slices.DeleteFunc(g.waiters, func(w waiter) bool {
		if g.hasCatalog(w.version) || now >= w.timeout.due || g.h.DiskHangs() {
			g.timers.stop(w.timeout)
			ready = append(ready, w)
			return true
		}
		return false
	})
	for _, w := range ready {
		if w.rq.done {
			continue
		}
		if g.hasCatalog(w.version) {
			w.then(nil)
			continue
		}
		w.then(g.behind())
	}
}

// behind says why what meta decided is not known here.
func (g *Gateway) behind() *model.Error {
	why := "it may be starting or disconnected"
	if g.h.DiskHangs() {
		why = "its disk has stalled; use another node"
	}
	return model.Reasoned(model.Unavailable, model.ReasonNoLeader, noLeaderPause,
		"this node has not caught up with the cluster's metadata: %s", why)
}

// waitCatalog runs then once this node has applied the version of meta, or with
// an error when patience ends, or at once if the disk here hangs.
func (g *Gateway) waitCatalog(rq *request, version uint64, then func(*model.Error)) {
	if g.hasCatalog(version) {
		then(nil)
		return
	}
	if g.h.DiskHangs() {
		then(g.behind())
		return
	}
	g.addWaiter(rq, version, min(rq.deadline, g.h.Now().Add(g.cfg.LeaderWait)), then)
}

func (g *Gateway) addWaiter(rq *request, version uint64, until model.Mono, then func(*model.Error)) {
	g.waiters = append(g.waiters, waiter{rq, version, g.timers.start(rq, until, g.wakeWaiters), then})
}

func (g *Gateway) targetOf(s *model.Subscription) call.Target {
	return call.Target{Subscription: s.Ref(), MapVersion: g.h.Catalog().Version()}
}
