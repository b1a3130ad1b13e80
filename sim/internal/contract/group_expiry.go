package contract

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

const (
	// expiryDelay is enough for a new leader to delete what has expired.
	expiryDelay = 70 * time.Second
	// longSession lets members stay without heartbeats.
	longSession = 30 * time.Minute
)

// groupExpiry ages groups through restarts. Each has offsets of the topics t and old, or a subscription on t.
// Subscriptions and what is in use must stay for ever, and the rest for 30 days.
func groupExpiry(c *cluster) {
	const day = 24 * time.Hour
	c.options.Harm.MixedSettings = 0
	c.options.Timing.Heartbeat, c.options.Timing.Election = time.Second/2, 2*time.Second
	c.start(1)
	c.admin(&call.CreateTopic{Name: "old"})
	readers := []string{"alone", "classic", "consumer"}
	for _, name := range readers {
		c.commitTo(name, "t", "old")
	}
	c.joinClassic("classic")
	c.joinConsumers("consumer")
	c.must(&call.CreateSubscriptionCall{Topic: "t", Name: "declared",
		Settings: model.SubscriptionSettings{Mode: model.ModeShared, DeclaredGroup: "declared"}})
	for _, name := range []string{"abandoned", "native"} {
		c.must(&call.BindShareGroup{GroupRef: call.GroupRef{Group: name}, Topic: "t", Create: true})
	}
	c.visitShareGroup("abandoned")
	c.admin(&call.UpdateTopic{Name: "t", Settings: model.TopicSettings{RetentionTime: model.RetentionForever}})
	jobs := c.publish(5)

	pass := func(d time.Duration) {
		c.advanceClocks(d)
		c.settle()
		c.commitTo("alone", "t")
		c.member("t/native").pullAll()
		c.wait(expiryDelay)
	}
	first := time.Duration(1+c.rand.IntN(28)) * day
	pass(first)
	pass(29*day - first)
	for _, name := range readers {
		c.equal("the topics of "+name+" on day 29", c.committedTopics(name), []string{"old", "t"})
	}
	groups := []string{"abandoned", "alone", "classic", "consumer", "declared", "native"}
	c.equal("the groups on day 29", c.groupNames(), groups)

	pass(random.Pick(c.rand, day, 25*day))
	for _, name := range readers {
		c.equal("the topics of "+name+" after day 30", c.committedTopics(name), []string{"t"})
	}
	c.equal("the groups after day 30", c.groupNames(), groups)

	c.advanceClocks(300 * day)
	c.wait(expiryDelay)
	for _, name := range []string{"classic", "consumer"} {
		c.equal("the topics of "+name+" after a year", c.committedTopics(name), []string{"t"})
	}
	c.must(&call.GetSubscription{Subscription: "t/declared"})
	c.equal("the jobs of a share group that was away for a year", len(c.member("t/abandoned").pullAll()), len(jobs))
}

func (c *cluster) commitTo(group string, topics ...string) {
	commit := &call.CommitOffsets{}
	commit.Group, commit.Generation = group, -1
	for _, topic := range topics {
		commit.Offsets = append(commit.Offsets, call.GroupOffset{Topic: topic})
	}
	c.must(commit)
}

// joinClassic leaves a stable group whose member subscribes to t.
func (c *cluster) joinClassic(group string) {
	const subscriptionToT = "\x00\x00" + "\x00\x00\x00\x01" + "\x00\x01t" // version, count, name
	join := call.JoinGroup{SessionTimeout: longSession, RebalanceTimeout: time.Minute, ProtocolType: "consumer",
		Protocols: []call.NamedBytes{{Name: "range", Data: []byte(subscriptionToT)}}}
	join.Group = group
	for pending := true; pending; {
		joined := c.must(new(join)).(*call.GroupJoined)
		join.Member, join.Generation = joined.Member, joined.Generation
		pending = joined.Pending
	}
	c.must(&call.SyncGroup{GroupMemberRef: join.GroupMemberRef})
}

// joinConsumers adds a member that subscribes to t, by name or by a regular expression.
func (c *cluster) joinConsumers(group string) {
	join := &call.ConsumerHeartbeat{SessionTimeout: longSession, RebalanceTimeout: time.Minute, HasOwned: true}
	join.Group, join.Member = group, "m"
	if c.coin() {
		join.HasTopics, join.Topics = true, []string{"t"}
	} else {
		join.HasPattern, join.Pattern = true, "[s-u]"
	}
	c.must(join)
}

// visitShareGroup makes a share group known to its coordinator.
func (c *cluster) visitShareGroup(group string) {
	heartbeat := call.ConsumerHeartbeat{Share: true, SessionTimeout: longSession, HasTopics: true, Topics: []string{"t"}}
	heartbeat.Group, heartbeat.Member = group, "m"
	c.must(new(heartbeat))
	heartbeat.Generation = call.LeaveEpoch
	c.must(&heartbeat)
}

func (c *cluster) committedTopics(group string) (topics []string) {
	described := c.must(&call.GetGroup{GroupRef: call.GroupRef{Group: group}, Offsets: true}).(*call.GroupDescription)
	for _, o := range described.Offsets {
		topics = append(topics, o.Topic)
	}
	slices.Sort(topics)
	return topics
}

// groupNames lists the groups in pages.
func (c *cluster) groupNames() (names []string) {
	page := call.ListGroupPage{Limit: 1 + c.rand.Uint32N(4)}
	for {
		groups := c.must(new(page)).(*call.GroupList).Groups
		c.require(len(groups) <= int(page.Limit), "%+v has %d groups", page, len(groups))
		for _, g := range groups {
			names = append(names, g.Name)
			page.After = g.Name
		}
		if len(groups) < int(page.Limit) {
			return names
		}
	}
}
