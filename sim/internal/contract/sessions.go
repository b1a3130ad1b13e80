package contract

import (
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/session"
	"github.com/tapedeck/tapedeck/sim/internal/random"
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

// consumerRecalls nacks one of a key's messages. The library must withhold the later ones
// until they are delivered again.
func consumerRecalls(c *cluster) {
	const count, timeout = 6, 2 * time.Second
	c.recallAfterSeek()
	c.start(1)
	mode := c.anyMode()
	shared := mode == model.ModeShared
	c.subscribe("s", settings{Mode: mode, KeyOrdered: shared, AckDeadline: timeout, SessionTimeout: timeout})
	c.must(publishTo(0, slices.Repeat([]batch.Message{{Key: []byte("key")}}, count)...))
	s := session.NewConsumer(session.ConsumerConfig{Subscription: sub, Shared: shared, KeyOrdered: shared,
		Wait: time.Second, MaxBuffered: count, LowMark: count, MaxMessages: random.Pick[uint32](c.rand, 1, 2, count)})
	s.SetSessionTimeout(timeout)
	receive := func(n int) { c.drive(s, fmt.Sprint(n, " buffered messages"), func() bool { return s.Buffered() == n }) }
	process := func(deliveries []session.Delivery, from int) {
		for i, d := range deliveries {
			c.require(s.Begin(d) && int(d.Offset) == from+i, "offset %d is recalled or is not %d", d.Offset, from+i)
			s.Processed(c.now(), d)
		}
	}
	receive(count)
	taken, nacked := s.Take(count-1), c.rand.IntN(count-2)
	s.Extend(taken[nacked], time.Minute)
	until := c.Loop.Now + 2*timeout
	c.drive(s, "slow processing", func() bool { return c.Loop.Now > until })
	state := c.subscription()
	c.require(state.Partitions[0].Returned == 0 && len(state.Description.Members) == 1 && s.Member() != "",
		"a live consumer lost its session or a lease: %+v", state.Description)
	process(taken[:nacked], 0)
	recalls := s.Recalls()
	s.Nack(c.now(), taken[nacked], call.AtOnce)
	for _, d := range taken[nacked+1:] {
		c.require(s.Recalls() > recalls && !s.Begin(d), "offset %d may be processed before offset %d", d.Offset, nacked)
	}
	c.equal("messages held after the nack", s.Held(), 0)
	receive(count - nacked)
	process(s.Take(1), nacked)
	c.must(&call.Seek{Subscription: sub})
	s.Drop()
	receive(count)
	process(s.Take(count-1), 0)
	if c.coin() {
		c.admin(&call.DeleteSubscription{Subscription: sub})
		c.drive(s, "the consumer stops", func() bool { return s.Err() != nil })
		c.failed("deleted subscription", s.Err(), model.NotFound)
		return
	}
	s.Leave(c.now())
	c.drive(s, "the consumer leaves", s.Left)
	c.equal("messages left for the next member", c.member(sub).drain(), span(count-1, count))
}

// recallAfterSeek has the first of a key's messages delivered again, without a failed attempt,
// while the consumer holds them all. None of the old deliveries may be processed.
func (c *cluster) recallAfterSeek() {
	const count = 4
	c.start(1)
	c.subscribe("s", settings{Mode: model.ModeShared, KeyOrdered: true})
	c.must(publishTo(0, slices.Repeat([]batch.Message{{Key: []byte("key")}}, count)...))
	s := session.NewConsumer(session.ConsumerConfig{Subscription: sub, Shared: true, KeyOrdered: true,
		Wait: time.Second / 10, MaxBuffered: 2 * count, LowMark: 2 * count})
	s.SetSessionTimeout(10 * time.Minute) // no heartbeat reveals the seek
	c.drive(s, "the first deliveries", func() bool { return s.Buffered() == count })
	old := s.Take(count)
	c.update(settings{MaxInFlight: 1})
	c.must(&call.Seek{Subscription: sub})
	c.drive(s, "a redelivery", func() bool { return s.Buffered() == 1 })
	for _, d := range old {
		c.require(!s.Begin(d), "offset %d may be processed before the redelivery of offset 0", d.Offset)
	}
	c.equal("messages held", s.Held(), 1)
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
