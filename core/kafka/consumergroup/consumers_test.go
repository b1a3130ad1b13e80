package consumergroup

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// heartbeater is a member with the consumer protocol, together with its gateway.
type heartbeater struct {
	r *rig
	call.ConsumerHeartbeat
	granted []call.PartitionID
}

func (r *rig) heartbeater(id, instance string) *heartbeater {
	c := &heartbeater{r: r, ConsumerHeartbeat: call.ConsumerHeartbeat{SessionTimeout: session,
		RebalanceTimeout: rebalanceTimeout, HasTopics: true, Topics: []string{"t"}, HasOwned: true}}
	c.Group, c.Member, c.Instance = "g", id, instance
	return c
}

// try sends a heartbeat. The member keeps what was revoked.
func (c *heartbeater) try() *model.Error {
	req := c.ConsumerHeartbeat
	resp, err := c.r.Do(new(req))
	if err == nil && resp.(*call.ConsumerAssignment).Confirm != 0 {
		req.Revision = resp.(*call.ConsumerAssignment).Confirm
		resp, err = c.r.Do(&req)
	}
	c.r.pass(time.Millisecond)
	if err != nil {
		return err
	}
	assigned := resp.(*call.ConsumerAssignment)
	c.Generation, c.granted = assigned.Epoch, assigned.Partitions
	c.Owned = slices.Compact(slices.SortedFunc(slices.Values(slices.Concat(c.Owned, c.granted)), call.PartitionID.Compare))
	return nil
}

func (c *heartbeater) beat() *heartbeater {
	c.r.t.Helper()
	if err := c.try(); err != nil {
		c.r.t.Fatalf("%s: %v", c.Member, err)
	}
	return c
}

func (c *heartbeater) revoke() *heartbeater {
	c.Owned = c.granted
	return c.beat()
}

func (c *heartbeater) has(want string) {
	c.r.t.Helper()
	if got := fmt.Sprint(c.granted); got != want {
		c.r.t.Errorf("%s has %s, want %s", c.Member, got, want)
	}
}

func (c *heartbeater) fails(want model.Reason) {
	c.r.t.Helper()
	if err := c.try(); err == nil || err.Reason != want {
		c.r.t.Errorf("%s: got %v, want %s", c.Member, err, want)
	}
}

// revoking returns a member that was told to give up partition 1, and the one that waits for it.
func (r *rig) revoking() (a, b *heartbeater) {
	a = r.heartbeater("a", "").beat().beat()
	b = r.heartbeater("b", "").beat().beat()
	a.beat().has("[{1 0}]")
	b.beat().has("[]")
	return a, b
}

func TestAPartitionMovesAfterItsRevocation(t *testing.T) {
	r := newRig(t, Config{})
	a, b := r.revoking()
	r.failOver()
	b.beat().has("[]")
	r.is("Reconciling 3 2")
	stale := &call.CommitOffsets{GroupMemberRef: a.GroupMemberRef, Offsets: []call.GroupOffset{{TopicID: 1, Partition: 1}}}
	r.expect(stale, "")
	a.revoke()
	b.beat().has("[{1 1}]")
	r.expect(stale, call.ReasonStaleEpoch)
	stale.Offsets[0].Partition = 0
	r.expect(stale, "")
	r.is("Stable 3 2 0@0 1@0")
}

func TestAHeartbeatFromAPausedNodeChangesNothing(t *testing.T) {
	r := newRig(t, Config{})
	a := r.heartbeater("a", "").beat()
	delayed := *a // it owns nothing yet
	a.beat().has("[{1 0} {1 1}]")
	b := r.heartbeater("b", "").beat().beat()
	a.beat().has("[{1 0}]")
	delayed.fails(call.ReasonGroupChanged)
	b.beat().has("[]")
	a.revoke()
	b.beat().has("[{1 1}]")
}

func TestADelayedHeartbeatReleasesNothing(t *testing.T) {
	r := newRig(t, Config{})
	a, b := r.revoking()
	a.revoke()
	delayed := b.ConsumerHeartbeat // it owns nothing yet
	resp, _ := r.Do(new(delayed))
	b.beat().has("[{1 1}]")
	b.Topics = nil
	b.beat().beat().has("[]")
	r.expect(new(delayed), "")
	delayed.Revision = resp.(*call.ConsumerAssignment).Confirm
	r.expect(&delayed, call.ReasonGroupChanged)
	a.beat().has("[{1 0}]")
}

func TestAMemberThatDoesNotRevokeIsRemoved(t *testing.T) {
	r := newRig(t, Config{})
	a, b := r.revoking()
	r.pass(rebalanceTimeout - time.Second)
	a.beat()
	resp, _ := r.Do(call.GetGroupLag("g"))
	if health := resp.(*call.GroupDescription).Health; health.Awaited != "a" || health.RebalancingFor < time.Second {
		t.Errorf("the health is %+v", health)
	}
	r.pass(time.Second)
	a.fails(call.ReasonUnknownMember)
	b.beat().has("[{1 0} {1 1}]")
}

func TestAJoinPausesNoPartitionThatStays(t *testing.T) {
	r := newRig(t, Config{})
	r.Cat.PutTopic(&model.Topic{ID: 1, Name: "t", Partitions: make([]model.GroupID, 200)})
	var members []*heartbeater
	for i := range 50 {
		members = append(members, r.heartbeater(fmt.Sprint("m", i), "").beat())
	}
	for range 3 {
		for _, m := range members {
			m.revoke()
		}
	}
	r.is("Stable 51 50")
	newcomer, revoked := r.heartbeater("new", "").beat(), 0
	for _, m := range members {
		m.beat()
		revoked += len(m.Owned) - len(m.granted)
		m.revoke()
	}
	if got := len(newcomer.beat().granted); revoked != 3 || got != 3 {
		t.Errorf("%d partitions were revoked, and the new member has %d; want 3", revoked, got)
	}
	r.is("Stable 52 51")
}

func TestAStaticConsumerRestartsWithoutANewEpoch(t *testing.T) {
	r := newRig(t, Config{})
	first, second := r.heartbeater("first", "i").beat().beat(), r.heartbeater("second", "i")
	second.fails(call.ReasonUnreleasedInstance)
	epoch := first.Generation
	first.Generation = call.StaticLeaveEpoch
	first.beat()
	r.failOver()
	second.beat().has("[{1 0} {1 1}]")
	r.is("Stable 2 1")
	first.Generation = epoch
	first.fails(call.ReasonFencedInstance)
}

func TestAPatternFollowsTheCatalog(t *testing.T) {
	r := newRig(t, Config{})
	a := r.heartbeater("a", "")
	a.Topics, a.HasPattern, a.Pattern = nil, true, "u.*"
	a.beat().beat().has("[]")
	change := func(topic *model.Topic) {
		r.Cat.PutTopic(topic)
		r.m.CatalogChanged(r.Host)
		r.pass(repeatAfter)
	}
	change(&model.Topic{ID: 2, Name: "u1", Partitions: make([]model.GroupID, 1)})
	a.beat().has("[{2 0}]")
	change(&model.Topic{ID: 2, Name: "u1", Partitions: make([]model.GroupID, 2)})
	a.beat().has("[{2 0} {2 1}]")
	change(&model.Topic{ID: 3, Name: "u1", Partitions: make([]model.GroupID, 1)})
	a.beat().has("[]")
	a.revoke().has("[{3 0}]")
	r.expect(&call.CommitOffsets{GroupMemberRef: outsider("g").GroupMemberRef, Delete: true,
		Offsets: []call.GroupOffset{{Topic: "u1", TopicID: 3}}}, call.ReasonGroupInUse)
	r.failOver()
	r.pass(repeatAfter)
	r.is("Stable 5 1")
}

func TestAnAssignmentWithoutRoomIsReported(t *testing.T) {
	r := newRig(t, Config{StateBytes: 64 << 10})
	r.Cat.PutTopic(&model.Topic{ID: 1, Name: "t", Partitions: make([]model.GroupID, 10_000)})
	r.heartbeater("a", "").beat().fails(call.ReasonGroupFull)
	r.is("Assigning 2 1")
}

func TestAGroupConvertsInBothDirections(t *testing.T) {
	r := newRig(t, Config{})
	classic := r.client("", "range").join()
	r.pass(initialDelay)
	classic.joined()
	sync := classic.sync(classic)
	sync.Assignments[0].Data = encodeAssignment([]call.TopicPartitions{{Name: "t", Partitions: []model.Partition{0, 1}}})
	r.expect(sync, "")

	a := r.heartbeater("a", "").beat()
	a.beat().has("[]")
	r.failOver()
	r.expect(classic.commit(7), "")
	r.expect(classic.heartbeat(), call.ReasonRebalancing)
	classic.Revision = classic.join().joined().Confirm
	classic.join().joined()
	synced, _ := r.Do(classic.sync())
	if got, _ := assignedPartitions(synced.(*call.GroupSynced).Assignment); fmt.Sprint(got) != "[{t 0}]" {
		t.Errorf("the classic member has %v", got)
	}
	a.beat().has("[{1 1}]")
	r.expect(classic.heartbeat(), "")
	r.is("Stable 2 2 0@7")

	a.Generation = call.LeaveEpoch
	a.beat()
	r.expect(classic.commit(8), "")
	r.expect(classic.heartbeat(), call.ReasonRebalancing)
	classic.Revision = 0
	if joined := classic.join().joined(); joined.Leader != classic.Member || r.m.HasConsumers() {
		t.Errorf("the last member got %+v", joined)
	}
	r.is("CompletingRebalance 3 1 0@8")
}

func TestAGroupWhoseAssignorHasDataDoesNotConvert(t *testing.T) {
	r := newRig(t, Config{})
	classic := r.client("", "custom").join()
	r.pass(initialDelay)
	classic.joined()
	sync := classic.sync(classic)
	sync.Assignments[0].Data = []byte{0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 'x'}
	r.expect(sync, "")
	if err := r.heartbeater("a", "").try(); err == nil || err.Code != model.NotFound {
		t.Errorf("got %v", err)
	}
	r.is("Stable 1 1")
}

func TestAConvertedGroupIsNotStableBeforeItsFirstAssignment(t *testing.T) {
	r := newRig(t, Config{})
	classic := r.client("static", "range").join()
	r.pass(initialDelay)
	classic.joined()
	sync := classic.sync(classic)
	sync.Assignments[0].Data = encodeAssignment([]call.TopicPartitions{{Name: "t", Partitions: []model.Partition{0}}})
	r.expect(sync, "")

	// The successor has the same subscription and assignor, so the epoch does not rise. Partition 1 has no owner.
	successor := r.heartbeater("a", "static")
	successor.Assignor = "range"
	join := successor.ConsumerHeartbeat
	join.Revision = noRevision
	resp, err := r.Do(&join)
	if err != nil {
		t.Fatal(err)
	}
	r.is("Assigning 1 1")
	if listed := r.m.List()[0].State; listed != call.GroupAssigning {
		t.Errorf("the group is listed as %v", listed)
	}

	r.pass(time.Millisecond)
	successor.Generation = resp.(*call.ConsumerAssignment).Epoch
	successor.beat().has("[{1 0} {1 1}]")
	r.is("Stable 2 1")
}

func TestALeaderWithAnOldCatalogTakesNoTopicFromAShareMember(t *testing.T) {
	r := newRig(t, Config{})
	a := r.heartbeater("a", "")
	a.Share, a.RebalanceTimeout, a.HasOwned = true, 0, false
	a.beat().has("[{1 0} {1 1}]")
	a.Owned = nil
	r.Cat.DeleteTopic("t")
	afterDeletion := r.Cat.V
	r.Cat.V = 0
	r.failOver()
	a.fails(model.ReasonStaleMap)
	r.Cat.V = afterDeletion
	a.beat().has("[]")
}
