package meta

import (
	"reflect"
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

var raise = &call.SetClusterVersion{Version: compat.Floor}

// wantProposed compares the uncommitted entries with some requests.
func (h *host) wantProposed(t *testing.T, want ...call.Request) {
	t.Helper()
	var got []call.Request
	for _, data := range h.entries {
		_, req, err := decodeCommand(data)
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, req)
	}
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("the leader has proposed %#v, want %#v", got, want)
	}
}

func TestTheRaiseComesBeforeAnyOtherCommand(t *testing.T) {
	h, m, follower := newHost(), New(firstFounding(3)), New(firstFounding(3))
	m.LeaderStart(h)
	h.wantProposed(t, raise)

	create := &call.CreateTopic{Name: "Orders"} // cluster version 1 refuses the name
	m.Handle(h, 1, create)
	m.Tick(h)
	h.wantProposed(t, raise, create)

	h.commit(m, follower)
	if r := h.replies[1]; r.resp == nil || r.err != nil || len(h.replies) != 1 {
		t.Errorf("the replies are %+v", h.replies)
	}
	if v := follower.Catalog().ClusterVersion(); v != compat.Floor {
		t.Errorf("a follower is at version %d", v)
	}
}

func TestADroppedRaiseIsRetried(t *testing.T) {
	create := &call.CreateTopic{Name: "orders"}
	refuse := func() (*host, *Machine) {
		h, m := newHost(), New(firstFounding(3))
		h.full = true
		m.LeaderStart(h)
		if h.wakeAt != h.Now().Add(retryAfter) {
			t.Fatalf("the leader wakes at %v", h.wakeAt)
		}
		for _, req := range []call.Request{create, &call.Barrier{}} {
			if _, err := h.do(t, m, req); err == nil || err.Reason != model.ReasonThrottled {
				t.Fatalf("%T before the raise: got %v", req, err)
			}
		}
		h.full = false
		return h, m
	}

	h, m := refuse()
	m.Tick(h)
	h.wantProposed(t, raise)

	h, m = refuse()
	m.Handle(h, 1, create)
	h.wantProposed(t, raise, create)
}

func TestEachLeadershipRaisesUntilTheRaiseIsApplied(t *testing.T) {
	h, m := newHost(), New(firstFounding(3))
	m.LeaderStart(h)
	m.LeaderStop(h)
	h.entries = nil // the next leader's log lacks the entry

	h.leading = false
	m.Tick(h)
	h.wantProposed(t)

	h.leading = true
	m.LeaderStart(h)
	h.wantProposed(t, raise)
	h.commit(m)

	m.LeaderStop(h)
	m.LeaderStart(h)
	h.wantProposed(t)
}

func TestALateRaiseDoesNotLowerTheVersion(t *testing.T) {
	m := New(founding(3))
	applyAll(t, m, model.OK, &call.SetClusterVersion{Version: compat.V8}, raise)
	if v := m.Catalog().ClusterVersion(); v != compat.V8 {
		t.Errorf("the version is %d", v)
	}
}
