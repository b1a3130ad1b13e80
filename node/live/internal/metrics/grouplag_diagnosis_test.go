package metrics_test

import (
	"context"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/internal/testkit/memnet"
	"github.com/tapedeck/tapedeck/node/live"
	"github.com/tapedeck/tapedeck/node/livetest"
)

const (
	ok         = tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_OK
	noConsumer = tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_NO_CONSUMER
	stuck      = tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_STUCK
	hung       = tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_HUNG
	behind     = tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_BEHIND
	tooSlow    = tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_TOO_SLOW

	nodeAddress = "127.0.0.1:1" // in the test's in-memory network
	adminToken  = "admin-token-for-tests-0123456789abcdef"
)

// rig is a node in virtual time, with the group g and the topic t, which has one partition.
type rig struct {
	t       *testing.T
	client  *client.Client
	connect func(token string) *client.Client
	process *memnet.Process
	backend live.Backend
	caller  func() context.Context // of the backend's calls
	host    string                 // of new members
	member  call.GroupMemberRef    // without a Member, the consumer assigns its own partition

	published, committed int
	assignment           []byte // nil: partition 0
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func inVirtualTime(t *testing.T, test func(*rig)) { withConfig(t, func(*live.Config) {}, test) }

func withConfig(t *testing.T, configure func(*live.Config), test func(*rig)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		process := memnet.New(func() time.Duration { return 0 }).Process("127.0.0.1")
		t.Cleanup(process.Kill)
		r := &rig{t: t, process: process, caller: t.Context, member: nonmember(), host: "/10.0.0.7"}
		livetest.StartWith(t, 1, livetest.Options{Configure: func(cfg *live.Config) {
			cfg.Peers[0].Address = nodeAddress
			cfg.Listener = process.Listen("1")
			cfg.Dial = process.Dial
			cfg.Adapter = func(b live.Backend) live.Adapter {
				r.backend = b
				return live.Adapter{}
			}
			configure(cfg)
		}})
		r.connect = func(token string) *client.Client {
			c := must(client.New(client.Config{Addresses: []string{nodeAddress}, Dial: process.Dial, Token: token}))
			t.Cleanup(c.Close)
			return c
		}
		r.client = r.connect(adminToken)
		must(r.client.CreateTopic(t.Context(), &tapedeckv1.CreateTopicRequest{Name: "t", Partitions: 1, Replicas: 1}))
		test(r)
	})
}

func nonmember() call.GroupMemberRef {
	return call.GroupMemberRef{GroupRef: call.GroupRef{Group: "g"}, Generation: -1}
}

func (r *rig) call(c call.Client) call.ClientResult {
	r.t.Helper()
	result, err := r.backend.Call(r.caller(), c, call.MaxGroupWait)
	if err != nil {
		r.t.Fatalf("%T: %v", c, err)
	}
	return result
}

// startJoin returns the request of a new member, whose session outlasts the test.
func (r *rig) startJoin() *call.JoinGroup {
	join := &call.JoinGroup{GroupMemberRef: nonmember(), ClientID: "mail", Host: r.host, ProtocolType: "consumer",
		SessionTimeout: 30 * time.Minute, RebalanceTimeout: 5 * time.Minute,
		Protocols: []call.NamedBytes{{Name: "range", Data: []byte{0, 0, 0, 0, 0, 1, 0, 1, 't'}}}}
	join.Member = r.call(join).(*call.GroupJoined).Member
	return join
}

// join makes the consumer a member, which gets the partition.
func (r *rig) join() {
	join := r.startJoin()
	r.member = join.GroupMemberRef
	r.member.Generation = r.call(join).(*call.GroupJoined).Generation
	r.takePartition()
}

func (r *rig) takePartition() {
	assignment := call.NamedBytes{Name: r.member.Member, Data: []byte{0, 0, 0, 0, 0, 1, 0, 1, 't', 0, 0, 0, 1, 0, 0, 0, 0}}
	if r.assignment != nil {
		assignment.Data = r.assignment
	}
	r.call(&call.SyncGroup{GroupMemberRef: r.member, Assignments: []call.NamedBytes{assignment}})
}

func (r *rig) leave() {
	r.call(&call.LeaveGroup{GroupMemberRef: r.member})
	r.member = nonmember()
}

func (r *rig) publish(count int) {
	if count > 0 {
		r.call(&call.Publish{Topic: "t", Messages: make([]batch.Message, count)})
		r.published += count
	}
}

// commit moves past up to count messages.
func (r *rig) commit(count int) {
	r.committed = min(r.committed+count, r.published)
	r.call(&call.CommitOffsets{GroupMemberRef: r.member,
		Offsets: []call.GroupOffset{{Topic: "t", Offset: int64(r.committed)}}})
}

func (r *rig) diagnose() *tapedeckv1.Diagnosis {
	return must(r.client.GetGroup(r.t.Context(), "g")).GetGroup().GetDiagnosis()
}

// expect checks the diagnosis of both GetGroup and ListGroups.
func (r *rig) expect(cause tapedeckv1.DiagnosisCause, alarm bool, summary string) *tapedeckv1.Diagnosis {
	r.t.Helper()
	list := must(r.client.ListGroups(r.t.Context(), &tapedeckv1.ListGroupsRequest{}))
	got := r.diagnose()
	for _, d := range []*tapedeckv1.Diagnosis{got, list.GetGroups()[0].GetDiagnosis()} {
		if d.GetCause() != cause || d.GetAlarm() != alarm || !strings.Contains(d.GetSummary(), summary) {
			r.t.Fatalf("want %v, alarm %t and %q; got %v", cause, alarm, summary, d)
		}
	}
	return got
}

// expectMetric checks the only series of the group's alarm.
func (r *rig) expectMetric(want string) {
	r.t.Helper()
	const name = "\ntapedeck_consumer_group_alarm"
	metrics := must(r.client.Metrics(r.t.Context(), nodeAddress))
	if _, rest, _ := strings.Cut(metrics, name); !strings.HasPrefix(rest, want) || strings.Contains(rest, name) {
		r.t.Errorf("want only the alarm %s; got %.200s", want, rest)
	}
}

// run publishes and commits some messages every five seconds.
func (r *rig) run(d time.Duration, published, committed int) {
	for range d / (5 * time.Second) {
		r.publish(published)
		time.Sleep(5 * time.Second)
		r.commit(committed)
	}
}

func TestRepeatedCommitIsStuck(t *testing.T) {
	for name, start := range map[string]func(*rig){"member": (*rig).join, "self-assigned": func(*rig) {}} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(r *rig) {
				start(r)
				r.run(5*time.Second, 2, 2)
				r.publish(10)
				r.run(290*time.Second, 0, 0)
				r.expect(behind, false, "has waited at offset 2 for 4m")
				r.run(15*time.Second, 0, 0)
				d := r.expect(stuck, true, "Partition 0 of t is stuck at offset 2 for 5m")
				if d.GetTopic() != "t" || d.GetOffset() != 2 || d.GetMember() != r.member.Member {
					r.t.Errorf("the diagnosis is %v", d)
				}
				r.commit(10)
				r.expect(ok, false, "No message is waiting.")
			})
		})
	}
}

func TestConsumerThatKeepsCrashingIsStuck(t *testing.T) {
	inVirtualTime(t, func(r *rig) {
		r.join()
		r.run(5*time.Second, 10, 2)
		for range 8 {
			r.leave()
			time.Sleep(30 * time.Second)
			r.join()
			time.Sleep(10 * time.Second)
		}
		r.expect(stuck, true, r.member.Member+" at /10.0.0.7")
	})
}

func TestOnlyTheFirstReturnRestartsTheMeasurement(t *testing.T) {
	inVirtualTime(t, func(r *rig) {
		r.join()
		r.run(5*time.Second, 10, 2)
		for range 6 {
			r.leave()
			time.Sleep(70 * time.Second)
			r.join()
			time.Sleep(10 * time.Second)
		}
		r.expect(stuck, true, "is stuck")
	})
}

func TestAbsentConsumerIsReportedAndGetsTimeWhenItReturns(t *testing.T) {
	inVirtualTime(t, func(r *rig) {
		r.join()
		r.run(5*time.Second, 10, 2)
		r.leave()
		time.Sleep(50 * time.Second)
		r.expect(noConsumer, false, "8 messages")
		r.expectMetric(`{cause="no_consumer",group="g",node="n1"} 0`)
		time.Sleep(11 * time.Second)
		r.expect(noConsumer, true, "8 messages")
		r.expectMetric(`{cause="no_consumer",group="g",node="n1"} 1`)
		time.Sleep(5 * time.Minute)
		r.join()
		r.expect(behind, false, "still being measured")
		r.commit(8)
		r.expect(ok, false, "")
	})
}

func TestFirstMessageAfterAnIdleTimeIsNoAlarm(t *testing.T) {
	for name, start := range map[string]func(*rig){"member": (*rig).join, "self-assigned": func(*rig) {}} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(r *rig) {
				start(r)
				r.run(5*time.Second, 1, 1)
				time.Sleep(6 * time.Minute)
				r.expect(ok, false, "No message is waiting.")
				r.publish(1)
				time.Sleep(5 * time.Second)
				r.expect(ok, false, "keeping up")
			})
		})
	}
}

func TestRareCommitsAreNoAlarmUntilTheyEnd(t *testing.T) {
	inVirtualTime(t, func(r *rig) {
		r.commit(0)
		for step := 1; step <= 24; step++ {
			r.publish(100)
			time.Sleep(10 * time.Second)
			if d := r.diagnose(); d.GetAlarm() {
				r.t.Fatalf("step %d: %v", step, d)
			}
			if step%8 == 0 {
				r.commit(800)
			}
		}
		r.publish(1)
		time.Sleep(301 * time.Second)
		r.expect(noConsumer, true, "1 message")
	})
}

func TestSlowConsumerShowsItsRates(t *testing.T) {
	inVirtualTime(t, func(r *rig) {
		r.join()
		r.run(2*time.Minute, 50, 25)
		d := r.expect(tooSlow, true, "does not catch up")
		r.expectMetric(`{cause="too_slow",group="g",node="n1"} 1`)
		if math.Abs(d.GetAckRate()-5) > 0.1 || math.Abs(d.GetPublishRate()-10) > 1.5 {
			r.t.Errorf("the diagnosis is %v", d)
		}
		// The same lag is no alarm while it stays or shrinks.
		r.run(70*time.Second, 50, 50)
		r.expect(behind, false, "10 messages/s are committed and 10 published")
		r.run(70*time.Second, 50, 60)
		r.expect(behind, false, "12 messages/s are committed and 10 published, so it catches up in 3m")
	})
}

func TestRebalanceThatDoesNotEndNamesItsMember(t *testing.T) {
	inVirtualTime(t, func(r *rig) {
		r.join()
		r.commit(0)
		second := r.startJoin()
		r.call(second)
		r.expect(ok, false, "rebalancing")
		r.publish(call.MinMessages)
		time.Sleep(time.Minute)
		r.expect(hung, true, "it waits for "+r.member.Member+" at /10.0.0.7")

		first := *second
		first.Member = r.member.Member
		r.member.Generation = r.call(&first).(*call.GroupJoined).Generation
		r.takePartition()
		r.commit(call.MinMessages)
		r.expect(ok, false, "No message is waiting.")
		for _, m := range must(r.client.GetGroup(r.t.Context(), "g")).GetMembers() {
			if m.GetSpare() != (m.GetId() == second.Member) {
				r.t.Errorf("member %v", m)
			}
		}
	})
}

func TestOverloadInBatchesStaysAnAlarm(t *testing.T) {
	inVirtualTime(t, func(r *rig) {
		r.join()
		for batch := range 6 {
			r.publish(500)
			for range 4 {
				r.run(50*time.Second, 0, 5)
				if batch >= 4 {
					r.expect(tooSlow, true, "does not catch up")
				}
			}
		}
	})
}
