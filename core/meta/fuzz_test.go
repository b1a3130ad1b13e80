package meta

import (
	"bytes"
	"testing"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// requestsV2 succeed in order after preparedAtV1, and fill the state that cluster version 2 adds.
var requestsV2 = []call.Request{
	&call.SetClusterVersion{Version: compat.V2},
	&call.EnableTiering{Marked: true},
	&call.ChangePolicy{Change: auth.Change{Op: auth.CreateToken,
		Token: auth.Token{Hash: auth.HashOf(""), Principal: "a"}}},
	&call.ChangePolicy{Change: auth.Change{Op: auth.GrantPermission,
		Rule: auth.Rule{Principal: "a", Permission: auth.Consume, Resource: "orders/*"}}},
	&call.ChangePolicy{Change: auth.Change{Op: auth.SetQuota, Quota: auth.Quota{Principal: "a", Connections: 1}}},
	&call.OpenOwnedProducer{Name: "p", Owner: "a"},
	&call.WithOptions{Request: &call.CreateSubscription{Topic: "bills", Name: "s"}, Token: 1,
		Options: call.Options{Labels: model.Labels{{Key: "k"}}, Exclusive: true, Alias: "alias"}},
	&call.Reconcile{Nodes: []call.NodeUpdate{{Node: "n1"}},
		Moves: []call.Move{{Group: model.FirstPartitionGroup, To: "n2", Leader: true}}},
	&call.UpdateRebalance{Pause: true},
	&call.DetachTopic{Name: "bills"},
}

// preparedAtV1 has the state of prepared, at cluster version 1.
func preparedAtV1(t testing.TB) *Machine {
	h, m := newHost(), New(firstFounding(3))
	for _, req := range preparations() {
		h.replay(t, m, req)
	}
	return m
}

// upgraded applies the first n of requestsV2.
func upgraded(t testing.TB, m *Machine, n int) *Machine {
	for _, req := range requestsV2[:n] {
		if _, err := m.state.apply(req); err != nil {
			t.Fatalf("%T: %v", req, err)
		}
	}
	return m
}

// What decodes must be applicable without a panic and encode to what decodes alike.
func FuzzCommand(f *testing.F) {
	for _, c := range refusals {
		f.Add(wire.Encode(&command{sequence: 3, wall: -4, request: call.Encode(nil, c.req)}))
	}
	source := preparedAtV1(f)
	restore := &call.BeginRestore{Source: 9, Catalog: upgraded(f, source, len(requestsV2)).BackupState()}
	for _, req := range append([]call.Request{restore}, requestsV2...) {
		f.Add(wire.Encode(&command{request: call.Encode(nil, req)}))
	}
	f.Add([]byte{})
	f.Add([]byte{2})
	f.Fuzz(func(t *testing.T, data []byte) {
		cmd, req, err := decodeCommand(data)
		if err != nil {
			return
		}
		again, req2, err := decodeCommand(wire.Encode(&command{cmd.sequence, cmd.wall, call.Encode(nil, req)}))
		if err != nil || again.sequence != cmd.sequence || again.wall != cmd.wall {
			t.Fatalf("%+v came back as %+v, %v", cmd, again, err)
		}
		if !bytes.Equal(call.Encode(nil, req), call.Encode(nil, req2)) {
			t.Fatalf("%+v came back as %+v", req, req2)
		}
		v1 := preparedAtV1(t)
		v2 := preparedAtV1(t)
		_, current := prepared(t)
		for _, m := range []*Machine{current, v1, upgraded(t, v2, 2), upgraded(t, New(firstFounding(3)), 2)} {
			m.state.apply(req)
			if err := m.state.check(); err != nil {
				t.Fatalf("%+v: %v", req, err)
			}
		}
	})
}

// Bytes are either refused or restored to a state that holds the invariants.
func FuzzRestore(f *testing.F) {
	m := preparedAtV1(f)
	f.Add(m.Snapshot())
	f.Add(upgraded(f, m, len(requestsV2)).Snapshot())
	f.Add([]byte{1})
	f.Fuzz(func(t *testing.T, data []byte) {
		m := New(founding(1))
		before := m.Snapshot()
		if m.Restore(data) != nil {
			if !bytes.Equal(before, m.Snapshot()) {
				t.Fatal("a refused snapshot changed the state")
			}
			return
		}
		again := New(founding(1))
		if err := again.Restore(m.Snapshot()); err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(again.Snapshot(), m.Snapshot()) {
			t.Fatal("restored twice, two states")
		}
	})
}
