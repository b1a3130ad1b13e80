package kafkagroup

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka/consumergroup"
	"github.com/tapedeck/tapedeck/core/model"
)

var errUnknownOutcome = &model.Error{Code: model.Unavailable, Reason: model.ReasonUnknownOutcome}

func descriptionOfType(groupType call.GroupType) *call.GroupDescription {
	return &call.GroupDescription{GroupSummary: call.GroupSummary{Name: "g", Type: groupType}}
}

func TestACallFailsAtOnceWithoutAReachableCoordinator(t *testing.T) {
	h := newHost(t)
	h.leaderless = coordinatorOf(&h.local, "g")
	Route(h, &call.CommitOffsets{GroupMemberRef: memberOfG})
	h.wantError(errNoLeader)
	if h.refreshes > 0 {
		t.Error("the call has waited for the catalog")
	}
}

func TestAConsumerGroupCannotTakeTheNameOfAShareGroup(t *testing.T) {
	h := newHost(t)
	h.local.sub = subscriptionOfG()
	h.latest.sub = subscriptionOfG()
	Route(h, validJoin())
	h.wantError(consumergroup.NotAConsumerGroup("g"))
}

func TestAStaleCatalogDoesNotKeepTheNameOfADeletedShareGroup(t *testing.T) {
	h := newHost(t)
	h.local.sub = subscriptionOfG()
	Route(h, validJoin())
	next[*call.JoinGroup](h)
}

func TestAShareGroupIsDeletedAtItsCoordinatorFirst(t *testing.T) {
	h := newHost(t)
	Route(h, &call.DeleteGroup{GroupRef: groupG})
	respond[*call.GetGroup](h, descriptionOfType(call.GroupShare), nil)
	respond[*call.DeleteGroup](h, &call.Done{}, nil)
	h.refreshErr = errNoLeader // the deletion succeeds even if this node does not catch up
	respond[*call.UnbindShareGroup](h, &call.Done{MapVersion: 12}, nil)
	resultOf[*call.Done](h)
	if h.awaited != 12 {
		t.Errorf("the reply has waited for catalog version %d", h.awaited)
	}
}

func TestAShareGroupWithMembersKeepsItsSubscriptions(t *testing.T) {
	h := newHost(t)
	Route(h, &call.DeleteGroup{GroupRef: groupG})
	respond[*call.GetGroup](h, descriptionOfType(call.GroupShare), nil)
	hasMembers := model.Errorf(model.FailedPrecondition, "the group has members")
	respond[*call.DeleteGroup](h, nil, hasMembers)
	h.wantError(hasMembers)
}

func TestDeletingAGroupThatItsCoordinatorDoesNotHave(t *testing.T) {
	t.Run("without a subscription", func(t *testing.T) {
		h := newHost(t)
		Route(h, &call.DeleteGroup{GroupRef: groupG})
		h.forgetGroup()
		h.wantError(consumergroup.NotFound("g"))
	})
	t.Run("with a subscription that may remain", func(t *testing.T) {
		h := newHost(t)
		h.latest.sub = subscriptionOfG()
		Route(h, &call.DeleteGroup{GroupRef: groupG})
		h.forgetGroup()
		respond[*call.UnbindShareGroup](h, nil, errNoLeader)
		h.wantError(errUnknownOutcome)
	})
}
