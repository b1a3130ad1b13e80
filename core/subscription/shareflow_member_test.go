package subscription

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

var nodeA, nodeB, nodeC = scopeOf(0), scopeOf(1), scopeOf(2)

func scopeOf(partitions ...model.Partition) *call.Scope { return &call.Scope{Partitions: partitions} }

// rig plays the coordinator for one member.
type rig struct {
	*testing.T
	shareMember
	now        model.Mono
	leases     shareHeld
	deliveries uint64
}

// newRig returns a member that has asked each of some nodes.
func newRig(t *testing.T, scopes ...*call.Scope) *rig {
	r := &rig{T: t, now: model.Mono(time.Hour)}
	for _, s := range scopes {
		r.expect("a new member", s, true)
	}
	return r
}

func (r *rig) wait(d time.Duration) { r.now = r.now.Add(d) }

func (r *rig) expect(who string, scope *call.Scope, mayRead bool) {
	r.Helper()
	if v := r.Ask(r.now, &call.Grant{Scope: scope}, r.leases, shareRace{}); v.Waits == mayRead {
		r.Fatalf("%s at partitions %v: got %+v", who, scope.Partitions, v)
	}
}

func (r *rig) prefetch(scope *call.Scope) (mayRead bool) {
	return !r.Ask(r.now, &call.Grant{Scope: scope, Prefetches: true}, r.leases, shareRace{}).Waits
}

func (r *rig) deliver(scope *call.Scope, messages uint64) {
	r.Helper()
	if !r.Admit(r.now, scope, r.leases, 0) {
		r.Fatalf("a delivery from partitions %v was refused", scope.Partitions)
	}
	r.deliveries++
	if r.leases.Messages == 0 {
		r.leases.Since = r.now
	}
	r.leases.Messages += messages
	r.leases.LatestDelivery = r.deliveries
	r.Delivered(r.now, messages)
}

func (r *rig) settleAfter(d time.Duration) {
	r.wait(d)
	r.leases = shareHeld{}
}

func TestASlowMemberHasOneDeliveryAtATime(t *testing.T) {
	r := newRig(t, nodeA, nodeB)
	for range 2 {
		r.deliver(nodeA, 100)
		for range 20 {
			if r.prefetch(nodeA) {
				t.Fatal("a busy member may prefetch")
			}
			r.expect("a busy member", nodeB, false)
			r.wait(time.Second / 2)
		}
		r.settleAfter(0)
		r.expect("a member that has finished", nodeB, true)
	}
}

func TestAMemberOfOnePartitionIsNeverBusy(t *testing.T) {
	r := newRig(t, nodeA)
	r.deliver(nodeA, 100)
	r.expect("the member", nodeA, true)
}

func TestOnlyAQuickMemberThatPrefetchesGetsMore(t *testing.T) {
	for name, c := range map[string]struct {
		prefetches, renews bool
		idle               time.Duration
		holds              uint64
		want               bool
	}{
		"within its credit":    {prefetches: true, holds: 100, want: true},
		"beyond its credit":    {prefetches: true, holds: 101},
		"after a quiet time":   {prefetches: true, holds: 100, idle: 3 * time.Second},
		"without a prefetch":   {holds: 1},
		"after it has renewed": {prefetches: true, renews: true, holds: 1},
	} {
		r := newRig(t, nodeA, nodeB)
		r.deliver(nodeA, 100)
		if c.prefetches {
			r.prefetch(nodeA)
		}
		if c.renews {
			r.renewed(r.now, r.deliveries)
		}
		r.settleAfter(10 * time.Millisecond)
		r.expect(name, nodeA, true)
		r.wait(c.idle)
		r.deliver(nodeA, c.holds)
		r.expect(name, nodeB, c.want)
	}
}

func TestTheLeasesOfALostNodeHoldUpNothing(t *testing.T) {
	r := newRig(t, nodeA, nodeB)
	r.deliver(nodeA, 10)
	lost := r.leases
	r.wait(signLifetime)
	r.deliver(nodeB, 10)
	r.expect("a member with new messages", nodeB, false)
	r.leases = lost
	r.expect("a member that has settled those", nodeB, true)
}

func TestARenewalKeepsAMemberBusy(t *testing.T) {
	r := newRig(t, nodeA, nodeB)
	r.deliver(nodeA, 1)
	r.wait(10 * time.Second)
	r.expect("a silent member", nodeB, true)
	r.renewed(r.now, r.deliveries)
	r.wait(10 * time.Second)
	r.expect("a member whose next renewal is due", nodeB, false)
	r.wait(signLifetime)
	r.expect("a member whose next renewal is overdue", nodeB, true)
}

func TestTheLosersOfARaceGoFirst(t *testing.T) {
	r := newRig(t, nodeA, nodeB, nodeC)
	if !r.Admit(r.now, nodeA, r.leases, 0) || r.Admit(r.now, nodeB, r.leases, 1) {
		t.Fatal("one entry must admit only the first pull")
	}
	if !r.Ask(r.now, &call.Grant{Scope: nodeC}, r.leases, shareRace{Reserved: 1, HasMessages: true}).Waits {
		t.Fatal("a pull may read beside another one")
	}
	r.expect("the winner", nodeA, false)
	r.expect("the second loser", nodeC, false)
	r.expect("the first loser", nodeB, true)
	r.deliver(nodeB, 1)
	r.settleAfter(time.Minute)
	r.expect("the winner", nodeA, false)
	r.wait(headStart)
	r.expect("the winner, after the second loser has found nothing", nodeA, true)
}

func TestADeliveryHasAShareOfThePartitions(t *testing.T) {
	r := newRig(t, scopeOf(0, 1, 2))
	if got := r.maxPartitions(8, 1); got != 1 {
		t.Errorf("the first delivery may have %d partitions", got)
	}
	r.deliver(nodeA, 10)
	r.settleAfter(time.Minute)
	r.expect("a free member", nodeA, true)
	if got := r.maxPartitions(8, 3); got != 3 {
		t.Errorf("a later delivery may have %d of 8 partitions for 3 members", got)
	}
}

// Ask makes the calls of a grant.
func (m *shareMember) Ask(now model.Mono, req *call.Grant, held shareHeld, race shareRace) shareVerdict {
	m.Asked(now, req)
	if m.IsBusy(now, held) {
		return shareVerdict{Waits: true}
	}
	return m.Race(now, req.Scope, race)
}
