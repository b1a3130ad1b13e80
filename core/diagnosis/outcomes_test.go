package diagnosis

import (
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// steadily returns two minutes of outcomes, from those of half a minute.
func steadily(succeeded, failed, givenUp uint64) call.Outcomes {
	times := func(n uint64) call.OutcomeCounts {
		return call.OutcomeCounts{Succeeded: n * succeeded, Failed: n * failed, GivenUp: n * givenUp}
	}
	return call.Outcomes{All: times(4), Earlier: times(2), Latest: times(1)}
}

// stops makes every partition wait without progress.
func (s *sample) stops(d time.Duration) {
	s.waited(d)
	for i := range s.Partitions {
		s.Partitions[i].Progress.StoppedFor = d
	}
}

func (s *sample) hasBrokenWorker() {
	s.Description.Outcomes = steadily(80, 60, 20)
	s.Description.Members[0].Health = call.MemberHealth{Outcomes: steadily(0, 60, 20), Error: "no password"}
	s.Description.Members = append(s.Description.Members,
		call.MemberState{ID: "worker-8", Health: call.MemberHealth{Outcomes: steadily(80, 0, 0)}})
}

func (s *sample) runsNightly(waited time.Duration) {
	s.Subscription.Settings.MaxBacklogWait = 25 * time.Hour
	s.stops(waited)
	s.Description.Members, s.Description.Health.UnattendedFor = nil, waited
}

// hasBadJob makes the only waiting message of a job queue fail for two hours, with attempts left.
func (s *sample) hasBadJob() {
	settings := &s.Subscription.Settings
	settings.Mode = model.ModeShared
	settings.MaxAttempts = 15
	settings.DeadLetterTopic = "dead"
	s.fails(9, 2*time.Hour, "")
	s.waited(2 * time.Hour)
	s.p.Lag = 1
	s.p.UntriedTime = 0
	s.p.Progress = call.PartitionProgress{StoppedFor: 2 * time.Hour, RetriedFor: 2 * time.Hour}
}

// None of these knows a message that is the cause.
func TestOutcomes(t *testing.T) {
	for name, c := range map[string]struct {
		stage func(*sample)
		cause Cause
		alarm bool
		says  string
	}{
		"no cause is known": {func(s *sample) { s.stops(5 * time.Minute) }, Unknown, true,
			"Partition 3 has not advanced for 5m, with 100 messages waiting, and the cause is unknown."},
		"endless delays": {func(s *sample) { s.stops(5 * time.Minute); s.p.Health.Deferred = true }, Delayed, true,
			"keeps asking for a delay of offset 2"},
		"delays of one message while others succeed": {func(s *sample) {
			s.p.Health.Deferred, s.p.Progress.RetriedFor, s.p.Obstacle.Delay = true, 59*time.Minute, time.Second
		}, Delayed, false, "as its consumer has asked"},
		"the same for an hour": {func(s *sample) { s.p.Health.Deferred, s.p.Progress.RetriedFor = true, time.Hour },
			Delayed, true, "for 60m"},
		"a partition waits for its turn": {func(s *sample) {
			s.waited(time.Hour)
			s.p.Progress.StoppedFor = 59 * time.Minute
		}, Behind, false, "behind"},
		"its turn never comes": {func(s *sample) { s.waited(time.Hour); s.p.Progress.StoppedFor = time.Hour }, Unknown, true,
			"has not advanced for 60m"},
		"a deploy restarts a long job": {func(s *sample) { s.stops(9 * time.Minute); s.runs(4 * time.Minute) },
			Running, false, "running for 4m"},
		"it restarts again and again": {func(s *sample) { s.stops(10 * time.Minute); s.runs(time.Minute) }, Unknown, true,
			"has not advanced for 10m"},
		"a consumer that keeps crashing": {func(s *sample) {
			s.stops(5 * time.Minute)
			s.Description.Members, s.Description.Health.UnattendedFor = nil, time.Second
		}, NoConsumer, true, "was in use 1s ago"},
		"a client that reports nothing": {func(s *sample) {
			s.holds(5 * time.Minute)
			s.Description.Members[0].Leased, s.Description.Members[0].Health.UnfinishedFor = 40, 5*time.Minute
		}, Hung, true, "Member worker-7 holds 40 messages and has finished none for 5m."},
		"a message only waits in a buffer": {func(s *sample) { s.runs(time.Second); s.p.Health.Running.For = time.Hour },
			OK, false, "keeping up"},
		"a batch hangs": {func(s *sample) { s.runs(time.Hour); s.Description.Members[0].Health.Handlers.Messages = 8 },
			Hung, true, "a batch of 8 messages with offset 2 in partition 3"},
		"a message fails where nothing else is tried": {func(s *sample) { s.fails(9, time.Hour, "") }, Stuck, true,
			"It is not known whether"},
		"a bad job has attempts left": {(*sample).hasBadJob, Retrying, false, "attempt 9"},
		"no other job is left": {func(s *sample) {
			s.stops(2 * time.Hour)
			s.hasBadJob()
		}, Retrying, false, "attempt 9"},
		"the same before cluster version 8": {func(s *sample) {
			s.stops(2 * time.Hour)
			s.hasBadJob()
			s.p.Ready = call.Ready{}
		}, Retrying, false, "attempt 9"},
		"its backoff has ended, and nobody takes it": {func(s *sample) {
			s.hasBadJob()
			s.p.Ready.DueFor, s.p.Health.IdleFor = time.Minute, time.Minute
		}, NoConsumer, true, "does not pull"},
		"a bad job blocks its key": {func(s *sample) {
			s.hasBadJob()
			s.waited(time.Minute)
			s.Subscription.Settings.KeyOrdered = true
		}, Stuck, true, "A key of partition 3"},
		"a bad job has no attempt limit": {func(s *sample) { s.hasBadJob(); s.Subscription.Settings.MaxAttempts = 0 },
			Stuck, true, "attempt 9"},
		"a lease keeps ending": {func(s *sample) {
			s.fails(9, time.Hour, "")
			s.p.Health.Failed.Cause, s.p.Progress.FailsAlone = "timed-out", true
		}, Stuck, true, "It is not known whether"},
		"one broken worker": {(*sample).hasBrokenWorker, Failing, true, "On member worker-7, all " +
			"recent deliveries have failed, and 60 of 60 messages were dead-lettered, last error: no password."},
		"a worker's breaker is open": {func(s *sample) {
			s.hasBrokenWorker()
			for i := range s.Description.Members {
				if m := &s.Description.Members[i]; m.ID == "worker-7" {
					m.Health.Outcomes, m.Health.IsBreakerOpen = call.Outcomes{}, true
				}
			}
		}, Failing, true, "on member worker-7, so its circuit breaker is open, last error: no password."},
		"a partial outage": {func(s *sample) {
			s.Description.Outcomes = steadily(10, 90, 0)
			s.Description.Members[0].Health.Outcomes = s.Description.Outcomes
		}, Failing, true, "Some messages succeed, but at least 90%"},
		"one bad tenant": {func(s *sample) { s.Description.Outcomes = steadily(90, 30, 10) }, Failing, true,
			"30 of 300 messages were dead-lettered"},
		"a few poison messages": {func(s *sample) { s.Description.Outcomes = steadily(1000, 30, 10) }, OK, false,
			"keeping up"},
		"one burst of them": {func(s *sample) {
			s.Description.Outcomes = steadily(10, 300, 100)
			s.Description.Outcomes.Earlier = call.OutcomeCounts{Succeeded: 20}
		}, Failing, false, "So far"},
		"a nightly consumer": {func(s *sample) { s.runsNightly(23 * time.Hour) }, NoConsumer, false,
			"25h that they may wait"},
		"a filter": {func(s *sample) { s.runsNightly(25 * time.Hour); s.MayOvercount = true }, NoConsumer, true,
			"with at most 100 messages waiting"},
		"it misses a night": {func(s *sample) { s.runsNightly(25 * time.Hour) }, NoConsumer, true, "Start a consumer"},
		"it has left a delayed message": {func(s *sample) { s.runsNightly(time.Hour); s.p.Health.Deferred = true },
			NoConsumer, false, "25h that they may wait"},
		"it delays everything": {func(s *sample) {
			s.stops(5 * time.Minute)
			s.Subscription.Settings.MaxBacklogWait, s.p.Health.Deferred = 25*time.Hour, true
		}, Delayed, true, "keeps asking for a delay"},
		"it works for too long": {func(s *sample) {
			s.Subscription.Settings.MaxBacklogWait = time.Minute
			s.flows(90, 30)
		}, Behind, true, "A message has waited for 2m, and the limit is 60s."},
		"a pause with an end": {func(s *sample) {
			s.stops(3 * time.Hour)
			s.Description.Health.Pause = call.Pause{Paused: true, For: 3 * time.Hour, Remaining: time.Hour}
		}, Paused, false, "resumes in 60m"},
	} {
		s := newSample()
		c.stage(s)
		d := Of(&s.GetSubscriptionResult)
		if d.Cause != c.cause || d.Alarm != c.alarm || !strings.Contains(d.Summary+" "+d.Advice, c.says) {
			t.Errorf("%s: got %v (alarm %v): %s %s", name, d.Cause, d.Alarm, d.Summary, d.Advice)
		}
		if d.MessageIsCause || strings.Contains(d.Advice, "skip") {
			t.Errorf("%s: it blames a message: %s", name, d.Advice)
		}
	}
}

func TestTheReportedMessageHangs(t *testing.T) {
	s := newSample()
	s.runs(5 * time.Minute)
	buffered := &s.Partitions[0]
	buffered.Lag, buffered.Health.Running = 1, call.RunningMessage{Present: true, Member: "worker-7", For: time.Hour}
	d := Of(&s.GetSubscriptionResult)
	want := call.PartitionOffset{Partition: 3, Offset: 2}
	if d.Cause != Hung || *d.Message != want || !d.MessageIsCause {
		t.Errorf("%+v", d)
	}
}

func TestMembersFollowTheDiagnosis(t *testing.T) {
	s := newSample()
	s.runs(time.Minute) // a long job
	if found := OfMembers(&s.GetSubscriptionResult); len(found) > 0 {
		t.Errorf("a healthy member: %v", found)
	}
	s.hasBrokenWorker()
	s.Description.Members = append(s.Description.Members,
		call.MemberState{ID: "worker-9", Leased: 3, Health: call.MemberHealth{UnfinishedFor: time.Hour}})
	found := OfMembers(&s.GetSubscriptionResult)
	if len(found) != 2 || found["worker-7"].Cause != Failing || found["worker-9"].StalledFor() != time.Hour {
		t.Errorf("got %v", found)
	}
}

func TestAShareGroupHasItsWorstDiagnosis(t *testing.T) {
	healthy, broken := newSample(), newSample()
	broken.hasBrokenWorker()
	g := &call.GroupDescription{Subscriptions: []call.ShareSubscription{{Ref: "a/g"}, {Ref: "b/g"}, {Ref: "c/g"}}}
	d := OfShareGroup(g, []*call.GetSubscriptionResult{&healthy.GetSubscriptionResult, nil, &broken.GetSubscriptionResult})
	if !d.Alarm || d.Member != model.MemberID("worker-7") || !strings.HasPrefix(d.Summary, "Subscription c/g: ") {
		t.Errorf("%+v", d)
	}
	if d = OfShareGroup(g, []*call.GetSubscriptionResult{&healthy.GetSubscriptionResult, nil}); d.Cause == OK {
		t.Errorf("an unreadable subscription is ok: %+v", d)
	}
}

func TestASkipIsSuggestedOnlyWhileOtherHandlersEnd(t *testing.T) {
	for _, othersEnd := range []bool{true, false} {
		s := newSample()
		s.runs(5 * time.Minute)
		if !othersEnd {
			s.stops(5 * time.Minute)
		}
		if d := Of(&s.GetSubscriptionResult); d.Cause != Hung || strings.Contains(d.Advice, "skip") != othersEnd {
			t.Errorf("%s %s", d.Summary, d.Advice)
		}
	}
}

func TestEveryStoppedPartitionAndItsMemberHaveAnAlarm(t *testing.T) {
	s := newSample()
	s.fails(9, time.Hour, "")
	second := &s.Partitions[0]
	*second = *s.p
	second.Partition, second.Health.Failed.Member, second.Health.Failed.For = 0, "worker-8", time.Minute
	s.Description.Members = append(s.Description.Members, call.MemberState{ID: "worker-8"}, call.MemberState{ID: "idle"})
	if found := OfPartitions(&s.GetSubscriptionResult); len(found) != 2 || found[0].Cause != Stuck || !found[0].Alarm {
		t.Errorf("the partitions have %v", found)
	}
	if found := OfMembers(&s.GetSubscriptionResult); len(found) != 2 || found["worker-8"] == nil {
		t.Errorf("the members have %v", found)
	}
}

func TestAMemberThatDelaysEverythingHasAnAlarm(t *testing.T) {
	s := newSample()
	s.stops(5 * time.Minute)
	s.Subscription.Settings.Mode, s.p.Owner, s.p.Health.Deferred = model.ModeShared, "", true
	if d := OfMembers(&s.GetSubscriptionResult)["worker-7"]; d == nil || d.Cause != Delayed {
		t.Errorf("got %v", d)
	}
}
