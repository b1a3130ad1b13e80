package workload

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/tail"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// tailClient reads the first topic without a subscription. It runs the state machine that a node runs for a stream,
// and resumes as the real clients do. Its calls are not in the history; tailRecord checks what they return.
type tailClient struct {
	*Client
	*tailRecord
	start model.Start

	stream   *tailStream // nil between streams
	isSlowed bool        // the stream has small limits
}

// tailStream is one tail.Reader at one node.
type tailStream struct {
	*tail.Reader
	node       *world.Node
	cancelPoll func()
	wake       model.Mono // of the earliest timer
}

func (r *Runner) startTails() {
	o := &r.World.Opts
	if o.Load.Tail == 0 {
		return
	}
	r.startTail("tail", "")
	if filter := o.Load.FilterOf(0); filter != "" {
		r.startTail("tail-filtered", filter)
	}
}

func (r *Runner) startTail(name, filter string) {
	c := &tailClient{Client: r.NewClient(name), tailRecord: newTailRecord(r, name, filter)}
	r.tails = append(r.tails, c)
	c.later(c.rand.Between(0, r.World.Opts.Safety/4), func() {
		c.start.Kind = random.Pick(c.rand, model.StartEarliest, model.StartEarliest, model.StartLatest, model.StartTime)
		if c.start.Kind == model.StartTime {
			c.start.Time = world.Epoch + model.Wall(c.rand.Between(0, r.World.Loop.Now+time.Second))
		}
		c.open()
		c.repeat(4*time.Second, c.reopen)
	})
}

func (c *tailClient) open() {
	w := c.run.World
	cfg := tail.Config{Topic: c.topic, Filter: c.filter, Start: c.start, Now: w.TrueTime(),
		FirstTurn: uint32(c.rand.IntN(100))}
	if c.topicID != 0 {
		cfg.Start = model.Start{Kind: model.StartOffsets}
		cfg.TopicID = c.topicID
		cfg.Positions = c.cursor()
	}
	c.isSlowed = !c.run.healed && c.rand.IntN(2) == 0
	if c.isSlowed {
		cfg.MaxMessages = random.Pick[uint32](c.rand, 0, 1, 3)
		cfg.MaxBytes = random.Pick[uint32](c.rand, 0, 300)
	}
	reader, err := tail.New(cfg)
	if err != nil {
		w.Violate(tailResumes, "%s cannot start: %v", c.name, err)
		return
	}
	c.stream = &tailStream{Reader: reader, node: w.Nodes[c.Node], wake: model.Never}
	c.poll(c.stream)
}

// reopen breaks the stream, and goes on at the next node.
func (c *tailClient) reopen() {
	if c.stream == nil {
		return
	}
	if c.stream.cancelPoll != nil {
		c.stream.cancelPoll()
	}
	c.stream = nil
	c.Node = (c.Node + 1) % len(c.run.World.Nodes)
	c.later(c.rand.About(50*time.Millisecond), c.open)
}

func (c *tailClient) poll(s *tailStream) {
	if s != c.stream {
		return
	}
	effects := s.Poll(c.now())
	if effects.Err != nil && !effects.Err.Retryable() {
		c.run.World.Violate(tailResumes, "%s has ended: %v", c.name, effects.Err)
	}
	losesUpdate := effects.Update != nil && !c.run.healed && c.rand.IntN(100) == 0
	if effects.Err != nil || losesUpdate || (c.isSlowed && c.run.healed) {
		c.reopen()
		return
	}
	if effects.Cancel != nil {
		s.cancelPoll()
	}
	for _, request := range effects.Calls {
		c.send(s, request)
	}
	if effects.Update != nil {
		c.take(effects.Update)
	}
	if at := effects.Wake; at < s.wake {
		s.wake = at
		c.later(at.Sub(c.now()), func() {
			if s.wake == at {
				s.wake = model.Never
				c.poll(s)
			}
		})
	}
}

func (c *tailClient) send(s *tailStream, request *tail.Call) {
	w, q := c.run.World, request.Request
	done := func(result call.ClientResult, err *model.Error) {
		w.CheckError(q, err)
		c.security.checkAllowed(s.node, q, err)
		if _, isRead := q.(*call.Fetch); isRead && !c.run.healed && c.rand.IntN(20) == 0 {
			s.Postpone(c.now(), request, c.rand.About(100*time.Millisecond))
		} else {
			s.CallDone(c.now(), request, result, err)
		}
		c.poll(s)
	}
	cancel := w.Call(s.node, c.name, c.security.guard(s.node, q), request.Timeout, done)
	if isPoll := call.PropertiesOf(q).Wait() > 0; isPoll {
		s.cancelPoll = cancel
	}
}

// drainTails waits until the readers have reached the end of every partition, and then stops them.
func (r *Runner) drainTails(admin *Client) string {
	if len(r.tails) == 0 {
		return ""
	}
	var ends []call.PartitionStatus
	described := r.must(admin, &call.GetTopic{Name: r.tails[0].topic}, func(result call.ClientResult) {
		ends = result.(*call.GetTopicResult).Partitions
	})
	stuck := r.Until(described, "describing the topic of the readers")
	for _, c := range r.tails {
		if stuck == "" {
			stuck = r.awaiting(func() string { return c.behind(ends) })()
		}
		c.dead = true
		c.reopen() // only closes the stream, now that the client is dead
	}
	return stuck
}
