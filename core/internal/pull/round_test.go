package pull

import (
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/watch"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestPullFillsItsResponseFromSeveralPartitions(t *testing.T) {
	r := newRig(t, 2, 0, 5, 5)
	q := r.pull(call.Pull{MaxMessages: 4})
	q.expect("0:[0,2) 2:[0,2)")
	if q.result.Nearer != "n2" {
		t.Errorf("the nearer node is %q, want the leader of all partitions", q.result.Nearer)
	}
}

func TestBacklogInOnePartitionSparesTheOthersARead(t *testing.T) {
	r := newRig(t, 5, 5, 5)
	r.pull(call.Pull{MaxMessages: 5}).expect("0:[0,5)")
	if reads := len(sent[*call.Read](r)); reads != 1 {
		t.Errorf("%d partitions were read", reads)
	}
}

func TestReadsAtOnceAreLimited(t *testing.T) {
	r := newRig(t, make([]int, 200)...)
	r.publish(199, 1)
	r.pull(call.Pull{}).expect("199:[0,1)")
	atOnce, most := map[model.Mono]int{}, 0
	for _, e := range r.calls {
		atOnce[e.at]++
		most = max(most, atOnce[e.at])
	}
	if most != 64 {
		t.Errorf("up to %d reads ran at once, want 64", most)
	}
}

// The coordinator delivers nothing to a member whose session has ended, and the next pull would take as long.
func TestSlowReadsEndWithinTheSession(t *testing.T) {
	for _, c := range []struct {
		name                string
		partitions, batches int
		readDelay           time.Duration
	}{
		{"many reads of one partition", 1, 40, 100 * time.Millisecond},
		{"one read of many partitions", 100, 1, 400 * time.Millisecond},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t, make([]int, c.partitions)...)
			for p := range c.partitions {
				for range c.batches {
					r.publish(p, 1)
				}
			}
			r.sub.Settings.SessionTimeout = time.Second
			r.readDelay = c.readDelay
			r.intercept = func(sent Call) (call.Response, *model.Error) {
				if req, ok := sent.Request.(*call.Read); ok {
					return r.read(int(sent.Group-firstPartition), &call.Read{Offset: req.Offset, MaxBytes: 1}), nil
				}
				return nil, nil
			}
			q := r.pull(call.Pull{})
			if q.err != nil {
				t.Fatal(q.err)
			}
			if len(q.result.Ranges) == 0 || q.at >= time.Second {
				t.Errorf("the pull returned %d ranges after %v", len(q.result.Ranges), q.at)
			}
		})
	}
}

func TestPullLeavesOutAcknowledgedMessages(t *testing.T) {
	r := newRig(t, 9)
	answer[*call.Grant](r, 1, &call.Granted{Ranges: []call.Range{{From: 1, To: 8}},
		Acked: []call.Range{{From: 2, To: 4}, {From: 5, To: 6}}}, nil)
	r.pull(call.Pull{}).expect("0:[1,2) 0:[4,5) 0:[6,8)")
}

func TestLongPollEndsWithTheFirstMessage(t *testing.T) {
	r := newRig(t, 0, 0)
	r.after(2500*time.Millisecond, func() { r.publish(1, 1) })
	q := r.pull(call.Pull{Wait: time.Minute})
	q.expect("1:[0,1)")
	if q.at > 2510*time.Millisecond {
		t.Errorf("the response came after %v", q.at)
	}
}

func TestWaitingPullReadsOnlyThePartitionWithAMessage(t *testing.T) {
	const partitions = 10_000
	r := newRig(t, make([]int, partitions)...)
	r.state = watch.Remote
	r.after(2500*time.Millisecond, func() { r.publish(partitions-1, 1) })
	q := r.pull(call.Pull{Wait: time.Minute})
	q.expect("9999:[0,1)")
	if reads := len(sent[*call.Read](r)); reads != 1 || q.at > 2500*time.Millisecond+2*latency {
		t.Errorf("the response came after %v and %d reads", q.at, reads)
	}
}

func TestPullReadsWhatTheWatcherCannotRuleOut(t *testing.T) {
	for name, c := range map[string]struct {
		state watch.State
		wait  time.Duration
		reads int
	}{
		"known ends":   {watch.Remote, time.Second, 1},
		"an election":  {watch.Watched, time.Second, 1},
		"unknown ends": {watch.Unknown, time.Second, 3},
		"a short wait": {watch.Remote, minTrustedWait - 1, 3},
		"no wait":      {watch.Remote, 0, 3},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, 0, 0, 1)
			r.state = c.state
			r.pull(call.Pull{Wait: c.wait}).expect("2:[0,1)")
			if reads := len(sent[*call.Read](r)); reads != c.reads {
				t.Errorf("%d reads, want %d", reads, c.reads)
			}
		})
	}
}

func TestLocalFollowerServesOnlyIfItIsCurrent(t *testing.T) {
	r := newRig(t, 2, 2)
	r.state, r.replicaEnds = watch.Remote, []model.Offset{2, 1}
	r.pull(call.Pull{Wait: time.Second}).expect("0:[0,2) 1:[0,2)")
	if local, remote := len(sent[*call.FollowerRead](r)), len(sent[*call.Read](r)); local != 1 || remote != 1 {
		t.Errorf("%d reads from the follower and %d from the leader", local, remote)
	}
}

func TestFailedReadIsRepeatedSoonBesideIdlePartitions(t *testing.T) {
	r := newRig(t, 1, 0)
	r.state = watch.Remote
	answer[*call.Read](r, 1, nil, model.Errorf(model.Unavailable, "throttled"))
	q := r.pull(call.Pull{Wait: time.Minute})
	q.expect("0:[0,1)")
	if q.at > 2*partialWait {
		t.Errorf("the response came after %v", q.at)
	}
}

func TestPeekWaitsForMessagesAndTakesNone(t *testing.T) {
	r := newRig(t, 0, 0)
	if q := r.pull(call.Pull{Peek: true, Wait: time.Second}); q.at < time.Second {
		t.Errorf("an empty topic gave %+v after %v", q.result, q.at)
	}
	r.after(5*time.Second, func() { r.publish(1, 1) })
	q := r.pull(call.Pull{Peek: true, Wait: time.Minute})
	q.expect("")
	if calls := len(sent[*call.Read](r)) + len(sent[*call.Deliver](r)); q.at > 7*time.Second || calls > 0 {
		t.Errorf("the peek returned after %v, and %d reads and deliveries", q.at, calls)
	}
}

func TestOnlyAPullThatWaitsSkipsTheQuorumRound(t *testing.T) {
	for _, c := range []struct {
		wait time.Duration
		want bool
	}{{time.Second, true}, {0, false}} {
		r := newRig(t, 0, 0)
		r.pull(call.Pull{Wait: c.wait}).expect("")
		reads := sent[*call.Read](r)
		if len(reads) == 0 || slices.ContainsFunc(reads, func(read *call.Read) bool { return read.Unconfirmed != c.want }) {
			t.Errorf("%+v: some of %d reads differ", c, len(reads))
		}
	}
}

func TestEmptyPullRenewsItsSessionUntilItsWaitEnds(t *testing.T) {
	for timeout, grants := range map[time.Duration]int{time.Minute: 3, 1500 * time.Millisecond: 6} {
		r := newRig(t, 0)
		r.sub.Settings.SessionTimeout = timeout
		q := r.pull(call.Pull{Wait: 3 * time.Second})
		q.expect("")
		if got := len(sent[*call.Grant](r)); got != grants || q.at.Truncate(10*latency) != 3*time.Second {
			t.Errorf("timeout %v: %d grants in %v; want %d in 3s", timeout, got, q.at, grants)
		}
	}
}

func TestEmptyGrantsAreNotRepeatedInABusyLoop(t *testing.T) {
	r := newRig(t, 1)
	answer[*call.Grant](r, 1000, &call.Granted{}, nil)
	r.pull(call.Pull{Wait: time.Second}).expect("")
	if grants := len(sent[*call.Grant](r)); grants < 10 || grants > 11 {
		t.Errorf("%d grants in a second", grants)
	}
}

func TestOutdatedGrantEndsALongPoll(t *testing.T) {
	r := newRig(t, 1)
	answer[*call.Grant](r, 1, &call.Granted{Ranges: []call.Range{{From: 1}}}, nil)
	answer[*call.WatchGrant](r, 1, &call.GrantWatched{Outdated: true}, nil)
	q := r.pull(call.Pull{Wait: time.Minute})
	q.expect("0:[0,1)")
	if q.at > 2*watchAfter {
		t.Errorf("the redelivery came after %v", q.at)
	}
}

func TestUnavailablePartitionDelaysNoOther(t *testing.T) {
	r := newRig(t, 1, 1, 1)
	r.leaderless = r.topic.Partitions[0]
	r.failReads(1, model.Reasoned(model.Unavailable, model.ReasonObjectStore, 0, "the store is down"))
	r.pull(call.Pull{}).expect("2:[0,1)")
	if slices.ContainsFunc(r.calls, func(e *event) bool { return e.Group == r.leaderless }) {
		t.Error("a partition without a leader was read")
	}
}

func TestPullReportsTheStoreInsteadOfNoMessages(t *testing.T) {
	r := newRig(t, 1)
	r.failReads(0, model.Reasoned(model.Unavailable, model.ReasonObjectStore, 0, "the store is down"))
	q := r.pull(call.Pull{})
	q.expect("the store is down")
	if q.at.Truncate(100*latency) != storeWait {
		t.Errorf("the pull failed after %v", q.at)
	}
}

func TestLostObjectIsNeverSkipped(t *testing.T) {
	r := newRig(t, 1, 1)
	r.failReads(1, model.Reasoned(model.DataLoss, model.ReasonObjectLost, 0, "the object is lost"))
	r.pull(call.Pull{}).expect("the object is lost")
	if len(sent[*call.Deliver](r)) > 0 {
		t.Error("the failed pull has recorded a delivery")
	}
}

func TestOffsetsBeforeTheLogAreReportedAsSkipped(t *testing.T) {
	r := newRig(t, 9)
	answer[*call.Read](r, 1, nil, &model.Error{Code: model.OutOfRange, Reason: model.ReasonOffsetTooOld, Start: 4})
	q := r.pull(call.Pull{})
	q.expect("")
	if want := []call.Range{{To: 4}}; !slices.Equal(q.result.Skipped, want) {
		t.Errorf("skipped %v, want %v", q.result.Skipped, want)
	}
}
