package gateway

import (
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

func belowFloor(t *testing.T) *fake {
	f := newFake(t)
	f.cluster = compat.Floor - 1
	return f
}

func TestCallsAreRefusedBelowTheFloor(t *testing.T) {
	for _, c := range clientCalls() {
		if _, isLocal := c.(*call.GetCluster); isLocal {
			continue
		}
		f := belowFloor(t)
		f.request(1, c)
		f.pass(f.g.cfg.LeaderWait)
		if len(f.asks) > 0 {
			t.Errorf("%T: the gateway sent a %T", c, f.asks[0].req)
		}
		if err := f.replies[1].err; err == nil || err.Reason != model.ReasonNoLeader {
			t.Errorf("%T: got %v", c, err)
		}
	}
}

func TestTheClusterIsDescribedBelowTheFloor(t *testing.T) {
	f := belowFloor(t)
	f.request(1, &call.GetCluster{})
	if _, ok := f.result(1).(*call.GetClusterResult); !ok {
		t.Errorf("got a %T", f.result(1))
	}
}

func TestAWaitingCallGoesOnAfterTheRaise(t *testing.T) {
	f := belowFloor(t)
	f.request(1, &call.Admin{Request: &call.CreateTopic{Name: "bills"}})
	f.pass(time.Second)
	if len(f.asks) > 0 || len(f.replies) > 0 {
		t.Fatalf("before the raise: asked %v, and replied %v", f.asks, f.replies)
	}
	f.cluster = compat.Floor
	f.version++
	f.g.CatalogChanged()
	if sent := f.next(); sent.group != model.MetaGroup {
		t.Errorf("sent a %T to group %d", sent.req, sent.group)
	}
}

// The metadata leader may still run an earlier release, which would store the command before the raise.
func TestANodeSendsNoMetadataCommandBelowTheFloor(t *testing.T) {
	f := belowFloor(t)
	f.g.RequestGroup(1, model.MetaGroup, &call.Reconcile{}, model.Never)
	_ = f.refused(1, model.ReasonNoLeader)
	f.idle()
}

func TestAFeatureAboveTheFloorNeedsTheUpgrade(t *testing.T) {
	for _, latest := range []compat.Version{compat.V7, compat.V8} {
		f := newFake(t)
		rq := &request{id: 1, deadline: model.Never, asks: map[uint64]*ask{}}
		f.g.requests[rq.id] = rq
		isServed := false
		f.g.requireFeature(rq, compat.Feature{Name: "a new feature", Since: compat.V8}, func() { isServed = true })

		// The local catalog may be stale.
		barrier := f.next()
		if _, ok := barrier.req.(*call.Barrier); !ok || isServed {
			t.Fatalf("the gateway sent a %T; served: %t", barrier.req, isServed)
		}
		f.cluster = latest
		f.answer(barrier, &call.Done{MapVersion: f.version})
		if isServed != (latest == compat.V8) {
			t.Fatalf("served at version %d: %t", latest, isServed)
		}
		if isServed {
			continue
		}
		err := f.refused(1, "")
		if err.Code != model.FailedPrecondition || !strings.Contains(err.Message, "tapedeck cluster upgrade") {
			t.Errorf("got %v", err)
		}
	}
}
