package workload

import (
	"time"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/session"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// Client is one process outside the cluster: it talks to one node until that
// fails it, records what it does, and has random choices of its own.
type Client struct {
	run  *Runner
	id   checker.ClientID
	name string
	rand *random.Stream
	Node int
	away *random.Stream // which batches go elsewhere; nil: none
	dead bool           // stopped for good: answers are dropped

	avoidedUntil map[int]time.Duration // by node; see leaveNode

	security *security // nil: its calls are unrestricted
	// hasHandovers says that it is a member with a name of its own that takes part in handovers.
	hasHandovers bool
}

func (r *Runner) NewClient(name string) *Client {
	r.clients++
	c := &Client{run: r, id: checker.ClientID(r.clients), name: name, rand: r.World.Stream("workload " + name)}
	c.Node, c.security = c.rand.IntN(len(r.World.Nodes)), r.security
	if r.World.Opts.Load.Scattered > 0 {
		c.away = r.World.Stream("balancer " + name)
	}
	return c
}

// newAdmin returns a client that no policy restricts.
func (r *Runner) newAdmin(name string) *Client {
	c := r.NewClient(name)
	c.security = nil
	return c
}

// now is the client's monotonic clock.
func (c *Client) now() model.Mono { return model.Mono(c.run.World.Loop.Now + time.Second) }

// Ask makes a recorded call and hands its outcome on. After a failure that may
// be the node's, the next call goes to another one.
func (c *Client) Ask(q call.Client, timeout time.Duration, done world.Answer) {
	w := c.run.World
	note := c.run.Recorder.Invoke(c.id, q, c.run.partitions(topicOf(q)))
	c.run.operations++
	c.run.Recorder.Open++
	at := w.Nodes[c.Node]
	if _, batch := q.(*call.PublishBatch); batch && c.away != nil && c.away.IntN(w.Opts.Load.Scattered) == 0 {
		at = w.Nodes[c.away.IntN(len(w.Nodes))]
	}
	w.Call(at, c.name, c.security.guard(at, q), timeout, func(result call.ClientResult, err *model.Error) {
		c.run.Recorder.Open--
		if c.dead {
			return // the process is gone: nobody got this answer
		}
		w.CheckError(q, err)
		c.security.checkAllowed(at, q, err)
		note(result, err)
		c.noteUnguarded(q, result)
		if err != nil && (err.Code == model.Unavailable || err.Code == model.DeadlineExceeded) && c.Node == at.Index {
			c.leaveNode()
		}
		done(result, err)
	})
}

// passOver is how long the Go client avoids a node that has failed it.
const passOver = 3 * time.Second

// leaveNode chooses another node after a failure. During faults any will do, which reaches more states. Afterwards
// the checks have deadlines, so it avoids those that have just failed, as the Go client does.
func (c *Client) leaveNode() {
	now, nodes := c.run.World.Loop.Now, len(c.run.World.Nodes)
	if c.avoidedUntil == nil {
		c.avoidedUntil = map[int]time.Duration{}
	}
	c.avoidedUntil[c.Node] = now + passOver
	c.Node = c.other()
	if !c.run.healed {
		return
	}
	for i := range nodes {
		if next := (c.Node + i) % nodes; c.avoidedUntil[next] <= now {
			c.Node = next
			return
		}
	}
}

// other is a node that this client does not talk to, if there is one.
func (c *Client) other() int {
	n := len(c.run.World.Nodes)
	return (c.Node + 1 + c.rand.IntN(max(n-1, 1))) % n
}

// later runs after a while, unless the client is dead by then.
func (c *Client) later(d time.Duration, run func()) {
	c.run.World.Loop.After(d, func() {
		if !c.dead {
			run()
		}
	})
}

func topicOf(q call.Client) string {
	switch q := q.(type) {
	case *call.Publish:
		return q.Topic
	case *call.PublishBatch:
		return q.Topic
	}
	return ""
}

// machine is what internal/session's producers and consumers have in common.
type machine interface {
	Poll(now model.Mono) []session.Send
	Next() model.Mono
	Done(now model.Mono, id uint64, result call.ClientResult, err *model.Error)
}

// driver carries out a session's requests.
type driver struct {
	*Client
	machine
	direct bool                            // it goes to leaders, as the Go client does
	after  func()                          // what the client does with the session after each change
	says   func(call.Client)               // looks at a request of the session; nil: nobody does
	got    func(call.ClientResult)         // at an answer, before the session has it
	heard  func(call.Client, *model.Error) // what became of a request; nil: nobody asks
	armed  time.Duration
	on     bool
	busy   bool
}

// direct says whether this run's producers and consumers go to leaders: all, or none.
func (r *Runner) direct() bool { return r.World.Stream("direct").IntN(4) == 0 }

// pump polls, sends, and comes back when the session asks for it.
func (d *driver) pump() {
	if d.dead || d.busy {
		return
	}
	d.busy = true
	for _, s := range d.Poll(d.now()) {
		if d.says != nil {
			d.says(s.Call)
		}
		d.carry(s, d.direct)
	}
	if d.after != nil {
		d.after()
	}
	d.busy = false
	d.arm()
}

// carry makes a session's request. With stay, a node that does not lead the batch's
// partition says who does, and the batch goes there, to be forwarded if need be.
func (d *driver) carry(s session.Send, stay bool) {
	q := s.Call
	if b, ok := q.(*call.PublishBatch); ok && stay {
		c := *b
		c.NoForward = true
		q = &c
	}
	d.Ask(q, s.Deadline, func(result call.ClientResult, err *model.Error) {
		if stay && err != nil && err.Reason == model.ReasonNotLeader {
			if leader := d.run.World.Node(err.Leader); leader != nil {
				d.Node = leader.Index
			}
			d.carry(s, false)
			return
		}
		if d.heard != nil {
			d.heard(s.Call, err)
		}
		if d.got != nil && err == nil {
			d.got(result)
		}
		d.Done(d.now(), s.ID, result, err)
		d.pump()
	})
}

func (d *driver) arm() {
	next := d.Next()
	if next == model.Never {
		return
	}
	at := max(time.Duration(next)-time.Second, d.run.World.Loop.Now)
	if d.on && d.armed <= at {
		return
	}
	d.on, d.armed = true, at
	d.run.World.Loop.At(at, func() {
		if d.on && d.armed == at {
			d.on = false
			d.pump()
		}
	})
}
