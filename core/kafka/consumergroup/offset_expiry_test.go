package consumergroup

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

const day = 24 * time.Hour

// newExpiryRig has a second topic, u.
func newExpiryRig(t *testing.T) *rig {
	r := newRig(t, Config{})
	r.Cat.PutTopic(&model.Topic{ID: 2, Name: "u", Partitions: make([]model.GroupID, 2)})
	return r
}

// commitTo commits as a nonmember.
func (r *rig) commitTo(topics ...model.TopicID) {
	r.t.Helper()
	commit := outsider("g").commit(0)
	commit.Offsets = nil
	for _, id := range topics {
		commit.Offsets = append(commit.Offsets, call.GroupOffset{TopicID: id, Offset: 1})
	}
	r.expect(commit, "")
}

// passDays keeps all members alive. Every third day has a failover.
func (r *rig) passDays(days int) {
	for i := range days {
		if i%3 == 0 {
			r.failOver()
		}
		for range 24 {
			g, _ := r.m.state.group("g")
			for _, mb := range g.members {
				mb.expires = r.Now().Add(2 * time.Hour)
			}
			r.pass(time.Hour)
		}
	}
}

func (r *rig) hasOffsetsOf(want string) {
	r.t.Helper()
	var names []string
	g, _ := r.m.state.group("g")
	for _, o := range g.offsets {
		topic, _ := r.Cat.TopicByID(o.TopicID)
		names = append(names, topic.Name)
	}
	if got := strings.Join(slices.Compact(names), " "); got != want {
		r.t.Errorf("the group has offsets of %q, want %q", got, want)
	}
}

// joinAlone starts a generation with one classic member.
func (r *rig) joinAlone(protocolType string, metadata []byte) *client {
	c := r.client("", "range")
	c.ProtocolType = protocolType
	c.Protocols[0].Data = metadata
	c.join()
	r.pass(initialDelay)
	c.joined()
	r.expect(c.sync(c), "")
	return c
}

func TestOnlyTheOffsetsOfUnsubscribedTopicsExpire(t *testing.T) {
	for _, row := range []struct {
		name, kept string
		join       func(r *rig)
	}{
		{"classic", "t", func(r *rig) { r.joinAlone(consumerProtocol, subscriptionTo("t")) }},
		{"two subscriptions", "t u", func(r *rig) {
			r.heartbeater("a", "").beat().beat()
			b := r.heartbeater("b", "")
			b.Topics = []string{"u"}
			b.beat().beat()
		}},
		{"consumer protocol", "t", func(r *rig) { r.heartbeater("a", "").beat().beat() }},
		{"regular expression", "u", func(r *rig) {
			c := r.heartbeater("a", "")
			c.Topics, c.HasPattern, c.Pattern = nil, true, "u.*"
			c.beat().beat()
		}},
		{"another protocol type", "t u", func(r *rig) { r.joinAlone("connect", subscriptionTo("t")) }},
		{"malformed metadata", "t u", func(r *rig) { r.joinAlone(consumerProtocol, []byte{0}) }},
	} {
		t.Run(row.name, func(t *testing.T) {
			r := newExpiryRig(t)
			r.commitTo(1, 2)
			row.join(r)
			r.passDays(29)
			r.hasOffsetsOf("t u")
			r.passDays(2)
			r.hasOffsetsOf(row.kept)
			proposals := r.Proposals
			r.passDays(40)
			r.hasOffsetsOf(row.kept)
			if n := r.Proposals - proposals; n > 40 {
				t.Errorf("an idle group took %d entries in 40 days", n)
			}
		})
	}
}

func TestAnIdleOffsetOutlastsTheAbsenceOfItsSubscriber(t *testing.T) {
	r := newExpiryRig(t)
	r.commitTo(1, 2)
	r.heartbeater("a", "").beat().beat()
	b := r.heartbeater("b", "")
	b.Topics = []string{"u"}
	b.beat().beat()
	r.passDays(45)
	b.Generation = call.LeaveEpoch
	b.beat()
	r.passDays(28)
	r.hasOffsetsOf("t u")
	r.passDays(3)
	r.hasOffsetsOf("t")
}

func TestOffsetsWithoutMembersExpireOneByOne(t *testing.T) {
	r := newExpiryRig(t)
	r.commitTo(1, 2)
	r.passDays(20)
	r.commitTo(1)
	r.passDays(9)
	r.hasOffsetsOf("t u")
	r.passDays(2)
	r.hasOffsetsOf("t")
	r.passDays(20) // the expiry of an offset is no change that keeps the group
	r.is("none")
}

func TestOffsetsLastFromTheLastMember(t *testing.T) {
	r := newExpiryRig(t)
	r.commitTo(1, 2)
	c := r.joinAlone("connect", nil)
	r.passDays(40)
	r.expect(&call.LeaveGroup{GroupMemberRef: c.GroupMemberRef}, "")
	r.passDays(29)
	r.hasOffsetsOf("t u")
	r.passDays(2)
	r.is("none")
}

func TestAnExpiryIsCheckedAtApply(t *testing.T) {
	r := newExpiryRig(t)
	r.commitTo(1, 2)
	r.heartbeater("a", "").beat().beat()
	r.passDays(29)
	b := r.heartbeater("b", "")
	b.Topics, b.HasPattern, b.Pattern, b.Revision = nil, true, "u", noRevision
	r.Call(&b.ConsumerHeartbeat) // its entry precedes the expiry, and its targets follow that
	g, _ := r.m.state.group("g")
	g.members[0].expires = r.Now().Add(3 * day)
	r.Advance(2 * day)
	r.Settle()
	r.hasOffsetsOf("t u")
}

// The entries of earlier releases record no uses of offsets.
func TestOffsetsFromBeforeVersion7AgeFromTheGroupsLastChange(t *testing.T) {
	r := newExpiryRig(t)
	r.commitTo(1, 2)
	r.joinAlone(consumerProtocol, subscriptionTo("t"))
	g, _ := r.m.state.group("g")
	g.uses = nil
	if r.m.state.needsVersion7() {
		t.Error("the snapshot needs version 7")
	}
	g.members[0].expires = r.Now().Add(40 * day)
	r.pass(29 * day)
	r.hasOffsetsOf("t u")
	r.pass(2 * day)
	r.hasOffsetsOf("t")
}
