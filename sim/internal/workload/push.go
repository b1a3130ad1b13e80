package workload

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/push"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// pushLoad is a push subscription on the first topic. As in production, each node runs a worker while
// it leads the coordinator. Its calls are not in the history; the endpoint checks them.
type pushLoad struct {
	run      *Runner
	rand     *random.Stream
	turns    *random.Stream
	sub      *model.Subscription // nil until it is created
	endpoint *endpoint
	workers  map[model.NodeID]*pushWorker
	finished bool
}

func (r *Runner) startPush() {
	w := r.World
	if w.Opts.Load.Push == 0 {
		return
	}
	p := &pushLoad{run: r, rand: w.Stream("push"), turns: w.Stream("push turns"),
		workers: map[model.NodeID]*pushWorker{}}
	r.push = p
	q := &call.CreateSubscriptionCall{Topic: w.Opts.Topics[0].Name, Name: "push", Settings: model.SubscriptionSettings{
		Mode: model.ModeShared, KeyOrdered: p.rand.IntN(4) > 0, AckDeadline: time.Second,
		MinBackoff: 20 * time.Millisecond, MaxBackoff: 200 * time.Millisecond,
		Push: model.Push{URL: "https://endpoint.example/credential", Concurrency: uint32(w.Opts.Load.Push),
			Secret: "whsec_c2ltdWxhdGVkIHNpZ25pbmcgc2VjcmV0"}}}
	r.createUnrecorded(p.rand, q, &p.finished, p.start)
}

func (p *pushLoad) start(sub *model.Subscription) {
	p.sub = sub
	if p.run.World.Stream("push backoff").IntN(2) == 0 {
		// Only the workers see this copy. With an alias, they back off as for the Pub/Sub API.
		p.sub = new(*sub)
		p.sub.Alias = "projects/sim/subscriptions/push"
	}
	p.endpoint = newEndpoint(p.run, p.sub)
	p.assign()
}

// assign starts and stops workers by each node's own view, so that they overlap after a failover.
func (p *pushLoad) assign() {
	w := p.run.World
	for _, n := range w.Nodes {
		leads := false
		if n.Up && !p.finished {
			replica := n.Host.Shard().Replica(p.sub.Coordinator)
			leads = replica != nil && replica.Leading()
		}
		switch k := p.workers[n.ID]; {
		case k != nil && k.alive() && !k.Stopped():
			if !leads {
				k.Stop()
			} else {
				k.takeTurns()
			}
			k.poll()
		case leads:
			k = &pushWorker{Worker: push.New(p.sub, "push-"+model.MemberID(n.ID), world.Decompress), load: p, node: n,
				boot: n.Boot, wake: model.Never}
			p.workers[n.ID] = k
			k.poll()
		}
	}
	if !p.finished {
		w.Loop.After(200*time.Millisecond, p.assign)
	}
}

// pushWorker executes a worker's effects until its node crashes.
type pushWorker struct {
	*push.Worker
	load *pushLoad
	node *world.Node
	boot uint64
	wake model.Mono // of the earliest timer
	seen senderState

	isPeeking bool
}

func (k *pushWorker) alive() bool { return k.node.Up && k.node.Boot == k.boot }

func (k *pushWorker) now() model.Mono { return model.Mono(k.load.run.World.Loop.Now) }

// takeTurns treats the worker as a node does that has too few connections for all its subscriptions.
func (k *pushWorker) takeTurns() {
	turns := k.load.turns
	k.SetContended(turns.IntN(4) == 0)
	switch isOver := k.TurnOver(k.now()); {
	case k.isPeeking:
	case isOver && k.Drained():
		k.peek()
	case isOver:
		k.Resume()
	case turns.IntN(10) == 0:
		k.Suspend()
	}
}

// peek waits for messages between two turns.
func (k *pushWorker) peek() {
	w, q := k.load.run.World, k.Peek()
	q.Wait = 3 * time.Second // the simulated network can lose the response, whereas a node calls itself
	k.isPeeking = true
	w.Call(k.node, "push", q, q.Wait+time.Second, func(_ call.ClientResult, err *model.Error) {
		w.CheckError(q, err)
		k.isPeeking = false
		k.Resume()
		k.poll()
	})
}

func (k *pushWorker) poll() {
	if !k.alive() || k.TurnOver(k.now()) {
		return
	}
	w, endpoint := k.load.run.World, k.load.endpoint
	effects := k.Poll(k.now())
	for _, c := range effects.Calls {
		endpoint.checkCall(c.Request)
		w.Call(k.node, "push", c.Request, c.Wait+time.Second, func(result call.ClientResult, err *model.Error) {
			w.CheckError(c.Request, err)
			k.CallDone(k.now(), c, result, err)
			k.poll()
		})
	}
	for _, m := range effects.Requests {
		endpoint.post(&k.seen, m, k.Timeout(), func(o push.Outcome) {
			k.RequestDone(k.now(), m, o)
			k.poll()
		})
	}
	if at := effects.Wake; at < k.wake {
		k.wake = at
		w.Loop.At(time.Duration(at), func() {
			if k.wake == at {
				k.wake = model.Never
				k.poll()
			}
		})
	}
}

// drainPush waits until the push subscription has no backlog, and then stops its workers.
func (r *Runner) drainPush() string {
	p := r.push
	if p == nil {
		return ""
	}
	defer func() { p.finished = true }()
	if p.sub == nil {
		return ""
	}
	patience := r.World.Opts.Liveness
	if p.sub.Alias != "" {
		patience += maxPushBackoff
	}
	// One key is posted serially, so its backlog can outlast the liveness phase on a slow network.
	for {
		posted := len(p.endpoint.messages)
		why := r.Eventually(patience, r.pollLag(p.rand, "push", p.sub.Ref()))
		if why == "" || len(p.endpoint.messages)-posted <= minPushRate*int(r.World.Opts.Liveness/time.Second) {
			return why
		}
	}
}

// minPushRate is the number of new messages per second from which a backlog counts as draining.
const minPushRate = 4

// checkPushed requires that the endpoint accepted every message of the final logs.
func (r *Runner) checkPushed() {
	if r.push == nil || r.push.sub == nil {
		return
	}
	for _, log := range r.Final.Logs {
		for _, m := range log.Messages {
			at := call.PartitionOffset{Partition: log.Partition, Offset: m.Offset}
			if log.Topic == r.push.sub.TopicName && m.Only == "" && !r.push.endpoint.message(at).accepted {
				r.World.Violate(pushLosesNothing, "%d@%d was never accepted", at.Partition, at.Offset)
			}
		}
	}
}

// checkPushRestored requires that a restored cluster has no credentials and posts nothing.
func (d *drill) checkPushRestored() string {
	catalog, why := d.World.Catalog()
	if why != "" {
		return ""
	}
	for _, s := range catalog.Subscriptions() {
		if p := s.Settings.Push; p.URL != "" && (!p.Restored || p.URL != p.URL.Origin() || p.Secret.Keys() != nil) {
			d.World.Violate("a restore resumes no push delivery", "%s can post, or has credentials", s.Ref())
		}
	}
	return ""
}
