package consumergroup

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/group/grouptest"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

const (
	session          = 30 * time.Second
	rebalanceTimeout = 10 * time.Second
)

// rig is a leader with a topic t, whose ID is 1. Its requests are about the group g.
type rig struct {
	*grouptest.Host
	t *testing.T
	m *Machine
}

func newRig(t *testing.T, config Config) *rig {
	r := &rig{t: t, m: New(config)}
	r.Host = grouptest.New(r.m)
	r.Cat.PutTopic(&model.Topic{ID: 1, Name: "t", Partitions: make([]model.GroupID, 2)})
	r.Lead()
	return r
}

// failOver continues with a machine that has only a snapshot.
func (r *rig) failOver() {
	r.StepDown()
	snapshot := r.m.Snapshot()
	r.m = New(r.m.config)
	if err := r.m.Restore(snapshot); err != nil || !bytes.Equal(r.m.Snapshot(), snapshot) {
		r.t.Fatalf("the snapshot does not round-trip: %v", err)
	}
	r.Machine = r.m
	r.Lead()
}

func (r *rig) pass(d time.Duration) {
	r.Advance(d)
	r.Settle()
}

func (r *rig) expect(req call.Request, want model.Reason) {
	r.t.Helper()
	if _, err := r.Do(req); (err == nil) != (want == "") || err != nil && err.Reason != want {
		r.t.Errorf("%T: got %v, want %q", req, err, want)
	}
}

// is compares the group with "state generation members offsets", or "none".
func (r *rig) is(want string) {
	r.t.Helper()
	got := "none"
	if d, err := r.m.Describe(call.GetGroupLag("g")); err == nil {
		got = fmt.Sprint(d.State, " ", d.Generation, " ", len(d.Members))
		for _, o := range d.Offsets {
			got += fmt.Sprintf(" %d@%d", o.Partition, o.Offset)
		}
	}
	if got != want {
		r.t.Errorf("the group is %q, want %q", got, want)
	}
}

type client struct {
	r *rig
	call.JoinGroup
	ref group.Ref
}

func subscriptionTo(topic string) []byte { return append([]byte{0, 0, 0, 0, 0, 1, 0, 1}, topic...) }

// client allocates a member ID.
func (r *rig) client(instance string, protocols ...string) *client {
	c := &client{r: r, JoinGroup: call.JoinGroup{SessionTimeout: session, RebalanceTimeout: rebalanceTimeout,
		ProtocolType: consumerProtocol}}
	c.Group, c.Instance = "g", instance
	for _, name := range protocols {
		c.Protocols = append(c.Protocols, call.NamedBytes{Name: name, Data: subscriptionTo("t")})
	}
	c.Member = c.join().joined().Member
	return c
}

func (c *client) join() *client {
	c.ref = c.r.Call(new(c.JoinGroup))
	c.r.Settle()
	return c
}

func (c *client) joined() *call.GroupJoined {
	c.r.t.Helper()
	resp, ok := c.r.Answers[c.ref].Resp.(*call.GroupJoined)
	if !ok {
		c.r.t.Fatalf("join: got %+v", c.r.Answers[c.ref])
	}
	c.Generation = resp.Generation
	return resp
}

func (c *client) sync(members ...*client) *call.SyncGroup {
	req := &call.SyncGroup{GroupMemberRef: c.GroupMemberRef}
	for i, m := range members {
		req.Assignments = append(req.Assignments, call.NamedBytes{Name: m.Member, Data: []byte{byte(i)}})
	}
	return req
}

func (c *client) heartbeat() call.Request {
	return &call.GroupHeartbeat{GroupMemberRef: c.GroupMemberRef}
}

func (c *client) commit(offset int64) *call.CommitOffsets {
	return &call.CommitOffsets{GroupMemberRef: c.GroupMemberRef,
		Offsets: []call.GroupOffset{{Topic: "t", TopicID: 1, Offset: offset}}}
}

func outsider(name string) *client {
	c := &client{}
	c.Group, c.Generation = name, -1
	return c
}

// stable starts the first generation with a leader and a follower.
func (r *rig) stable(first, second string) (a, b *client) {
	a, b = r.client(first, "range").join(), r.client(second, "range").join()
	r.pass(initialDelay)
	if len(a.joined().Members) != 2 || b.joined().Members != nil {
		r.t.Fatalf("got %+v and %+v", a.joined(), b.joined())
	}
	follower := r.Call(b.sync())
	r.Settle()
	r.expect(a.commit(1), call.ReasonRebalancing)
	r.expect(a.sync(a, b), "")
	if got := r.Answers[follower].Resp.(*call.GroupSynced); !bytes.Equal(got.Assignment, []byte{1}) {
		r.t.Fatalf("the follower got %+v", got)
	}
	r.is("Stable 1 2")
	return a, b
}

func TestRebalanceContinuesUnderANewLeader(t *testing.T) {
	r := newRig(t, Config{})
	a, b := r.stable("", "")
	c := r.client("", "sticky", "range").join()
	r.failOver()
	r.expect(a.heartbeat(), call.ReasonRebalancing)
	r.expect(a.commit(5), "")
	stale := a.commit(9)
	a.join()
	if r.pass(call.MaxGroupWait); !a.joined().Pending {
		t.Error("the join was held too long")
	}
	b.join()
	if got := c.join().joined(); got.Generation != 2 || got.Protocol != "range" || got.Leader != a.Member {
		t.Errorf("got %+v", got)
	}
	r.expect(stale, call.ReasonIllegalGeneration)
	r.is("CompletingRebalance 2 3 0@5")
}

func TestCommitIsCheckedAtApply(t *testing.T) {
	r := newRig(t, Config{})
	a, _ := r.stable("", "")
	r.Call(&call.LeaveGroup{GroupMemberRef: a.GroupMemberRef})
	r.expect(a.commit(1), call.ReasonUnknownMember)
	r.expect(outsider("g").commit(1), call.ReasonUnknownMember)
	r.expect(&a.JoinGroup, call.ReasonUnknownMember)
	r.is("PreparingRebalance 1 1")
}

func TestTimeouts(t *testing.T) {
	r := newRig(t, Config{})
	a, _ := r.stable("", "")
	r.pass(session - time.Second)
	r.failOver()
	r.pass(session - time.Second)
	r.expect(a.heartbeat(), "")
	r.pass(time.Second)
	r.is("PreparingRebalance 1 1") // the follower's session has ended
	r.client("", "range").join()
	r.pass(rebalanceTimeout)
	r.is("CompletingRebalance 2 1") // a did not join
	r.pass(rebalanceTimeout)
	r.is("Empty 3 0") // the new leader did not assign
	r.pass(emptyRetention)
	r.is("none")
}

func TestHeartbeatFailsOnceAnEvictionIsProposed(t *testing.T) {
	r := newRig(t, Config{})
	a, _ := r.stable("", "")
	r.Advance(session)
	ref := r.Call(a.heartbeat())
	r.FinishIndexes()
	if err := r.Answers[ref].Err; err == nil || err.Reason != call.ReasonRebalancing {
		t.Errorf("got %v, want REBALANCING", err)
	}
	r.Lose()
	r.StepDown()
	r.Lead()
	r.expect(a.heartbeat(), "")
}

func TestStaticMembers(t *testing.T) {
	r := newRig(t, Config{})
	a, b := r.stable("a", "b")
	again := r.client("a", "range").join()
	if got := again.joined(); !got.SkipAssignment || got.Leader != again.Member {
		t.Errorf("got %+v", got)
	}
	for _, req := range []call.Request{a.heartbeat(), a.commit(1), a.sync(), &a.JoinGroup} {
		r.expect(req, call.ReasonFencedInstance)
	}
	r.expect(b.heartbeat(), "")

	changed := r.client("b", "range")
	changed.Protocols[0].Data = subscriptionTo("u")
	changed.join()
	r.pass(rebalanceTimeout)
	r.is("CompletingRebalance 2 2") // a keeps its place without joining
	byInstance := outsider("g")
	byInstance.Instance = "a"
	r.expect(&call.LeaveGroup{GroupMemberRef: byInstance.GroupMemberRef}, "")
	r.is("PreparingRebalance 2 1")
}

func TestProtocolVote(t *testing.T) {
	r := newRig(t, Config{})
	a := r.client("", "x", "y", "z").join()
	r.client("", "w", "y", "x").join()
	r.client("", "z", "y", "x").join()
	r.expect(&r.client("", "z", "w").JoinGroup, call.ReasonInconsistentProtocol)
	if r.pass(initialDelay); a.joined().Protocol != "y" {
		t.Errorf("got %+v", a.joined())
	}
}

func TestOffsetsAreDeleted(t *testing.T) {
	r := newRig(t, Config{})
	a, b := r.stable("", "")
	r.expect(a.commit(3), "")
	deletion := outsider("g").commit(0)
	deletion.Delete = true
	r.expect(deletion, call.ReasonGroupInUse)
	r.expect(&call.DeleteGroup{GroupRef: a.GroupRef}, call.ReasonGroupInUse)
	r.expect(&call.LeaveGroup{GroupMemberRef: a.GroupMemberRef}, "")
	r.expect(&call.LeaveGroup{GroupMemberRef: b.GroupMemberRef}, "")
	r.expect(deletion, "")
	r.is("Empty 2 0")

	ahead := outsider("g").commit(4)
	ahead.MapVersion = r.Cat.V + 2
	r.expect(ahead, "")
	r.Cat.DeleteTopic("t")
	r.m.CatalogChanged(r)
	r.pass(time.Minute)
	r.is("Empty 2 0 0@4") // this catalog may not have heard of the topic yet
	r.Cat.V++
	r.m.CatalogChanged(r)
	r.pass(time.Minute)
	r.is("Empty 2 0")
}

func TestIdleGroupExpiresButNotByAClockStep(t *testing.T) {
	r := newRig(t, Config{})
	r.expect(outsider("g").commit(3), "")
	r.pass(time.Hour)
	r.StepWall(2 * offsetRetention)
	r.m.RecordClock(r)
	r.m.RecordClock(r)
	r.Settle()
	r.failOver()
	r.pass(offsetRetention - 2*time.Hour)
	r.is("Empty 0 0 0@3")
	r.pass(2 * time.Hour)
	r.is("none")
}

func TestLimits(t *testing.T) {
	r := newRig(t, Config{MaxMembers: 2, StateBytes: 8000})
	a, b := r.stable("", "")
	r.expect(&r.client("", "range").JoinGroup, call.ReasonGroupFull)
	for i := range 100 {
		_, _ = r.Do(outsider(fmt.Sprint("other", i)).commit(1))
	}
	r.expect(outsider("more").commit(1), call.ReasonGroupFull)
	r.expect(a.commit(1), "") // existing groups go on
	large := b.commit(2)
	large.Offsets[0].Metadata = strings.Repeat("x", 4000)
	r.expect(large, call.ReasonGroupFull)
	r.is("Stable 1 2 0@1")
}

func FuzzRestore(f *testing.F) {
	r := newRig(&testing.T{}, Config{})
	a, _ := r.stable("a", "")
	r.expect(a.commit(1), "")
	f.Add(r.m.Snapshot())
	f.Fuzz(func(t *testing.T, snapshot []byte) {
		r := newRig(t, Config{})
		if r.StepDown(); r.m.Restore(snapshot) == nil {
			r.failOver()
		}
	})
}

func TestOnlyAReplacedMemberIsFenced(t *testing.T) {
	r := newRig(t, Config{})
	delayed := r.client("a", "range") // its process is killed while its join is under way
	a, _ := r.stable("a", "b")
	r.expect(new(delayed.JoinGroup), call.ReasonFencedInstance)
	r.expect(a.heartbeat(), "")

	withoutID := *a
	withoutID.Member = ""
	r.expect(withoutID.commit(1), call.ReasonUnknownMember)
	r.expect(withoutID.heartbeat(), call.ReasonUnknownMember)
	r.is("Stable 1 2")
}

func TestAnOffsetKeepsItsEpochInSnapshotsButNotInBackups(t *testing.T) {
	r := newRig(t, Config{})
	commit := outsider("g").commit(1)
	commit.Offsets[0].Epoch = 8
	r.expect(commit, "")
	r.failOver()
	if g, _ := r.m.state.group("g"); g.offsets[0].Epoch != 8 || !r.m.HasEpochs() {
		t.Errorf("the snapshot has %+v", g.offsets)
	}
	var saved, restored call.CoordinatorBackup
	r.m.Backup(&saved)
	if err := wire.Decode(wire.Encode(&saved), &restored); err != nil || restored.Groups[0].Offsets[0].Epoch != 0 {
		t.Errorf("the backup has %+v: %v", restored.Groups, err)
	}
	r.expect(outsider("g").commit(2), "")
	if r.m.HasEpochs() {
		t.Error("a commit without an epoch has kept the earlier one")
	}
}
