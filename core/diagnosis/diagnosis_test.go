package diagnosis

import (
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

const now = model.Wall(1000 * time.Hour)

// sample has four partitions and one member. Partition 3 has a lag of 100, from offset 2 on.
type sample struct {
	call.GetSubscriptionResult
	p *call.SubscriptionPartition
}

func newSample() *sample {
	s := &sample{}
	s.Subscription = model.Subscription{TopicName: "orders", Name: "mail"}
	s.Description = call.Description{Members: []call.MemberState{{ID: "worker-7"}},
		Health: call.Health{Now: now, Window: 30 * time.Second}}
	s.Partitions = make([]call.SubscriptionPartition, 4)
	s.p = &s.Partitions[3]
	s.p.Partition, s.p.Cursor, s.p.Lag, s.p.Owner = 3, 2, 100, "worker-7"
	s.waited(time.Second)
	return s
}

func (s *sample) waited(d time.Duration) {
	s.p.Ready.Known = true
	s.p.OldestTime = now - model.Wall(d)
	s.p.UntriedTime = s.p.OldestTime
}

func (s *sample) flows(acked, published uint64) {
	s.waited(2 * time.Minute)
	s.p.Health.Completed, s.p.RecentPublishes = acked, call.Advance{Window: 30 * time.Second, Count: published}
}

func (s *sample) fails(attempts uint32, d time.Duration, text string) {
	s.waited(d)
	s.p.Health.Failed = call.FailedMessage{Present: true, Offset: 2, Attempts: attempts, For: d, Member: "worker-7",
		Cause: "nacked", Error: text}
}

// runs makes the member report a handler of the first message.
func (s *sample) runs(d time.Duration) {
	s.holds(d)
	s.Description.Members[0].Health.Handlers = call.Handlers{Reported: true, Messages: 1, For: d,
		First: call.PartitionOffset{Partition: 3, Offset: 2}}
}

// holds leases the first message to a member that reports nothing.
func (s *sample) holds(d time.Duration) {
	s.p.Leased, s.Description.Members[0].Leased = 1, 1
	s.p.Health.Running = call.RunningMessage{Present: true, Offset: 2, Member: "worker-7", For: d}
}

func TestCauses(t *testing.T) {
	outage := call.FailureRun{Messages: 5, For: time.Minute, LastAgo: time.Second, Error: "refused"}
	for name, c := range map[string]struct {
		stage func(*sample)
		cause Cause
		alarm bool
		says  string
	}{
		"healthy": {func(*sample) {}, OK, false, "keeping up"},
		"idle":    {func(s *sample) { s.p.Lag, s.Description.Members = 0, nil }, OK, false, "No message is waiting"},
		"stuck": {func(s *sample) { s.fails(13, 4*time.Minute, "zip code is missing"); s.p.Progress.FailsAlone = true },
			Stuck, true,
			"Partition 3 is stuck at offset 2 for 4m: attempt 13 on worker-7, last error: zip code is missing. " +
				"Other messages succeed there. Fix the handler. If the message is at fault, drop this one with " +
				"`tapedeck subscription skip orders/mail 3/2 --discard`."},
		"error text stays on one line": {func(s *sample) { s.fails(3, time.Hour, "a\r\n\x1b[2Jb\u202e") }, Stuck, true,
			"last error: a [2Jb."},
		"lost object": {func(s *sample) { s.p.Obstacle.Kind, s.p.Unreadable = call.ObstacleFault, call.ObjectLost },
			Blocked, true, "run `tapedeck subscription seek orders/mail 3:OFFSET`"},
		"one long backoff": {func(s *sample) { s.fails(1, time.Hour, "") }, Retrying, false, "first failed 60m ago"},
		"long job with traffic behind it": {func(s *sample) { s.runs(4 * time.Minute); s.flows(0, 50) }, Running, false,
			"has been running for 4m on worker-7"},
		"hung": {func(s *sample) { s.runs(5 * time.Minute) }, Hung, true, "does not end"},
		"allowed long job": {func(s *sample) { s.runs(time.Hour); s.Subscription.Settings.StuckAfter = 2 * time.Hour },
			Running, false, "running for 60m"},
		"a long job hides no stuck message": {func(s *sample) { s.runs(time.Minute); s.fails(5, time.Hour, "") }, Stuck, true,
			"attempt 5 on worker-7 failed"},
		"outage": {func(s *sample) { s.Description.Health.Failing = outage; s.fails(9, time.Minute, "") }, Failing, true,
			"Messages have been failing for 60s and none succeeds, last error: refused."},
		"one burst of failures": {func(s *sample) {
			s.Description.Health.Failing = call.FailureRun{Messages: 5, For: time.Minute, LastAgo: time.Minute}
		}, Retrying, false, "failing for 60s"},
		"dropped message": {func(s *sample) {
			s.Subscription.Settings.MaxAttempts, s.Subscription.Settings.Automatic = 5, model.On
			s.Description.Health.Discards = call.Discards{Count: 2, LastAgo: time.Minute}
		}, Discarding, true, "was dropped 60s ago"},
		"share consumer that outlasts its locks": {func(s *sample) {
			s.Subscription.Settings.ShareGroup = "mail"
			s.fails(1, time.Minute, "")
			s.p.Health.Failed.Cause = "timed-out"
		}, Retrying, false, "Lower max.poll.records"},
		"spent budget": {func(s *sample) {
			s.Subscription.Settings.MaxAttempts, s.Subscription.Settings.DeadLetterTopic = 5, "dead"
			s.Description.Health.Breaker = call.BreakerStatus{State: call.BreakerOpen, OpenFor: time.Hour}
			s.fails(0, time.Hour, "")
		}, Failing, true, "update orders/mail --circuit-breaker=false"},
		"every partition blocked": {func(s *sample) {
			s.Subscription.Settings.MaxAttempts, s.Subscription.Settings.DeadLetterTopic = 5, "dead"
			s.Description.Health.Breaker = call.BreakerStatus{State: call.BreakerOpen, OpenFor: time.Minute}
			s.fails(0, time.Minute, "")
		}, Failing, true, "pause orders/mail --for 10m` stops the retries"},
		"consumer stopped during an outage": {func(s *sample) {
			s.Description.Members, s.Description.Health.Failing = nil, outage
			s.Description.Health.UnattendedFor = time.Hour
			s.waited(time.Hour)
			s.fails(9, time.Hour, "")
		}, NoConsumer, true, "No consumer is connected, with 100 messages waiting for up to 60m."},
		"deploy": {func(s *sample) { s.Description.Members = nil; s.flows(0, 50) }, NoConsumer, false, "was in use"},
		"member that does not pull": {func(s *sample) { s.waited(time.Hour); s.p.Health.IdleFor = time.Hour },
			NoConsumer, true, "its owner worker-7 does not pull"},
		"member with a full buffer": {func(s *sample) {
			s.waited(time.Hour)
			s.p.Health.IdleFor, s.Description.Members[0].Leased = 30*time.Minute, 1000
		}, Behind, false, "still being measured"},
		"long job after a failover": {func(s *sample) {
			s.waited(time.Hour)
			s.p.Health.IdleFor = 2 * time.Minute
			s.Partitions[0].Owner, s.Partitions[0].Lag = s.p.Owner, 1
			s.Description.Members[0].Partitions = []model.Partition{0, 3}
			s.Partitions[0].Health.Running = call.RunningMessage{Present: true, Member: s.p.Owner, For: 2 * time.Minute}
		}, Running, false, "for 2m"},
		"too slow": {func(s *sample) { s.flows(30, 90) }, TooSlow, true,
			"1 messages/s are acked and 3 published, so it does not catch up"},
		"too slow with long jobs": {func(s *sample) { s.flows(3, 30); s.runs(15 * time.Second) }, TooSlow, true, "too slow"},
		"slowed by retries": {func(s *sample) { s.flows(6, 30); s.p.Health.Returned = 25 }, TooSlow, true,
			"25 deliveries failed in the last 30s"},
		"open breaker after a skip": {func(s *sample) {
			s.Subscription.Settings.MaxAttempts = 5
			s.Description.Health.Failing, s.Description.Health.Breaker.State = outage, call.BreakerOpen
		}, Failing, true, "delivery resumes with the first success"},
		"open breaker, long after the last message": {func(s *sample) {
			s.p.Lag, s.Description.Health.Breaker = 0, call.BreakerStatus{State: call.BreakerOpen, OpenFor: time.Hour}
		}, OK, false, "the next success closes"},
		"push after a Retry-After": {func(s *sample) {
			s.flows(0, 90)
			s.Subscription.Settings.Push.URL, s.Description.Health.Failing.LastAgo = "https://example.com", 50*time.Second
			for i := range s.Partitions {
				s.Partitions[i].Health.IdleFor = 49 * time.Second
			}
		}, Retrying, false, "waits for the backoff"},
		"catching up": {func(s *sample) { s.flows(90, 30) }, Behind, false, "catches up in 50s"},
		"asked for a delay": {func(s *sample) {
			s.flows(0, 900)
			s.p.Health.Deferred, s.p.Obstacle = true, call.Obstacle{Kind: call.ObstacleDelay, Delay: time.Hour}
		}, Delayed, false, "as its consumer has asked"},
		"a delay hides no slow consumer": {func(s *sample) {
			s.flows(30, 90)
			s.Subscription.Settings.Mode, s.p.Health.Deferred, s.p.Health.Waiting = model.ModeShared, true, 1
		}, TooSlow, true, "too slow"},
		"all shared messages are delayed": {func(s *sample) {
			s.flows(0, 90)
			s.Subscription.Settings.Mode, s.p.Health.Deferred, s.p.UntriedTime = model.ModeShared, true, 0
			s.p.Obstacle = call.Obstacle{Kind: call.ObstacleDelay, Delay: time.Hour}
		}, Delayed, false, "as its consumer has asked"},
		"probes that hang": {func(s *sample) {
			s.Description.Health.Breaker.State = call.BreakerOpen
			s.fails(0, time.Hour, "")
			s.runs(time.Hour)
		}, Hung, true, "Restart that consumer"},
		"limit": {func(s *sample) { s.flows(30, 90); s.p.Leased, s.Subscription.Settings.MaxInFlight = 1, 1 }, Limit, true,
			"max_in_flight allows only 1 message in flight"},
		"limit, right after an ack": {func(s *sample) { s.flows(30, 90); s.Subscription.Settings.MaxInFlight = 1 }, Limit,
			true, "max_in_flight allows only 1 message in flight"},
		"paused": {func(s *sample) {
			s.fails(13, time.Hour, "")
			s.Description.Health.Pause = call.Pause{Paused: true, For: time.Hour, By: "ops"}
		}, Paused, true, "paused 60m ago by ops"},
		"unavailable": {func(s *sample) { s.Partitions[0].Err = model.Errorf(model.Unavailable, "no leader") }, Blocked, true,
			"Partition 0 is unavailable: no leader."},
		"no health": {func(s *sample) { s.Description.Health = call.Health{} }, Unknown, false, "no details"},
	} {
		s := newSample()
		c.stage(s)
		d := Of(&s.GetSubscriptionResult)
		if d.Cause != c.cause || d.Alarm != c.alarm || !strings.Contains(d.Summary+" "+d.Advice, c.says) {
			t.Errorf("%s: got %v (alarm %v): %s %s", name, d.Cause, d.Alarm, d.Summary, d.Advice)
		}
	}
}

func TestABlockedPushIsAnAlarm(t *testing.T) {
	for name, stage := range map[string]func(*sample){
		"with its member": func(*sample) {},
		"idle":            func(s *sample) { s.p.Lag = 0 },
		"unattended":      func(s *sample) { s.Description.Members = nil },
		"paused":          func(s *sample) { s.Description.Health.Pause.Paused = true },
		"no health":       func(s *sample) { s.Description.Health = call.Health{} },
	} {
		s := newSample()
		s.Subscription.Settings.Push.URL = "http://h"
		stage(s)
		d := WithPush(&s.GetSubscriptionResult, "push is off")
		if d.Cause != Blocked || !d.Alarm || d.Summary != "Push is blocked: push is off." {
			t.Errorf("%s: %+v", name, d)
		}
	}
}

func TestARemovedEndpointIsNamed(t *testing.T) {
	s := newSample()
	s.Subscription.Settings.Push.Concurrency = 4
	s.Description.Health.UnattendedFor = time.Minute
	s.Description.Members = nil
	if d := Of(&s.GetSubscriptionResult); d.Cause != NoConsumer || !strings.Contains(d.Advice, "removed the push") {
		t.Errorf("%+v", d)
	}
}
