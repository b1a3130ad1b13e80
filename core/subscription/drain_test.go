package subscription

import (
	"slices"
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestADrainingMemberKeepsOnlyItsBusyPartitions(t *testing.T) {
	b := newBench(t, 4)
	g := b.pull("a", 1, 10).Generation
	drain := func(busy ...model.Partition) {
		b.report("a", call.MemberReport{Generation: g, Drain: &call.Drain{Busy: busy}})
	}
	wantOwners := func(want ...model.MemberID) {
		t.Helper()
		if !slices.Equal(b.owners(), want) {
			t.Fatalf("owners %v; want %v", b.owners(), want)
		}
	}
	drain(0, 1, 2)
	if granted := b.grant("a", 2); len(granted.Ranges) > 0 {
		t.Fatalf("the draining member is granted %v", granted.Ranges)
	}
	b.grant("b", 1)
	wantOwners("a", "a", "a", "b")
	b.failover()
	drain(1)
	wantOwners("b", "a", "b", "b")
}

func TestTheDrainOfAReplacedProcessHasNoEffect(t *testing.T) {
	b := newBench(t, 1)
	pull := func(started model.Wall) *call.Granted {
		return must[*call.Granted](b, &call.Grant{Target: target(), Member: "a", PullSequence: 1, Started: started})
	}
	report := call.MemberReport{Generation: pull(1).Generation, Drain: &call.Drain{Started: 1}}
	for _, when := range []string{"before", "after"} {
		b.report("a", report)
		if len(pull(2).Ranges) == 0 {
			t.Errorf("the new process gets nothing if the old one drains %s its first pull", when)
		}
	}
}

func TestADrainReturnsOnlyTheMembersOwnMessages(t *testing.T) {
	b := sharedBench(t, 1, model.SubscriptionSettings{})
	d := b.draw("a", 1, 3, 3)
	b.draw("b", 1, 3, 3)
	unstarted := func(offset model.Offset) call.MemberReport {
		drain := &call.Drain{Unstarted: at(0, offset), Deliveries: []uint64{d.Delivery}}
		return call.MemberReport{Generation: d.Generation, Drain: drain}
	}
	b.report("b", unstarted(1))
	b.report("a", unstarted(2))
	b.wantGave(b.draw("c", 1, 3, 3), got{2, 1})

	req := &call.ReportMember{Report: call.MemberReport{Drain: &call.Drain{Unstarted: at(0, 0)}}}
	req.Target, req.Member = target(), "a"
	_ = b.fails(req, model.InvalidArgument, "")
}
