package contract

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/diagnosis"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// announceTime is enough for a partition to tell the coordinators of a deletion, including a few repetitions.
const announceTime = 5 * time.Second

var lossGroup = call.GroupRef{Group: "g"}

// losses deletes the offsets below 20 of 30, of which a subscription has acked 1 to 4 and discarded 5.
func losses(c *cluster) {
	c.start(1)
	c.subscribeExactly("s", random.Pick(c.rand, settings{}, settings{Mode: model.ModeShared},
		settings{Mode: model.ModeShared, KeyOrdered: true}))
	c.subscribeExactly("unused", settings{})
	c.subscribeExactly("filtered", settings{Filter: `!has(attributes.none)`})
	c.subscribeExactly("seeked", settings{})
	c.must(&call.Publish{Topic: "t", Messages: unkeyed(c.messages(5))})
	m := c.member(sub)
	m.ack(m.pullAll()[1:])
	c.must(&call.LeaveSubscription{Subscription: sub, Member: m.request.Member})
	c.publish(25)
	c.must(&call.SkipMessage{Subscription: sub, PartitionOffset: call.PartitionOffset{Offset: 5}, Discard: true})
	c.must(&call.Seek{Subscription: "t/seeked", To: model.Start{Kind: model.StartLatest}})
	c.must(&call.CreateSubscriptionCall{Topic: "t", Name: "late", Start: model.Start{Kind: model.StartLatest}})
	c.commitAlone(8)
	c.requireLosses(sub, 0, 25)

	c.Deletable = 20
	for _, start := range []model.Offset{3, 20} {
		c.must(&call.DeleteRecords{Topic: "t", Before: start})
		c.disrupt()
	}
	c.wait(announceTime)
	c.requireLosses(sub, 15, 10)
	c.requireSkipped(20)
	c.commitAlone(30)
	c.disrupt()
	c.requireLosses(sub, 15, 10)
	c.requireLosses("t/unused", 20, 10)
	c.requireLosses("t/filtered", 20, 10)
	c.requireLosses("t/seeked", 0, 0)
	c.requireLosses("t/late", 0, 0)
	c.equal("the count of discards", c.subscription().Description.Unhandled.DiscardedBySkip, 1)
	group := c.must(call.GetGroupLag(lossGroup.Group)).(*call.GroupDescription)
	c.equal("the group's losses", group.Losses.Count, 12)
	c.equal("the group's diagnosis", diagnosis.OfGroup(group).Cause, diagnosis.Lost)

	c.admin(&call.CreateTopic{Name: "dead"})
	c.subscribeExactly("redriven", settings{MaxAttempts: 3, DeadLetterTopic: "dead"})
	c.require(c.subscription().MayOvercount, "the backlog is exact, although a redrive can be for another subscription")
	own := c.must(&call.GetSubscription{Subscription: "t/redriven"}).(*call.GetSubscriptionResult)
	c.require(!own.MayOvercount, "a subscription's own dead-letter topic makes its backlog an upper bound")
}

func (c *cluster) commitAlone(offset int64) {
	c.must(&call.CommitOffsets{GroupMemberRef: call.GroupMemberRef{GroupRef: lossGroup, Generation: -1},
		Offsets: []call.GroupOffset{{Topic: "t", Offset: offset}}})
}

func (c *cluster) requireLosses(ref string, lost, backlog uint64) {
	described := c.must(&call.GetSubscription{Subscription: ref}).(*call.GetSubscriptionResult)
	isFiltered := described.Subscription.Settings.Filter != ""
	got := described.Description.Unhandled.Losses
	c.equal("the losses of "+ref, []any{got.Count, got.AtMost}, []any{lost, isFiltered})
	count, atMost, known := described.Backlog()
	c.equal("the backlog of "+ref, []any{count, atMost, known}, []any{backlog, isFiltered, true})
	found := diagnosis.Of(described)
	isTrue := (lost > 0 && found.Alarm) || (lost == 0 && found.Cause != diagnosis.Lost)
	c.require(isTrue, "after %d losses, the diagnosis of %s is %s: %s", lost, ref, found.Cause, found.Summary)
}

// requireSkipped makes any kind of pull, which must report the offsets below the log start.
func (c *cluster) requireSkipped(start model.Offset) {
	pull := c.member(sub).request
	pull.PullSequence = random.Pick[uint64](c.rand, 0, 1)
	pull.Wait = random.Pick(c.rand, 0, time.Second)
	skipped := c.must(&pull).(*call.PullResult).Skipped
	isAll := func(r call.Range) bool { return r.From == 0 && r.To == start }
	c.require(slices.ContainsFunc(skipped, isAll), "the pull %+v reports the skipped ranges %v", pull, skipped)
}

// unkeyed lets a subscription with key order ack the messages in any order.
func unkeyed(messages []batch.Message) []batch.Message {
	for i := range messages {
		messages[i].Key = nil
	}
	return messages
}
