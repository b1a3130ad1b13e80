package kafkagroup

import (
	"slices"
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func bindOrders(h *fakeHost, create bool) {
	Bind(h, &call.BindShareGroup{GroupRef: groupG, Topic: "orders", Create: create})
}

func TestAnExistingBindingNeedsNoOtherNode(t *testing.T) {
	h := newHost(t)
	h.local.sub = subscriptionOfG()
	bindOrders(h, true)
	if bound := resultOf[*call.ShareBinding](h); bound.Partitions != 2 || h.refreshes > 0 {
		t.Errorf("got %+v after %d refreshes", bound, h.refreshes)
	}
}

func TestOnlyAFreshCatalogReportsAGroupAsUnbound(t *testing.T) {
	h := newHost(t)
	h.latest.sub = subscriptionOfG()
	bindOrders(h, false)
	resultOf[*call.ShareBinding](h)

	h = newHost(t)
	bindOrders(h, false)
	h.wantError(&model.Error{Code: model.NotFound, Reason: call.ReasonUnbound})
}

func TestBindAcceptsTheSubscriptionOfAFasterMember(t *testing.T) {
	h := newHost(t)
	bindOrders(h, true)
	h.forgetGroup()
	req, sent := next[call.Request](h)
	create, ok := call.Unwrap(req).(*call.CreateSubscription)
	if !ok || sent.group != model.MetaGroup || !slices.Equal(create.StartsAt, []model.Offset{100, 100}) {
		t.Fatalf("group %d gets %+v", sent.group, req)
	}
	h.latest.sub = subscriptionOfG()
	sent.then(nil, model.Errorf(model.AlreadyExists, "the subscription exists"))
	resultOf[*call.ShareBinding](h)
}

func TestBindAdoptsASharedSubscription(t *testing.T) {
	h := newHost(t)
	h.latest.sub = subscriptionOfG()
	h.latest.sub.Settings.ShareGroup = ""
	bindOrders(h, true)
	h.forgetGroup()
	h.latest.sub = subscriptionOfG()
	if update := respond[*call.UpdateSubscription](h, &call.Done{}, nil); update.Settings.ShareGroup != "g" {
		t.Errorf("got %+v", update)
	}
	resultOf[*call.ShareBinding](h)
}

func TestBindRefusesAConsumerGroup(t *testing.T) {
	h := newHost(t)
	bindOrders(h, true)
	respond[*call.GetGroup](h, descriptionOfType(call.GroupConsumer), nil)
	h.wantError(&model.Error{Code: model.FailedPrecondition, Reason: call.ReasonInconsistentProtocol})
}

func TestBindChecksTheFreshCatalogBeforeItChangesAnything(t *testing.T) {
	denied := model.Errorf(model.PermissionDenied, "denied")
	ordered := subscriptionOfG()
	ordered.Settings.Mode = model.ModeOrdered
	ofDeletedTopic := subscriptionOfG()
	ofDeletedTopic.Topic = 9
	for name, tc := range map[string]struct {
		change func(h *fakeHost)
		want   model.Code
	}{
		"permission":        {func(h *fakeHost) { h.permissionErr = denied }, model.PermissionDenied},
		"ordered mode":      {func(h *fakeHost) { h.latest.sub = ordered }, model.FailedPrecondition},
		"earlier topic":     {func(h *fakeHost) { h.latest.sub = ofDeletedTopic }, model.FailedPrecondition},
		"dead-letter topic": {func(h *fakeHost) { h.latest.share.DeadLetterTopic = "missing" }, model.FailedPrecondition},
		"deleted topic":     {func(h *fakeHost) { h.latest.orders = &model.Topic{Name: "other"} }, model.NotFound},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t)
			tc.change(h)
			bindOrders(h, true)
			h.forgetGroup()
			if h.err == nil || h.err.Code != tc.want || len(h.sent) > 0 {
				t.Errorf("got the error %v and %d calls, want %v", h.err, len(h.sent), tc.want)
			}
		})
	}
}

func TestAFailureAfterTheChangeAsksForARetry(t *testing.T) {
	t.Run("the refresh fails", func(t *testing.T) {
		h := newHost(t)
		bindOrders(h, true)
		h.forgetGroup()
		h.refreshErr = errNoLeader
		respond[call.Request](h, &call.Done{}, nil)
		h.wantError(errUnknownOutcome)
	})
	t.Run("the subscription is deleted again", func(t *testing.T) {
		h := newHost(t)
		bindOrders(h, true)
		h.forgetGroup()
		respond[call.Request](h, &call.Done{}, nil)
		h.wantError(&model.Error{Code: model.Unavailable, Reason: call.ReasonGroupChanged})
	})
}
