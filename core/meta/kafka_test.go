package meta

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestALongRetentionNeedsVersion2(t *testing.T) {
	m := New(firstFounding(3))
	create := &call.CreateTopic{Name: "t", Settings: model.TopicSettings{RetentionTime: 31 * day}}
	applyAll(t, m, model.FailedPrecondition, create)
	applyAll(t, m, model.OK, &call.SetClusterVersion{Version: compat.V2}, create)
}

// Earlier releases refuse these names in Apply, so accepting them sooner would make replicas diverge.
func TestKafkaTopicNamesNeedVersion3(t *testing.T) {
	deadLetters := model.SubscriptionSettings{MaxAttempts: 1, DeadLetterTopic: "Orders"}
	for _, req := range []call.Request{
		&call.CreateTopic{Name: "Orders"},
		&call.WithOptions{Request: &call.CreateTopic{Name: "Orders"}},
		&call.CreateSubscription{Topic: "t", Name: "s", Settings: deadLetters},
		&call.UpdateSubscription{Subscription: "t/s", Settings: deadLetters},
		&call.ChangePolicy{Change: auth.Change{Op: auth.GrantPermission,
			Rule: auth.Rule{Principal: "p", Permission: auth.Consume, Resource: "Orders/s*"}}},
	} {
		if _, err := (&state{clusterVersion: compat.V2}).apply(req); err == nil || err.Code != model.FailedPrecondition {
			t.Errorf("%T: got %v", req, err)
		}
	}
}
