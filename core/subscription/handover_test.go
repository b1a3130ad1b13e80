package subscription

import (
	"slices"
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func (b *bench) ackDelivery(m model.MemberID, d *call.Delivered, offsets ...model.Offset) call.AckResult {
	b.Helper()
	return must[*call.Acked](b, &call.AckCursors{Target: target(), Member: m, Generation: d.Generation,
		Offsets: at(0, offsets...), Deliveries: slices.Repeat([]uint64{d.Delivery}, len(offsets))}).Results[0]
}

func TestALateAckDoesNotEndAKeysRedelivery(t *testing.T) {
	b := sharedBench(t, 1, model.SubscriptionSettings{KeyOrdered: true})
	first := b.draw("a", 1, 4, 4, "x", "y")
	b.giveBack("a", first, 0, 1) // the key y comes back: 1 and 3

	r := b.ackDelivery("a", first, 0, 1, 2, 3)
	if r.Err == nil || r.Err.Reason != model.ReasonLeaseEnded || r.Cursor != 1 {
		t.Fatalf("the late ack: %+v", r)
	}
	if r := b.ackDelivery("a", first, 0, 2); r.Err != nil {
		t.Fatalf("the repeated ack of the key x: %v", r.Err)
	}
	b.failover()
	b.Advance(model.DefaultMinBackoff)
	second := b.draw("b", 1, 4, 4, "x", "y")
	b.wantGave(second, got{1, 2}, got{3, 1})
	if r := b.ackDelivery("a", first, 3); r.Err == nil {
		t.Fatal("the earlier holder has acked a message of the next one")
	}
	if r := b.ackDelivery("b", second, 1, 3); r.Err != nil || r.Cursor != 4 {
		t.Fatalf("the holder's ack: %+v", r)
	}
}

func (b *bench) report(m model.MemberID, report call.MemberReport) *call.Assignment {
	b.Helper()
	req := &call.ReportMember{Report: report}
	req.Target, req.Member, req.Generation = target(), m, report.Generation
	return must[*call.Assignment](b, req)
}

func TestAPartitionMovesWhenItsOwnerReleasesIt(t *testing.T) {
	b := newBench(t, 2)
	g := b.pull("a", 1, 10).Generation
	b.report("a", call.MemberReport{Generation: g})
	b.grant("b", 1)

	assigned := b.report("a", call.MemberReport{Generation: g}).Partitions
	moving := slices.IndexFunc(assigned, func(p call.AssignedPartition) bool { return p.Handover != 0 })
	if moving < 0 || assigned[moving].TimeLeft <= 0 || b.counts()["a"] != 2 {
		t.Fatalf("assignment %+v, owners %v", assigned, b.owners())
	}
	b.report("a", call.MemberReport{Generation: g, Released: []call.HandoverID{assigned[moving].Handover + 1}})
	if b.counts()["a"] != 2 {
		t.Fatal("the release of another handover has moved the partition")
	}
	b.report("a", call.MemberReport{Generation: g, Released: []call.HandoverID{assigned[moving].Handover}})
	if b.owners()[assigned[moving].Partition] != "b" {
		t.Fatalf("owners %v after the release", b.owners())
	}
}

func TestRetentionMovesNoPartitionFromARunningHandler(t *testing.T) {
	for _, failsOver := range []bool{false, true} {
		b := newBench(t, 2)
		g := b.pull("a", 1, 10).Generation
		reportHeld := func() []call.AssignedPartition {
			return must[*call.Assignment](b, &call.ReportMember{Report: call.MemberReport{Generation: g},
				ExtendLeases: call.ExtendLeases{Target: target(), Member: "a", Generation: g,
					Offsets: append(at(0, 9), at(1, 9)...)}}).Partitions
		}
		b.grant("a", 2)
		must[*call.Delivered](b, &call.Deliver{Target: target(), Member: "a", Generation: g, PullSequence: 2,
			Skips: []call.Range{span(0, 10, 20), span(1, 10, 20)}})
		if failsOver {
			b.failover()
			b.keepAlive(model.DefaultAckDeadline, "a") // no inherited partition moves before
		}
		reportHeld()
		b.grant("b", 1)

		assigned := reportHeld()
		if b.counts()["a"] != 2 {
			t.Fatalf("failover %t: the owners are %v during the handlers", failsOver, b.owners())
		}
		b.report("a", call.MemberReport{Generation: g,
			Released: []call.HandoverID{max(assigned[0].Handover, assigned[1].Handover)}})
		if b.counts()["b"] != 1 {
			t.Errorf("failover %t: the owners are %v after the release", failsOver, b.owners())
		}
	}
}

func TestAReportLearnsOfAnExpiredOrderedLease(t *testing.T) {
	b := newBench(t, 2)
	g := b.pull("a", 1, 10).Generation
	held := append(at(0, 9), at(1, 9)...)
	must[*call.Acked](b, &call.NackCursors{Target: target(), Member: "a", Generation: g, Offsets: at(1, 4)})
	req := &call.ReportMember{Report: call.MemberReport{Generation: g},
		ExtendLeases: call.ExtendLeases{Target: target(), Member: "a", Generation: g, Offsets: held}}
	if expired := must[*call.Assignment](b, req).Expired; !slices.Equal(expired, at(1, 9)) {
		t.Fatalf("expired: %v", expired)
	}
}

func TestThePoolIsNotGivenOutTwiceAfterAFailover(t *testing.T) {
	b := newBench(t, 2)
	const reserved, pool = 25, 50
	flow := call.FlowControl{Buffer: 2*reserved + pool, Concurrency: 2}
	var g model.Generation
	pull := func(p model.Partition) model.Offset {
		g = must[*call.Granted](b, &call.Grant{Target: target(), Member: "a", PullSequence: 1, FlowControl: flow}).Generation
		return b.deliver("a", g, 1, span(p, 0, 1000)).Ranges[0].To
	}
	report := func(held []call.PartitionOffset) {
		must[*call.Assignment](b, &call.ReportMember{Report: call.MemberReport{Generation: g},
			ExtendLeases: call.ExtendLeases{Target: target(), Member: "a", Generation: g, Offsets: held}})
		b.grant("a", 2) // the next pull 1 is a new one
	}
	pull(0)
	report(nil)
	if end := pull(0); end != reserved+pool {
		t.Fatalf("a partition alone gets %d messages", end)
	}
	b.failover()
	if end := pull(1); end != reserved {
		t.Fatalf("before a report, the other one gets %d", end)
	}
	report(at(0, reserved+pool-1))
	if end := pull(1); end != reserved {
		t.Fatalf("after the report, the other one gets %d", end)
	}
}

func TestASeekAfterAFailoverMovesNoPartitionFromARunningHandler(t *testing.T) {
	b := newBench(t, 2)
	g := b.pull("a", 1, 10).Generation
	b.report("a", call.MemberReport{Generation: g})
	b.failover()
	b.seek(0, 0)
	b.seek(1, 0)
	b.grant("b", 1)
	if b.counts()["a"] != 2 {
		t.Fatalf("owners %v before the first one has reported to the new leader", b.owners())
	}
}

func TestAnAckAfterAFailoverAndASeekCoversOnlyDeliveredMessages(t *testing.T) {
	b := newBench(t, 1)
	b.pull("a", 1, 10)
	b.failover()
	g := b.seek(0, 0)
	if r := b.ack("a", g, 0, 5); r.Err == nil || r.Err.Code != model.InvalidArgument {
		t.Fatalf("the ack of undelivered messages: %+v", r)
	}
}

func keyOrderedBench(t *testing.T) *bench {
	return sharedBench(t, 1, model.SubscriptionSettings{KeyOrdered: true})
}

func TestAKeyOrderedSeekAwaitsHandlersAcrossAFailover(t *testing.T) {
	for name, events := range map[string]func(b *bench){
		"seek, failover": func(b *bench) { b.seek(0, 0); b.failover() },
		"seek, snapshot": func(b *bench) { b.seek(0, 0); b.restartFromSnapshot() },
		"failover, seek": func(b *bench) { b.failover(); b.seek(0, 0) },
	} {
		t.Run(name, func(t *testing.T) {
			b := keyOrderedBench(t)
			before := b.draw("a", 1, 4, 4, "x").Generation
			b.report("a", call.MemberReport{Generation: before})
			events(b)

			after := b.report("a", call.MemberReport{Generation: before, Stale: []model.Partition{0}}).Generation
			if g := b.grant("b", 1); len(g.Ranges) > 0 {
				t.Fatalf("the second member may read %v beside a running handler", g.Ranges)
			}
			b.report("a", call.MemberReport{Generation: after})
			b.wantGave(b.draw("b", 2, 1, 4, "x"), got{0, 1})
		})
		t.Run(name+", silent member", func(t *testing.T) {
			b := keyOrderedBench(t)
			b.draw("a", 1, 4, 4, "x")
			events(b)

			if g := b.grant("b", 1); len(g.Ranges) > 0 {
				t.Fatalf("the second member may read %v before the first could report", g.Ranges)
			}
			b.keepAlive(model.DefaultSessionTimeout, "a", "b")
			b.wantGave(b.draw("b", 2, 1, 4, "x"), got{0, 1})
		})
	}
}

func TestAnOldSeekDelaysNothingAfterAFailover(t *testing.T) {
	b := keyOrderedBench(t)
	b.draw("a", 1, 4, 4, "x")
	b.seek(0, 0)
	b.follower.Mono = b.Mono
	b.follower.CatchUp()
	b.keepAlive(model.DefaultAckDeadline, "a")
	b.failover()
	b.wantGave(b.draw("b", 1, 1, 4, "x"), got{0, 1})
}

func TestASeekAwaitsReportsAndBufferedMessagesTogether(t *testing.T) {
	for _, reportsFirst := range []bool{true, false} {
		b := bufferedBench(t, model.SubscriptionSettings{KeyOrdered: true})
		buffered := b.bufferedPull("pubsub", 1, 1)
		b.report("native", call.MemberReport{Generation: b.grant("native", 0).Generation})
		b.seek(0, 0)
		generation := b.seek(0, 0) // the second seek finds no lease, but the message is still buffered

		steps := []func(){
			func() { b.report("native", call.MemberReport{Generation: generation}) },
			func() { b.ackNamed(buffered, 0) },
		}
		if !reportsFirst {
			slices.Reverse(steps)
		}
		for i, settle := range steps {
			if room := b.grant("other", 0).Room; room != 0 {
				t.Fatalf("reportsFirst is %v: after %d steps, another member has room for %d", reportsFirst, i, room)
			}
			settle()
		}
		if b.grant("other", 0).Room == 0 {
			t.Errorf("reportsFirst is %v: the wait goes on after both have settled", reportsFirst)
		}
	}
}
