package main

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
	"github.com/tapedeck/tapedeck/node/livetest"
)

func TestReturnsOfUnstartedMessagesAreRecorded(t *testing.T) {
	unstarted := []*tapedeckv1.DeliveredOffsets{{Partition: 2, Offsets: []uint64{7}, Deliveries: []uint64{9}}}
	report := &tapedeckv1.MemberReport{Drain: &tapedeckv1.MemberDrain{Unstarted: unstarted}}
	want := &checker.Drain{Subscription: "t/s", Member: "a", Partition: 2, Delivery: 9, Offsets: []model.Offset{7}}
	for _, request := range []any{
		&tapedeckv1.ExtendLeaseRequest{Subscription: "t/s", Member: "a", Report: report},
		&tapedeckv1.NackRequest{Subscription: "t/s", Member: "a", Offsets: unstarted, Unstarted: true},
	} {
		r := newRecorder()
		(&tap{r: r}).note(request)
		if !slices.ContainsFunc(r.history.Ops, func(op checker.Op) bool { return reflect.DeepEqual(op.Drain, want) }) {
			t.Errorf("a %T was recorded as %+v", request, r.history.Ops)
		}
	}
}

func TestBothTransportsAreRecorded(t *testing.T) {
	c := &harness.Cluster{Nodes: []*harness.Node{{Address: livetest.Start(t, 1).Addresses()[0]}}}
	for number, direct := range []bool{true, false} {
		l := newLoad(loadConfig{}, c, 1)
		cl := l.actorClient(number, rand.New(rand.NewPCG(1, 1)))
		defer cl.Close()
		if _, err := cl.CreateTopic(t.Context(), &tapedeckv1.CreateTopicRequest{Name: "t", Replicas: 1}); err != nil {
			t.Fatal(err)
		}
		_, _ = cl.Fetch(t.Context(), client.FetchRequest{Topic: "t"})
		_, _ = cl.Fetch(t.Context(), client.FetchRequest{Topic: "t", Offset: 7})
		fetched := func(outcome checker.Outcome, reason string) bool {
			return slices.ContainsFunc(l.rec.history.Ops, func(op checker.Op) bool {
				return op.Fetch != nil && op.Outcome == outcome && string(op.Reason) == reason
			})
		}
		if !fetched(checker.OutcomeOK, "") || !fetched(checker.OutcomeRefused, client.ReasonOffsetTooNew) ||
			(l.rec.direct.Load() > 0) != direct {
			t.Errorf("client %d made %d direct calls: %+v", number, l.rec.direct.Load(), l.rec.history.Ops)
		}
	}
}
