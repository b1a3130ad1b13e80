package kafkagroup

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func validJoin() *call.JoinGroup {
	return &call.JoinGroup{GroupMemberRef: memberOfG, SessionTimeout: time.Minute, RebalanceTimeout: time.Minute,
		ProtocolType: "consumer", Protocols: []call.NamedBytes{{Name: "range"}}}
}

func TestAGroupRequestNamesItsPrincipal(t *testing.T) {
	h := newHost(t)
	h.caller = &auth.Caller{Principal: "root", Builtin: auth.Admin}
	Route(h, &call.SyncGroup{GroupMemberRef: memberOfG})

	req, _ := next[*call.SyncGroup](h)
	sent, err := call.Decode(call.Encode(nil, req))
	if err != nil || sent.(*call.SyncGroup).Principal != "root" {
		t.Errorf("the coordinator gets %+v, error %v", sent, err)
	}
}

func TestAJoinIsConfirmedWithTheRevisionOfTheCoordinator(t *testing.T) {
	h := newHost(t)
	join := validJoin()
	join.Revision = 99
	join.Principal = "forged"
	Route(h, join)

	first := respond[*call.JoinGroup](h, &call.GroupJoined{Confirm: 7}, nil)
	if first.Revision != 0 || first.Principal != "" {
		t.Errorf("the client has chosen fields of %+v", first)
	}
	second, sent := next[*call.JoinGroup](h)
	if second.Revision != 7 || sent.wait != call.MaxGroupWait {
		t.Errorf("the confirmation has revision %d and waits %v", second.Revision, sent.wait)
	}
	sent.then(&call.GroupJoined{Generation: 3}, nil)
	if joined := resultOf[*call.GroupJoined](h); joined.Generation != 3 {
		t.Errorf("got %+v", joined)
	}
}

func TestOnlyTheHeartbeatThatJoinsRefreshesTheCatalog(t *testing.T) {
	for epoch, wantVersion := range map[int32]uint64{call.JoinEpoch: 11, 5: 10} {
		h := newHost(t)
		beat := &call.ConsumerHeartbeat{GroupMemberRef: memberOfG, SessionTimeout: time.Minute,
			RebalanceTimeout: time.Minute, HasTopics: true, HasOwned: true, MapVersion: 99, Revision: 99}
		beat.Generation = epoch
		Route(h, beat)

		first := respond[*call.ConsumerHeartbeat](h, &call.ConsumerAssignment{Confirm: 7}, nil)
		second := respond[*call.ConsumerHeartbeat](h, &call.ConsumerAssignment{Epoch: 6}, nil)
		if first.MapVersion != wantVersion || first.Revision != 0 || second.Revision != 7 {
			t.Errorf("at epoch %d the coordinator gets %+v, then %+v", epoch, first, second)
		}
		if assignment := resultOf[*call.ConsumerAssignment](h); assignment.Epoch != 6 {
			t.Errorf("got %+v", assignment)
		}
	}
}

func TestACommitLeavesOutInvalidOffsets(t *testing.T) {
	h := newHost(t)
	Route(h, &call.CommitOffsets{GroupMemberRef: memberOfG, Offsets: []call.GroupOffset{
		{Topic: "orders", Partition: 1},
		{Topic: "orders", Partition: 2},
		{Topic: "orders", TopicID: 9},
		{Topic: "missing"},
	}})

	commit := respond[*call.CommitOffsets](h, &call.Done{}, nil)
	if len(commit.Offsets) != 1 || commit.Offsets[0].TopicID != 1 || commit.MapVersion != 11 {
		t.Errorf("the coordinator gets %+v", commit)
	}
	for i, err := range resultOf[*call.OffsetsCommitted](h).Errs {
		if isValid := i == 0; isValid != (err == nil) {
			t.Errorf("offset %d has the error %v", i, err)
		}
	}
}

func TestNoOffsetIsCommittedDuringARestore(t *testing.T) {
	h := newHost(t)
	h.latest.restoring = true
	Route(h, &call.CommitOffsets{GroupMemberRef: memberOfG})
	h.wantError(&model.Error{Code: model.Unavailable, Reason: model.ReasonRestoring})
}
