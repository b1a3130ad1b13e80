package diagnosis

import (
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// stuckGroup has one member, which has been at offset 2 of 100 for an hour.
func stuckGroup() *call.GroupDescription {
	p := call.GroupPartition{
		GroupOffset:     call.GroupOffset{Topic: "orders", Partition: 3, Offset: 2},
		Member:          "mail-1",
		LocatedPosition: call.LocatedPosition{Located: &call.Located{HighWatermark: 100}},
		Progress:        call.CommitProgress{UnchangedFor: time.Hour},
		Backlog:         call.GroupBacklog{OldestTime: now - model.Wall(time.Hour)},
	}
	return &call.GroupDescription{
		GroupSummary: call.GroupSummary{State: call.GroupStable, ProtocolType: "consumer"},
		Members:      []call.GroupMember{{ID: "mail-1", Host: "/10.0.0.7"}},
		Partitions:   []call.GroupPartition{p},
		Health:       call.GroupHealth{Now: now},
	}
}

func TestOfGroup(t *testing.T) {
	type (
		description = call.GroupDescription
		partition   = call.GroupPartition
	)
	flows := func(p *partition, committed, published uint64) {
		p.Offset = 60
		p.Progress = call.CommitProgress{Window: 30 * time.Second, Advanced: committed}
		p.Backlog = call.GroupBacklog{OldestTime: now - model.Wall(time.Minute),
			RecentPublishes: call.Advance{Window: 30 * time.Second, Count: published}}
	}
	for _, c := range []struct {
		name    string
		change  func(*description, *partition)
		cause   Cause
		alarm   bool
		summary string
	}{
		{"stuck", func(*description, *partition) {}, Stuck, true,
			"Partition 3 of orders is stuck at offset 2 for 60m on mail-1 at /10.0.0.7: commits cannot tell whether"},
		{"stuck during a short rebalance", func(d *description, p *partition) {
			d.State, d.Health.RebalancingFor = call.GroupCompleting, time.Second
			p.Member, p.Progress.UnattendedFor = "", time.Second
		}, Stuck, true, "stuck at offset 2"},
		{"stuck behind retention", func(_ *description, p *partition) { p.LogStart = 40 }, Stuck, true, "at offset 40"},
		{"a lag of skipped offsets", func(_ *description, p *partition) { p.Gaps = call.Gaps{{From: 2, To: 100}} },
			OK, false, "No message is waiting."},
		{"a lag of deleted messages", func(_ *description, p *partition) { p.LogStart = 100 },
			OK, false, "No message is waiting."},
		{"an unavailable partition", func(_ *description, p *partition) {
			p.LocatedPosition = call.LocatedPosition{Err: model.Errorf(model.Unavailable, "no leader")}
		}, Blocked, true, "Partition 3 of orders is unavailable: no leader."},
		{"a lost object", func(_ *description, p *partition) { p.Backlog.Unreadable = call.ObjectLost }, Blocked, true,
			"only in the object store, where an object is missing or corrupt."},
		{"a topic that no member reads", func(_ *description, p *partition) {
			p.Member, p.Progress.UnattendedFor = "", time.Hour
		}, NoConsumer, true, "No member reads partition 3 of orders, with 98 messages"},
		{"a killed consumer whose session has just ended", func(d *description, p *partition) {
			d.State, d.Members = call.GroupEmpty, nil
			p.Member, p.Progress.UnchangedFor, p.Progress.UnattendedFor = "", 70*time.Second, 25*time.Second
		}, NoConsumer, false, "No consumer is a member or commits"},
		{"a hung consumer has left", func(d *description, p *partition) {
			d.State, d.Members = call.GroupEmpty, nil
			p.Member, p.Progress.UnchangedFor, p.Progress.UnattendedFor = "", 895*time.Second, 10*time.Minute
		}, Stuck, true, "stuck at offset 2"},
		{"a rebalance holds up a backlog", func(d *description, _ *partition) {
			d.Health.RebalancingFor = time.Minute
		}, Hung, true, "A rebalance has not ended"},
		{"a rebalance waits for the only job", func(d *description, p *partition) {
			d.Health.RebalancingFor = 3 * time.Minute
			p.Offset, p.Progress.UnchangedFor = 99, 4*time.Minute
		}, Behind, false, "1 message to commit"},
		{"catching up", func(_ *description, p *partition) { flows(p, 60, 30) }, Behind, false,
			"2 messages/s are committed and 1 published, so it catches up in 40s."},
		{"a commit across a recovery's gap", func(_ *description, p *partition) {
			flows(p, 60, 30)
			p.Gaps = call.Gaps{{From: 0, To: 45}}
		}, TooSlow, true, "0.5 messages/s are committed and 1 published, so it does not catch up."},
		{"its member catches up in another partition", func(d *description, p *partition) {
			p.Progress.UnchangedFor = 10 * time.Minute
			other := *p
			other.Partition = 4
			flows(&other, 60, 0)
			d.Partitions = append(d.Partitions, other)
		}, Behind, false, "Partition 3 of orders has waited at offset 2 for 10m"},
		{"no commit yet", func(_ *description, p *partition) {
			p.Offset, p.Backlog = call.NoOffset, call.GroupBacklog{}
		}, Unknown, false, "has no committed offset"},
		{"no commit of messages that are known to wait", func(_ *description, p *partition) {
			p.Offset, p.Backlog.Start = call.NoOffset, 90
		}, Stuck, true, "has no committed offset on mail-1 at /10.0.0.7, although 10 messages from offset 90 on"},
		{"a loss", func(d *description, p *partition) {
			p.LogStart, d.Losses = 100, call.LostMessages{Count: 98, AtMost: true}
		}, Lost, true, "(at most 98 messages in the partitions that had a committed offset)"},
		{"an offset beyond the end", func(_ *description, p *partition) { p.Offset = 1000 }, Unknown, false,
			"The committed offset 1000 of partition 3 of orders is beyond its end, 100"},
		{"no members and no offsets", func(d *description, _ *partition) { d.Members, d.Partitions = nil, nil }, Unknown,
			false, "no members and no offsets"},
		{"a small deficit that lasts", func(_ *description, p *partition) {
			flows(p, 2, 4)
			p.Progress.Long = call.Advance{Window: call.LongWindow, Count: 40}
			p.Backlog.TrendPublishes = call.Advance{Window: call.LongWindow, Count: 80}
			p.Backlog.OldestTime = now - model.Wall(3*time.Minute)
		}, TooSlow, true, "so it does not catch up"},
		{"a failed lookup", func(_ *description, p *partition) { p.Backlog = call.GroupBacklog{} }, Unknown, false,
			"could not be read"},
		{"no health", func(d *description, _ *partition) { d.Health = call.GroupHealth{} }, Unknown, false,
			"no details"},
	} {
		d := stuckGroup()
		c.change(d, &d.Partitions[0])
		if got := OfGroup(d); got.Cause != c.cause || got.Alarm != c.alarm || !strings.Contains(got.Summary, c.summary) {
			t.Errorf("%s: %v, alarm %t: %s", c.name, got.Cause, got.Alarm, got.Summary)
		}
	}
}

func TestSpareMembers(t *testing.T) {
	onePartition := []byte{0, 0, 0, 0, 0, 1, 0, 1, 't', 0, 0, 0, 1, 0, 0, 0, 0}
	twoPartitions := []byte{0, 0, 0, 0, 0, 1, 0, 1, 't', 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 1}
	for _, c := range []struct {
		name       string
		state      call.GroupState
		assignment []byte
		want       map[string]bool
	}{
		{"too few partitions", call.GroupStable, onePartition, map[string]bool{"b": true}},
		{"an uneven assignment", call.GroupStable, twoPartitions, nil},
		{"a member that is joining", call.GroupPreparing, onePartition, nil},
		{"no assignments", call.GroupStable, nil, nil},
	} {
		d := &call.GroupDescription{GroupSummary: call.GroupSummary{State: c.state, ProtocolType: "consumer"},
			Members: []call.GroupMember{{ID: "a", Assignment: c.assignment}, {ID: "b"}}}
		if got := SpareMembers(d); !maps.Equal(got, c.want) {
			t.Errorf("%s: got %v", c.name, got)
		}
	}
}

func TestEveryStuckMemberHasAnAlarm(t *testing.T) {
	d := stuckGroup()
	second, healthy := d.Partitions[0], d.Partitions[0]
	second.Member, second.Progress.UnchangedFor = "mail-2", call.StuckAfter
	healthy.Member, healthy.Offset = "mail-3", 100
	d.Partitions = append(d.Partitions, second, healthy)
	if found := OfGroupMembers(d); len(found) != 2 || found["mail-2"] == nil || !found["mail-2"].Alarm {
		t.Errorf("got %v", found)
	}
}

func TestTheAdviceForAnUnreadTopicIsASafeCommand(t *testing.T) {
	for name, want := range map[string]string{"mail": "offsets mail orders`", "a;b": "offsets GROUP orders`"} {
		d := stuckGroup()
		d.Name, d.Partitions[0].Member, d.Partitions[0].Progress.UnattendedFor = name, "", time.Hour
		if got := OfGroup(d).Advice; !strings.Contains(got, want) {
			t.Errorf("%s: %s", name, got)
		}
	}
}

func TestTheAdviceKeepsAPartitionWithoutACommitFromBeingSkipped(t *testing.T) {
	d := stuckGroup()
	d.Name, d.Members = "mail", nil
	p := &d.Partitions[0]
	p.Member, p.Offset, p.Backlog.Start, p.Progress.UnattendedFor = "", call.NoOffset, 90, time.Hour
	if got := OfGroup(d).Advice; !strings.HasPrefix(got, "First run `tapedeck group reset mail orders 3:90`") {
		t.Error(got)
	}
}

func TestABurstWithinTheWindowIsNoRate(t *testing.T) {
	d := slowGroup()
	d.Partitions[0].Progress.Window = 5 * time.Minute
	for p := range PublishPeriods(d) {
		t.Errorf("the publishes of partition %d are counted", p.Partition)
	}
}
