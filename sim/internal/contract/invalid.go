package contract

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/refmodel"
)

// invalidRequests checks the limits of docs/reference/limits.md: the error names the field, and the
// request has no effect.
func invalidRequests(c *cluster) {
	c.start(2)
	c.admin(&call.UpdateTopic{Name: "t", Settings: model.TopicSettings{MaxMessageBytes: 1 << 10}})
	c.subscribe("s", settings{Mode: c.anyMode()})
	c.must(publishTo(0, batch.Message{Payload: make([]byte, 1<<10)}))
	m := c.member(sub)
	c.equal("a message of the maximum size", m.pull(), span(0, 1))
	state := func() string {
		partitions := c.subscription().Partitions
		for i := range partitions {
			p := &partitions[i]
			// These measurements change with time alone.
			p.Health.IdleFor, p.Health.Running.For = 0, 0
			p.Progress.StoppedFor, p.Progress.JobTime, p.Ready.DueFor = 0, 0, 0
			p.Progress.Trend, p.RecentPublishes, p.TrendPublishes = call.Advance{}, call.Advance{}, call.Advance{}
		}
		return fmt.Sprint(c.must(&call.ListTopics{}), c.must(&call.ListSubscriptions{}), partitions)
	}
	before := state()
	c.invalidNames(random.Pick(c.rand, ".", "..", "a+b", "a b", "é", strings.Repeat("n", 250)))
	c.invalidTopics()
	c.invalidSubscriptions()
	c.invalidPublishes()
	c.invalidBatches()
	c.invalidCursorRequests(m)
	c.equal("state after invalid requests", state(), before)
}

func (c *cluster) invalidNames(bad string) {
	c.refused("name", admin(&call.CreateTopic{Name: bad}), admin(&call.CreateTopic{}), &call.OpenProducerCall{Name: bad},
		&call.CreateSubscriptionCall{Topic: "t", Name: bad}, &call.Snapshot{Subscription: sub, Name: bad})
	c.refused("snapshot", &call.Seek{Subscription: sub, To: model.Start{Kind: model.StartSnapshot}, Snapshot: bad})
	id := model.MemberID(bad)
	c.refused("member", &call.Pull{Subscription: sub, Member: id}, &call.ExtendLease{Subscription: sub, Member: id},
		&call.Ack{Subscription: sub, Member: id, Offsets: span(0, 1)}, &call.LeaveSubscription{Subscription: sub, Member: id})
	onTopic := func(t string) []call.Client {
		return []call.Client{&call.GetTopic{Name: t}, &call.Fetch{Topic: t}, admin(&call.UpdateTopic{Name: t}),
			admin(&call.DeleteTopic{Name: t}), &call.CreateSubscriptionCall{Topic: t, Name: "s"},
			&call.Publish{Topic: t, Messages: c.messages(1), Producer: 1, Epoch: 1}}
	}
	c.refused("topic", onTopic(bad)...)
	c.refused(model.NotFound, append(onTopic("missing"), &call.ListSubscriptions{Topic: "missing"})...)
	onSubscription := func(s string) []call.Client {
		return []call.Client{&call.GetSubscription{Subscription: s}, &call.Pull{Subscription: s}, &call.Seek{Subscription: s},
			admin(&call.UpdateSubscription{Subscription: s}), admin(&call.DeleteSubscription{Subscription: s})}
	}
	c.refused("subscription", onSubscription(random.Pick(c.rand, "t", "t/"+bad, bad+"/s"))...)
	c.refused(model.NotFound, onSubscription("t/ss")...)
}

func (c *cluster) invalidTopics() {
	check := func(field string, partitions uint32, s model.TopicSettings) {
		c.refused(field, admin(&call.CreateTopic{Name: "new", Partitions: partitions, Settings: s}),
			admin(&call.UpdateTopic{Name: "t", Partitions: partitions, Settings: s}))
	}
	check("partitions", 10_001, model.TopicSettings{})
	check("replicas", 3, model.TopicSettings{Replicas: random.Pick[uint32](c.rand, 2, 4, 6)})
	check("max_message_bytes", 3, model.TopicSettings{MaxMessageBytes: random.Pick[uint32](c.rand, 1<<10-1, 10<<20+1)})
	check("retention_time", 3, model.TopicSettings{RetentionTime: time.Second - 1})
	check("local_retention_time", 3, model.TopicSettings{RetentionTime: time.Hour, LocalRetentionTime: time.Hour + 1})
	c.refused("owner", admin(&call.CreateTopic{Name: "new", Owner: random.Pick(c.rand, "\xff", strings.Repeat("o", 129))}))
	c.refused(model.AlreadyExists, admin(&call.CreateTopic{Name: "t", Partitions: 3}))
	c.refused(model.FailedPrecondition, admin(&call.DeleteTopic{Name: "t"}),
		admin(&call.CreateTopic{Name: "new", Settings: model.TopicSettings{Replicas: 5}}),
		admin(&call.UpdateTopic{Name: "t", Partitions: 1, Settings: model.TopicSettings{RetentionBytes: 1}}))
	c.refused(model.Unimplemented, admin(&call.UpdateTopic{Name: "t", Settings: model.TopicSettings{Replicas: 1}}))
}

func (c *cluster) invalidSubscriptions() {
	check := func(want any, s settings) {
		c.refused(want, &call.CreateSubscriptionCall{Topic: "t", Name: "new", Settings: s},
			admin(&call.UpdateSubscription{Subscription: sub, Settings: s}))
	}
	outside := func(least, most time.Duration) time.Duration { return random.Pick(c.rand, least-1, most+1) }
	for _, text := range refmodel.MalformedFilters {
		err := c.refused("filter", admin(&call.UpdateSubscription{Subscription: sub, Settings: settings{Filter: text}}))
		c.mentions(err.Message, "at character")
	}
	check("mode", settings{Mode: 9})
	check("ack_deadline", settings{AckDeadline: outside(time.Second, 10*time.Minute)})
	check("session_timeout", settings{SessionTimeout: outside(time.Second, 10*time.Minute)})
	check("max_backoff", settings{MaxBackoff: outside(time.Millisecond, time.Hour)})
	check("min_backoff", settings{MinBackoff: time.Second + 1, MaxBackoff: time.Second})
	check("max_in_flight", settings{MaxInFlight: 1_000_001})
	check("max_delivery_attempts", settings{MaxAttempts: 1})
	check("dead_letter_topic", settings{DeadLetterTopic: "missing"})
	check("dead_letter_topic", settings{MaxAttempts: 1, DeadLetterTopic: "t"})
	check(model.NotFound, settings{MaxAttempts: 1, DeadLetterTopic: "missing"})
	c.refused("key_ordered", &call.CreateSubscriptionCall{Topic: "t", Name: "new", Settings: settings{KeyOrdered: true}})
	c.refused("start", &call.CreateSubscriptionCall{Topic: "t", Name: "new", Start: model.Start{Kind: model.StartOffsets}})
}

func (c *cluster) invalidPublishes() {
	c.refused("messages", publishTo(0))
	c.refused("partition", publishTo(2, c.messages(1)...), &call.Fetch{Topic: "t", Partition: 2})
	for _, m := range []batch.Message{
		{Payload: make([]byte, 1<<10+1)},
		{Key: make([]byte, 32<<10+1)},
		{Attributes: slices.Repeat([]batch.Attribute{{Name: "a"}}, 65)},
		{Attributes: []batch.Attribute{{Name: "a", Value: "\xff"}}},
		{Attributes: []batch.Attribute{{Value: "unnamed"}}},
	} {
		c.mentions(c.refused(model.InvalidArgument, publishTo(0, batch.Message{}, m)).Field, "messages[1]")
	}
	p := c.openProducer("p")
	from := func(id model.ProducerID, epoch model.Epoch, messages []batch.Message) call.Client {
		return &call.Publish{Topic: "t", Producer: id, Epoch: epoch, Messages: messages}
	}
	keyed := c.messages(20)
	for i := range keyed {
		keyed[i].Key = []byte{byte(i)}
	}
	c.refused("producer.id", from(p.ID+1, p.Epoch, keyed[:1]))
	c.refused("producer.epoch", from(p.ID, p.Epoch+1, keyed[:1]))
	c.refused(model.InvalidArgument, from(p.ID, 0, keyed[:1]), from(p.ID, p.Epoch, keyed),
		from(p.ID, p.Epoch, c.messages(1)))
}

func (c *cluster) invalidBatches() {
	for _, b := range refmodel.MalformedBatches(c.rand, c.messages(1)[0]) {
		c.refused("batch", &call.PublishBatch{Topic: "t", Batch: b})
	}
	c.refused("batch.messages[0]", &call.PublishBatch{Topic: "t",
		Batch: batch.Encode([]batch.Message{{Payload: make([]byte, 1<<10+1)}}, batch.Options{})})
}

func (c *cluster) invalidCursorRequests(m *member) {
	g, held, offsets := m.last.Generation, span(0, 1), model.Start{Kind: model.StartOffsets}
	c.refused("offsets", &call.Nack{Subscription: sub, Member: "m", Generation: g},
		&call.Seek{Subscription: sub, To: offsets})
	c.refused("delay", &call.Nack{Subscription: sub, Member: "m", Generation: g, Offsets: held, Delay: time.Hour + 1})
	c.refused("extension", &call.ExtendLease{Subscription: sub, Member: "m", Generation: g, Offsets: held,
		Extension: random.Pick(c.rand, time.Second-1, 10*time.Minute+1)})
	c.refused("partitions", &call.Seek{Subscription: sub, Partitions: []model.Partition{1, 1}},
		&call.Seek{Subscription: sub, Partitions: []model.Partition{0, 2}})
	c.refused(model.ReasonOffsetTooNew, &call.Seek{Subscription: sub, To: offsets, Offsets: span(2, 3)},
		&call.Fetch{Topic: "t", Offset: 2})
	for _, p := range []positions{nil, span(5, 6), {{Offset: math.MaxUint64}}, {{Partition: 2}}} {
		c.refused(model.InvalidArgument, &call.Ack{Subscription: sub, Member: "m", Generation: g, Offsets: p},
			&call.Ack{Subscription: sub, Member: "m", Generation: g, UpTo: p})
	}
	if shared := m.last.Delivery != 0; shared {
		c.refused("lease", &call.Pull{Subscription: sub,
			Detached: &call.Detached{Lease: random.Pick(c.rand, time.Second-1, 10*time.Minute+1)}})
		c.refused(model.InvalidArgument, &call.Nack{Subscription: sub, Member: "m", Generation: g, Offsets: held},
			&call.ExtendLease{Subscription: sub, Member: "m", Generation: g, Offsets: held})
	}
}
