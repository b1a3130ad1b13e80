package consumergroup

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

func (r *rig) commitAlone(offset int64, deletes bool) {
	r.t.Helper()
	c := &call.CommitOffsets{Offsets: []call.GroupOffset{{Topic: "t", TopicID: 1, Offset: offset}}, Delete: deletes}
	c.Group, c.Generation = "g", -1
	r.expect(c, "")
}

func (r *rig) progressIs(want call.CommitProgress) {
	r.t.Helper()
	g, _ := r.m.state.group("g")
	var d call.GroupDescription
	g.describeProgress(r.Host, &d)
	want.SelfAssigned = true
	if got := d.Progress[0].CommitProgress; got != want {
		r.t.Errorf("the progress is %+v, want %+v", got, want)
	}
}

func TestProgressStartsAnewAfterARewindButNotAfterAFailover(t *testing.T) {
	r := newRig(t, Config{})
	r.pass(time.Second)
	for _, offset := range []int64{0, 100, 200, 200} {
		r.commitAlone(offset, false)
		r.pass(40 * time.Second)
	}
	r.progressIs(call.CommitProgress{UnchangedFor: 80 * time.Second, UnattendedFor: 40 * time.Second,
		Window: 40 * time.Second, Advanced: 100, Long: call.Advance{Window: 40 * time.Second, Count: 100}})
	r.commitAlone(50, false)
	r.progressIs(call.CommitProgress{})

	r.pass(time.Minute)
	r.failOver()
	r.pass(time.Second)
	r.progressIs(call.CommitProgress{UnchangedFor: 61 * time.Second, UnattendedFor: 61 * time.Second})
}

func TestAStuckOffsetStaysStuckThroughFailovers(t *testing.T) {
	r := newRig(t, Config{})
	r.Cat.Cluster = compat.V8
	r.pass(time.Second)
	r.commitAlone(7, false)
	for round := range 6 {
		r.pass(time.Minute)
		r.commitAlone(7, false)
		r.failOver()
		r.pass(time.Second)
		r.commitAlone(7, false)
		r.progressIs(call.CommitProgress{UnchangedFor: time.Duration(round+1) * 61 * time.Second})
	}
	r.commitAlone(8, false)
	r.failOver()
	r.progressIs(call.CommitProgress{})
}

func TestAMemberThatReturnsIsNotStuckAfterAFailover(t *testing.T) {
	r := newRig(t, Config{})
	r.Cat.Cluster = compat.V8
	r.commitAlone(7, false)
	r.pass(time.Hour)
	r.joinAlone(consumerProtocol, subscriptionTo("t"))
	r.failOver()
	g, _ := r.m.state.group("g")
	var d call.GroupDescription
	g.describeProgress(r.Host, &d)
	if unchanged := d.Progress[0].UnchangedFor; unchanged >= time.Minute {
		t.Errorf("the offset has stood still for %v", unchanged)
	}
}

func TestDeletedOffsetsAreNotMeasured(t *testing.T) {
	r := newRig(t, Config{})
	r.commitAlone(1, false)
	r.commitAlone(0, true)
	if g, exists := r.m.state.group("g"); !exists || len(g.progress.partitions) > 0 {
		t.Errorf("the group exists: %t, with the records %v", exists, g.progress.partitions)
	}
}

func TestAnAddedPartitionWithoutAMemberIsUnattended(t *testing.T) {
	r := newRig(t, Config{})
	a, b := r.stable("", "")
	r.expect(a.commit(1), "")
	r.Cat.PutTopic(&model.Topic{ID: 1, Name: "t", Partitions: make([]model.GroupID, 3)})
	for range 6 {
		r.pass(10 * time.Second)
		r.expect(a.heartbeat(), "")
		r.expect(b.heartbeat(), "")
		r.expect(a.commit(1), "")
	}
	g, _ := r.m.state.group("g")
	uncommitted := g.describeUncommitted(r.Host, 0)
	if added := uncommitted[len(uncommitted)-1]; added.Partition != 2 || added.UnattendedFor < time.Minute {
		t.Errorf("the added partition is %+v", added)
	}
}
