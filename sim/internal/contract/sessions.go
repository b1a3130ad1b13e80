package contract

import (
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/session"
)

// clientSession is a session.Producer or a session.Consumer.
type clientSession interface {
	Poll(now model.Mono) []session.Send
	Next() model.Mono
	Done(now model.Mono, id uint64, result call.ClientResult, err *model.Error)
}

func (c *cluster) now() model.Mono { return model.Mono(c.Loop.Now) }

// drive makes a session's requests until done returns true.
func (c *cluster) drive(s clientSession, what string, done func() bool) {
	for end := c.Loop.Now + patience; !done(); c.wait(5 * time.Millisecond) {
		c.require(c.Loop.Now < end, "not within %v: %s", patience, what)
		if s.Next() > c.now() {
			continue
		}
		for _, send := range s.Poll(c.now()) {
			c.Call(c.anyNode(), "session", send.Call, send.Deadline, func(result call.ClientResult, err *model.Error) {
				s.Done(c.now(), send.ID, result, err)
			})
		}
	}
}

// outcome publishes a message and returns its result.
func (c *cluster) outcome(p *session.Producer, to model.Partition, size int) session.Outcome {
	if err := p.AddTo(c.now(), to, batch.Message{Payload: make([]byte, size)}, 0); err != nil {
		return session.Outcome{Err: err}
	}
	c.drive(p, "an outcome", p.Idle)
	outcomes := p.Outcomes()
	c.equal("outcomes of one message", len(outcomes), 1)
	return outcomes[0]
}

// producerOutcomes checks that the client library reports each kind of failure and recovers from it.
func producerOutcomes(c *cluster) {
	c.start(2)
	limitSize := func(bytes uint32) {
		c.admin(&call.UpdateTopic{Name: "t", Settings: model.TopicSettings{MaxMessageBytes: bytes}})
	}
	limitSize(4 << 10)
	missing := session.NewProducer(session.ProducerConfig{Topic: "missing", Name: "missing"})
	c.failed("missing topic", c.outcome(missing, 0, 1).Err, model.NotFound)
	o := session.ProducerConfig{Topic: "t", Name: "p", NoProducer: c.rand.IntN(3) == 0, MaxPendingMessages: 20,
		MaxBatchBytes: 200, MaxRequests: 1, TryTimeout: time.Second, DeliveryTimeout: 4 * time.Second}
	p := session.NewProducer(o)
	c.Opts.Network.ClientLossOfRequest = 10_000
	unsent := c.outcome(p, 0, 1)
	c.require(unsent.Err != nil && !unsent.Maybe, "a message that was never sent has the outcome %+v", unsent)
	c.Opts.Network.ClientLossOfRequest = 0
	for _, i := range c.rand.Perm(2) { // the first is added before the producer knows the topic
		c.failed("invalid message", c.outcome(p, model.Partition(2*i), (1-i)*5<<10).Err, model.InvalidArgument)
	}
	messages := c.messages(o.MaxPendingMessages)
	for i, m := range messages {
		c.require(p.Add(c.now(), m, uint64(i)) == nil, "message %d was refused", i)
	}
	c.require(p.Sooner() && !p.Sooner(), "new batches must wake the driver once")
	c.failed("full buffer", c.outcome(p, 0, 1).Err, model.ReasonThrottled)
	c.drive(p, "all outcomes", p.Idle)
	stored, outcomes := c.read("t"), p.Outcomes()
	c.require(len(outcomes) == len(messages) && len(stored) > 0 && len(stored) < len(messages),
		"%d messages have %d outcomes, and partition 0 has %d of them", len(messages), len(outcomes), len(stored))
	for _, got := range outcomes {
		if c.require(got.Err == nil, "publishing: %v", got.Err); got.Partition == 0 {
			c.equal("stored message", stored[got.Offset], messages[got.Token])
		}
	}
	limitSize(1 << 10)
	c.failed("message above the new limit", c.outcome(p, 0, 2<<10).Err, model.InvalidArgument)
	c.equal("outcome after a rejection", c.outcome(p, 0, 1), session.Outcome{Offset: model.Offset(len(stored))})
	c.Opts.Network.ClientLossOfReply = 10_000
	c.require(c.outcome(p, 0, 1).Maybe, "a message without a response must have an unknown outcome")
	c.Opts.Network.ClientLossOfReply = 0
	c.equal("outcome after a timeout", c.outcome(p, 0, 1), session.Outcome{Offset: model.Offset(len(stored) + 2)})
	if !o.NoProducer {
		c.must(&call.OpenProducerCall{Name: o.Name, Fence: true, Topic: "t"})
		outlastOutage(c, p, session.NewProducer(o))
		c.failed("replaced producer", c.outcome(p, 0, 1).Err, model.ReasonFenced)
		c.failed("later message", c.outcome(p, 1, 1).Err, model.ReasonFenced)
		ready, err := p.Ready()
		c.require(!ready && session.Final(err) && p.Next() == model.Never && len(p.Poll(c.now())) == 0,
			"a fenced producer continues")
	}
}

// outlastOutage checks that timeouts neither give a name back to a replaced producer nor stop its successor.
func outlastOutage(c *cluster, replaced, successor *session.Producer) {
	c.require(c.outcome(successor, 0, 1).Err == nil, "the successor cannot publish")
	c.Opts.Network.ClientLossOfRequest = 10_000
	for range 1 + c.rand.IntN(2) {
		c.require(c.outcome(replaced, 0, 1).Err != nil, "a message was stored during an outage")
		c.require(c.outcome(successor, 0, 1).Err != nil, "a message was stored during an outage")
	}
	c.Opts.Network.ClientLossOfRequest = 0
	c.failed("replaced producer after an outage", c.outcome(replaced, 0, 1).Err, model.ReasonFenced)
	err := c.outcome(successor, 0, 1).Err
	c.require(err == nil, "the successor has stopped: %v", err)
}
