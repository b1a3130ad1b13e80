package contract

import (
	"cmp"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/diagnosis"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/kafka/sharegroup"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/clientlib"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

const (
	sharePartitions = 4
	// sharePrompt is how long a waiting fetch may take to get a new record.
	sharePrompt = 400 * time.Millisecond
)

// shareGroup has the subscription sub.
var shareGroup = call.GroupRef{Group: "s"}

// shareGroups checks that locks and last attempts hold back no other record, and exactly which records are dropped.
func shareGroups(c *cluster) {
	c.start(sharePartitions)
	c.configureGroup("share.delivery.count.limit", "3")
	c.publish(2) // the group starts behind these
	c.recordLocks()
	c.lastAttemptAlone()
	c.discards()
	c.lateAcknowledgements()
	c.lowerLimit()
	c.recreatedGroup()
	c.declaredSubscription()
}

func (c *cluster) configureGroup(key, value string) {
	current := c.must(&call.GetGroupConfig{GroupRef: shareGroup, Fresh: true}).(*call.GroupConfigResult)
	command, err := kafka.PlanGroupConfig(current, []kafka.ConfigChange{{Name: key, Value: value}}, false)
	c.require(err == nil, "setting %s=%s: %v", key, value, err)
	c.admin(command)
}

// shareSession is a member's share session at one node.
type shareSession struct {
	*sharegroup.Consumer
	c     *cluster
	scope []model.Partition
}

func (c *cluster) shareSession(member string, scope ...model.Partition) *shareSession {
	s := &shareSession{Consumer: sharegroup.NewConsumer(member), c: c, scope: scope}
	s.bind()
	return s
}

func (s *shareSession) bind() {
	s.Bind(s.c.must(&call.BindShareGroup{GroupRef: shareGroup, Topic: "t", Create: true}).(*call.ShareBinding))
}

func (s *shareSession) now() model.Mono { return model.Mono(s.c.Loop.Now) }

func (s *shareSession) acquire(r *response) positions {
	s.c.require(r.err == nil, "a fetch of %v failed: %v", s.scope, r.err)
	result := r.result.(*call.PullResult)
	s.Acquire(result, s.now())
	return delivered(result)
}

func (s *shareSession) fetch(records uint32) positions {
	return s.acquire(s.c.try(s.Pull(s.scope, records, 1<<20, sharePrompt)))
}

// fetchAll fetches until a response is empty.
func (s *shareSession) fetchAll() (all positions) {
	for got := s.fetch(500); len(got) > 0; got = s.fetch(500) {
		all = append(all, got...)
	}
	return all
}

// acceptAll accepts each response before it fetches again, as a member with several partitions must.
func (s *shareSession) acceptAll() {
	for got := s.fetch(500); len(got) > 0; got = s.fetch(500) {
		s.ack(got, sharegroup.Accept)
	}
}

// acknowledge takes records in the order of their response. The function that it returns makes the calls, and returns
// an error of any partition.
func (s *shareSession) acknowledge(records positions, kind sharegroup.AckType) (complete func() *kafka.Error) {
	var messages []*clientlib.Message
	for _, at := range records {
		messages = append(messages, &clientlib.Message{At: at})
	}
	acks := clientlib.ShareAcks(messages, func(*clientlib.Message) sharegroup.AckType { return kind })
	pending := s.Acknowledge(acks, s.now())
	send := func(q call.Client, done world.Answer) {
		r := s.c.try(q)
		done(r.result, r.err)
	}
	return func() (err *kafka.Error) {
		clientlib.CompleteAcks(pending, send, func() {
			for _, p := range acks {
				err = cmp.Or(err, pending.Err(p.Partition))
			}
		})
		return err
	}
}

func (s *shareSession) ack(records positions, kind sharegroup.AckType) {
	err := s.acknowledge(records, kind)()
	s.c.require(err == nil, "acknowledging %v with type %d: %v", records, kind, err)
}

// recordLocks fills the window of one partition, which must not hold back another.
func (c *cluster) recordLocks() {
	const locks, beyond = 100, 20
	c.configureGroup("share.partition.max.record.locks", "100")
	s, beside := c.shareSession("holder", 0), c.shareSession("a", 0, 1)
	c.must(publishTo(0, c.messages(locks+beyond)...))
	held := s.fetchAll()
	c.equal("the locked records", len(held), locks)
	c.must(publishTo(1, c.messages(1)...))
	other := beside.fetch(500)
	c.require(len(other) == 1 && other[0].Partition == 1, "beside a full partition, a fetch got %v", other)
	beside.ack(other, sharegroup.Accept)
	s.ack(held, sharegroup.Accept)
	rest := s.fetchAll()
	c.equal("the records behind the window", len(rest), beyond)
	s.ack(rest, sharegroup.Accept)
}

// lastAttemptAlone closes a consumer twice, so that its records have one attempt left. They must arrive one by one,
// although their next member always holds a record of another partition.
func (c *cluster) lastAttemptAlone() {
	const suspects, backlog, turns = 2, 60, 30
	c.must(publishTo(0, c.messages(suspects)...))
	s := c.shareSession("a", 0)
	for range 2 {
		c.equal("the records before their last attempt", len(s.fetchAll()), suspects)
		c.must(s.Close(s.now(), sharegroup.ClientLeft)[0])
	}
	c.must(publishTo(1, c.messages(backlog)...))
	other := c.shareSession("a", 1)
	for turn, left := 0, suspects; left > 0; turn++ {
		c.require(turn < turns, "%d records did not get their last attempt in %d fetches", left, turn)
		held := other.acquire(c.try(other.Pull(other.scope, 1, 1<<20, 0)))
		got := s.fetch(500)
		c.require(len(got) == 0 || len(got)+len(held) == 1, "%v had a last attempt beside %v", got, held)
		s.ack(got, sharegroup.Accept)
		other.ack(held, sharegroup.Accept)
		left -= len(got)
	}
	other.acceptAll()
}

func (c *cluster) requireDiscards(want uint64, isDiagnosed bool) {
	c.wait(sharePrompt)
	described := c.subscription()
	c.equal("the count of discards", described.Description.Health.Discards.Count, want)
	found := diagnosis.Of(described)
	c.require((found.Cause == diagnosis.Discarding) == isDiagnosed, "after %d discards, the diagnosis is %s: %s", want,
		found.Cause, found.Summary)
}

// discards drops one record after its three attempts and a gap, and another after a reject.
func (c *cluster) discards() {
	s := c.shareSession("a", 0, 1, 2, 3)
	c.publish(1)
	for _, kind := range []sharegroup.AckType{sharegroup.Release, sharegroup.Gap, sharegroup.Release, sharegroup.Release} {
		c.requireDiscards(0, false)
		got := s.fetchAll()
		c.equal("the records with attempts left", len(got), 1)
		s.ack(got, kind)
	}
	c.requireDiscards(1, true)
	c.publish(1)
	s.ack(s.fetchAll(), sharegroup.Reject)
	c.disrupt()
	c.equal("the records after their last attempt", s.fetchAll(), positions{})
	c.requireDiscards(2, true)
}

// lateAcknowledgements delays them until another member has accepted the record.
func (c *cluster) lateAcknowledgements() {
	first, second := c.shareSession("a", 0), c.shareSession("b", 0)
	c.publish(1)
	held := first.fetchAll()
	kinds := []sharegroup.AckType{sharegroup.Accept, sharegroup.Reject, sharegroup.Renew}
	var late []func() *kafka.Error
	for _, kind := range kinds {
		late = append(late, first.acknowledge(held, kind))
	}
	c.must(first.Close(first.now(), sharegroup.ClientLeft)[0]) // like the end of its lock
	second.ack(second.fetchAll(), sharegroup.Accept)
	c.disrupt()
	for i, kind := range kinds {
		c.require(late[i]() != nil, "type %d was confirmed for %v after another member's accept", kind, held)
	}
}

// lowerLimit must leave a record with the consumer that holds it. A dead-letter topic then ends the discarding.
func (c *cluster) lowerLimit() {
	s := c.shareSession("holder", 0)
	c.publish(2)
	s.ack(s.fetchAll(), sharegroup.Release)
	s.ack(s.fetchAll(), sharegroup.Release)
	c.wait(5 * time.Second) // the last attempts would wait for a member that has fetched lately and released nothing
	held := s.fetchAll()
	c.configureGroup("share.delivery.count.limit", "2")
	s.fetchAll() // the coordinator notices the change
	c.requireDiscards(2, true)
	s.ack(held[:1], sharegroup.Accept)
	s.ack(held[1:], random.Pick(c.rand, sharegroup.Release, sharegroup.Gap))
	c.requireDiscards(3, true)

	c.admin(&call.CreateTopic{Name: "dead", Partitions: 1})
	c.configureGroup("errors.deadletterqueue.topic.name", "dead")
	c.publish(1)
	s.ack(s.fetchAll(), sharegroup.Reject)
	c.eventually("a dead letter", func() bool { return len(c.read("dead")) == 1 })
	c.requireDiscards(3, false)
}

// recreatedGroup deletes the group twice under a session. Its locks must not pass for those of the next subscription,
// whose deliveries have the same numbers.
func (c *cluster) recreatedGroup() {
	c.configureGroup("share.auto.offset.reset", "earliest")
	var sessions []*shareSession
	for _, member := range []string{"a", "b"} {
		c.must(&call.DeleteGroup{GroupRef: shareGroup})
		c.refused(model.NotFound, &call.GetSubscription{Subscription: sub})
		c.wait(sharePrompt) // all nodes learn of it
		s := c.shareSession(member, 0)
		c.equal("the first record of a new subscription", s.fetch(1), span(0, 1))
		sessions = append(sessions, s)
	}
	sessions[0].bind()
	release := sessions[0].acknowledge(span(0, 1), sharegroup.Release)
	c.require(release() != nil, "a record of another member was released")
	sessions[1].ack(span(0, 1), sharegroup.Accept)
}
