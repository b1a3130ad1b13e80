package contract

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

const (
	requestTimeout = 20 * time.Second
	// sub is the subscription that most contracts use.
	sub = "t/s"
)

type (
	settings  = model.SubscriptionSettings
	positions = []call.PartitionOffset
)

// response is filled in when a request ends.
type response struct {
	done   bool
	result call.ClientResult
	err    *model.Error
}

// send starts a request.
func (c *cluster) send(n *world.Node, q call.Client) *response {
	r := &response{}
	c.Call(n, "contract", q, requestTimeout, func(result call.ClientResult, err *model.Error) {
		c.CheckError(q, err)
		*r = response{true, result, err}
	})
	return r
}

func (c *cluster) await(r *response) *response {
	c.Run(patience, func() bool { return r.done })
	c.require(r.done, "a request did not end")
	return r
}

// try makes a request, and repeats it while the cluster is unavailable.
func (c *cluster) try(q call.Client) (r *response) {
	c.eventually("a response to "+describe(q), func() bool {
		r = c.await(c.send(c.anyNode(), q))
		return r.err == nil || r.err.Code != model.Unavailable
	})
	return r
}

func describe(q any) string {
	if a, ok := q.(*call.Admin); ok {
		q = a.Request
	}
	return fmt.Sprintf("%T", q)
}

// must makes a request that has to succeed.
func (c *cluster) must(q call.Client) call.ClientResult {
	r := c.try(q)
	c.require(r.err == nil, "%s failed: %v", describe(q), r.err)
	return r.result
}

// admin forces the change, because contracts reorder and delete messages on purpose.
func admin(q call.Request) call.Client { return &call.Admin{Request: q, Force: true} }

// admin changes the metadata and gives all nodes time to apply the change.
func (c *cluster) admin(q call.Request) {
	version := c.must(admin(q)).(*call.Done).MapVersion
	c.eventually("all nodes apply "+describe(q), func() bool {
		return !slices.ContainsFunc(c.Nodes, func(n *world.Node) bool {
			return n.Up && n.Host.Shard().Catalog() != nil && n.Host.Shard().Catalog().Version() < version
		})
	})
}

// failed requires an error with a code (model.Code), a reason (model.Reason) or an invalid
// field (string).
func (c *cluster) failed(what string, err *model.Error, want any) {
	c.require(err != nil && (want == err.Code || want == err.Reason || want == err.Field),
		"%s: got error %v, want %v", what, err, want)
}

// refused requires that each request fails as described at failed. It returns the last error.
func (c *cluster) refused(want any, requests ...call.Client) (last model.Error) {
	for i, q := range requests {
		err := c.try(q).err
		c.failed(fmt.Sprintf("request %d (%s)", i+1, describe(q)), err, want)
		last = *err
	}
	return last
}

func (c *cluster) mentions(text, part string) {
	c.require(strings.Contains(text, part), "%q does not mention %q", text, part)
}

// messages returns messages with unique payloads.
func (c *cluster) messages(n int) []batch.Message {
	out := make([]batch.Message, n)
	for i := range out {
		c.sent++
		out[i].Payload = fmt.Appendf(nil, "message-%04d", c.sent)
	}
	return out
}

func publishTo(p model.Partition, messages ...batch.Message) *call.Publish {
	return &call.Publish{Topic: "t", HasPartition: true, Partition: p, Messages: messages}
}

// publish appends one batch to partition 0 of "t".
func (c *cluster) publish(n int) []batch.Message {
	messages := c.messages(n)
	c.must(publishTo(0, messages...))
	return messages
}

// read fetches all of a topic's partition 0.
func (c *cluster) read(topic string) (all []batch.Message) {
	for {
		r := c.must(&call.Fetch{Topic: topic, Offset: model.Offset(len(all))}).(*call.FetchResult)
		for _, v := range r.Batches {
			messages, err := v.Messages(world.Decompress)
			c.require(err == nil, "fetching %s: %v", topic, err)
			all = append(all, messages...)
		}
		if len(r.Batches) == 0 {
			return all
		}
	}
}

func (c *cluster) topic(name string) *call.GetTopicResult {
	return c.must(&call.GetTopic{Name: name}).(*call.GetTopicResult)
}

func (c *cluster) subscription() *call.GetSubscriptionResult {
	return c.must(&call.GetSubscription{Subscription: sub}).(*call.GetSubscriptionResult)
}

// anyMode returns a delivery mode of the seed's subscriptions, or any if it has none.
func (c *cluster) anyMode() model.Mode {
	seed := &c.parent.Opts
	isShared := func(w config.WorkOptions) bool { return w.Shared }
	isOrdered := func(w config.WorkOptions) bool { return !w.Shared }
	hasShared := slices.ContainsFunc(seed.Work, isShared)
	hasOrdered := seed.Load.Subscriptions > 0 || slices.ContainsFunc(seed.Work, isOrdered)
	either := random.Pick(c.rand, model.ModeOrdered, model.ModeShared)
	switch {
	case hasShared == hasOrdered:
		return either
	case hasShared:
		return model.ModeShared
	}
	return model.ModeOrdered
}

// inheritKeyOrder gives a shared subscription key ordering if one of the seed's has it.
func (c *cluster) inheritKeyOrder(s *settings) {
	hasKeyOrder := slices.ContainsFunc(c.parent.Opts.Work, func(w config.WorkOptions) bool { return w.KeyOrdered })
	s.KeyOrdered = s.KeyOrdered || (s.Mode == model.ModeShared && hasKeyOrder)
}

// subscribe creates a subscription of "t". By default, its sessions and leases outlast a contract.
func (c *cluster) subscribe(name string, s settings) {
	c.inheritKeyOrder(&s)
	c.subscribeExactly(name, s)
}

// subscribeExactly is subscribe without the seed's key ordering.
func (c *cluster) subscribeExactly(name string, s settings) {
	s.AckDeadline, s.SessionTimeout = cmp.Or(s.AckDeadline, 10*time.Minute), cmp.Or(s.SessionTimeout, 10*time.Minute)
	s.CircuitBreaker = cmp.Or(s.CircuitBreaker, model.Off) // most scripts count on every failure
	c.must(&call.CreateSubscriptionCall{Topic: "t", Name: name, Settings: s})
}

func (c *cluster) update(s settings) {
	c.admin(&call.UpdateSubscription{Subscription: sub, Settings: s})
}

// member makes numbered pulls.
type member struct {
	c       *cluster
	request call.Pull
	last    *call.PullResult // the last response with messages
}

func (c *cluster) member(subscription string) *member {
	m := &member{c: c, request: call.Pull{Subscription: subscription, Member: "m", Wait: time.Second / 2,
		Unpacked: c.coin()}}
	if c.Opts.Operator.Placement.Racks > 0 {
		m.request.Rack = "r1"
	}
	return m
}

// pull returns the positions that one pull delivers.
func (m *member) pull() (got positions) {
	m.request.PullSequence++
	r := m.c.must(new(m.request)).(*call.PullResult)
	if got = delivered(r); len(got) > 0 {
		m.last = r
	}
	return got
}

func delivered(r *call.PullResult) (got positions) {
	for _, g := range r.Ranges {
		for o := g.From; o < g.To; o++ {
			got = append(got, call.PartitionOffset{Partition: g.Partition, Offset: o})
		}
	}
	return got
}

// pullAll pulls until a response is empty.
func (m *member) pullAll() (all positions) {
	m.c.eventually("an empty response", func() bool {
		got := m.pull()
		all = append(all, got...)
		return len(got) == 0
	})
	return all
}

func (m *member) ack(p positions) {
	if len(p) > 0 {
		m.c.must(&call.Ack{Subscription: m.request.Subscription, Member: m.request.Member,
			Generation: m.last.Generation, Offsets: p})
	}
}

// nack returns a nack for positions of the last response.
func (m *member) nack(p positions, delay time.Duration) *call.Nack {
	return &call.Nack{Subscription: m.request.Subscription, Member: m.request.Member, Generation: m.last.Generation,
		Offsets: p, Deliveries: m.deliveries(p), Delay: delay}
}

// deliveries returns the delivery IDs for positions of the last response.
func (m *member) deliveries(p positions) []uint64 {
	if m.last.Delivery == 0 {
		return nil
	}
	return slices.Repeat([]uint64{m.last.Delivery}, len(p))
}

// drain pulls and acks until partition 0 of sub has no lag.
func (m *member) drain() (all positions) {
	m.c.eventually("the subscription drains", func() bool {
		got := m.pull()
		m.ack(got)
		all = append(all, got...)
		return m.c.subscription().Partitions[0].Lag == 0
	})
	return all
}

// span returns the offsets [from, to) of partition 0.
func span(from, to int) (p positions) {
	for o := from; o < to; o++ {
		p = append(p, call.PartitionOffset{Offset: model.Offset(o)})
	}
	return p
}

func (c *cluster) lookup(q call.Lookup) *call.LookupResult {
	q.Fresh = true
	return c.must(&q).(*call.LookupResult)
}
