package diagnosis

import (
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// slowGroup has one member, which commits half of what is published to its only partition.
func slowGroup() *call.GroupDescription {
	d := stuckGroup()
	p := &d.Partitions[0]
	p.Offset = 60
	p.Progress = call.CommitProgress{Window: 30 * time.Second, Advanced: 30}
	p.Backlog = call.GroupBacklog{OldestTime: now - model.Wall(4*time.Minute),
		RecentPublishes: call.Advance{Window: 30 * time.Second, Count: 60}}
	return d
}

func slowSample() *sample {
	s := newSample()
	s.flows(30, 60)
	return s
}

func TestTheAdviceToAddPartitionsIsSafe(t *testing.T) {
	slow, limited := slowSample(), newSample()
	slow.Partitions = slow.Partitions[3:]
	limited.p.Obstacle = call.Obstacle{Kind: call.ObstacleLimit, Limit: "partition_window"}
	for _, d := range []Diagnosis{OfGroup(slowGroup()), Of(&slow.GetSubscriptionResult),
		Of(&limited.GetSubscriptionResult)} {
		for _, want := range []string{"add partitions", "auto.offset.reset=earliest", "Keys also move"} {
			if !strings.Contains(d.Advice, want) {
				t.Errorf("no %q in %q", want, d.Advice)
			}
		}
	}
}

func TestMoreConsumersAreNoRemedyForAHotKeyOrAHungHandler(t *testing.T) {
	hotKey := slowSample()
	hotKey.Subscription.Settings.Mode, hotKey.Subscription.Settings.KeyOrdered = model.ModeShared, true
	hotKey.Description.Members = []call.MemberState{{ID: "busy", Leased: 1}, {ID: "idle"}}

	hung := slowSample()
	hung.Subscription.Settings.Mode = model.ModeShared
	hung.Partitions[0] = *hung.p
	hung.Partitions[0].Partition = 0
	hung.runs(2 * time.Minute)

	ordered := slowSample()
	ordered.Description.Members = make([]call.MemberState, len(ordered.Partitions)+1)

	hungGroup := slowGroup()
	hungGroup.Partitions[0].Progress.UnchangedFor = 2 * time.Minute

	for want, d := range map[string]Diagnosis{
		"Some consumers are idle, so more will not help":                    Of(&hotKey.GetSubscriptionResult),
		"use a subscription with --mode shared":                             Of(&ordered.GetSubscriptionResult),
		"running for 2m on worker-7. If its log shows that it hangs":        Of(&hung.GetSubscriptionResult),
		"no commit for 2m on mail-1 at /10.0.0.7. If its log shows that it": OfGroup(hungGroup),
	} {
		if d.Cause != TooSlow || !strings.Contains(d.Advice, want) {
			t.Errorf("want %q, got %v: %s", want, d.Cause, d.Advice)
		}
	}
}

func TestJobsOverTheAckDeadlineAreAdvisedToRaiseIt(t *testing.T) {
	for cause, isAdvised := range map[string]bool{"timed-out": true, "nacked": false} {
		s := newSample()
		s.p.Health.Failed = call.FailedMessage{Present: true, Attempts: 4, For: 2 * time.Minute, Cause: cause}
		if d := Of(&s.GetSubscriptionResult); strings.Contains(d.Advice, "--ack-deadline") != isAdvised {
			t.Errorf("%s: %+v", cause, d)
		}
	}
}

func TestOnlyARecentThrottleExplainsABacklog(t *testing.T) {
	slow, stuck := OfGroup(slowGroup()), OfGroup(stuckGroup())
	recent, old := Throttle{Principal: "alice", Age: time.Second}, Throttle{Principal: "alice", Age: time.Minute}
	if d := recent.Amend(slow); d.Cause != Limit || !d.Alarm || !strings.Contains(d.Advice, "quota set") {
		t.Errorf("got %+v", d)
	}
	if old.Amend(slow) != slow || recent.Amend(stuck) != stuck {
		t.Error("a throttle explains too much")
	}
}

func TestAGroupBelowItsLogStartIsResetBeforeItStarts(t *testing.T) {
	g := stuckGroup()
	g.Members = nil
	p := &g.Partitions[0]
	p.Member = ""
	p.Progress.UnattendedFor = time.Hour
	if d := OfGroup(g); d.Cause != NoConsumer || strings.Contains(d.Advice, "reset") {
		t.Errorf("without a loss: %+v", d)
	}
	p.LogStart = model.Offset(p.Offset) + 1
	if d := OfGroup(g); d.Cause != NoConsumer || !strings.HasPrefix(d.Advice, "First run `tapedeck group reset ") {
		t.Errorf("after a loss: %+v", d)
	}
}
