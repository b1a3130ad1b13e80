package kafkaapi_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

func wantPart(t *testing.T, got any, part string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(got), part) {
		t.Errorf("%q is missing from: %v", part, got)
	}
}

func TestARefusedShareConsumerCreatesNothingAndShowsOnEveryNode(t *testing.T) {
	c := start(t, 3)
	must(c.native.CreateTopic(t.Context(), &tapedeckv1.CreateTopicRequest{Name: "other"}))
	must(c.native.CreateSubscription(t.Context(), &tapedeckv1.CreateSubscriptionRequest{Topic: "t", Name: "g"}))
	eventually(t, "the member is refused", func() bool {
		resp := call[*kmsg.ShareGroupHeartbeatResponse](c.conn, kafkatest.ShareJoin("g", "a", "other", "t"))
		return kafka.Code(resp.ErrorCode) == kafka.InvalidRequest
	})
	equal(t, "the subscriptions", len(must(c.native.ListSubscriptions(t.Context(), ""))), 1)
	equal(t, "the groups", len(must(c.native.ListGroups(t.Context(), &tapedeckv1.ListGroupsRequest{})).GetGroups()), 0)

	for _, address := range c.Addresses() {
		native := must(client.New(client.Config{Addresses: []string{address}}))
		t.Cleanup(native.Close)
		var s *tapedeckv1.GetSubscriptionResponse
		eventually(t, "the subscription has the refusal", func() bool {
			s = must(native.GetSubscription(t.Context(), shareRef))
			return len(s.GetRefusals()) == 1
		})
		equal(t, "the node", s.GetRefusals()[0].GetNode(), "n1")
		equal(t, "the cause", s.GetDiagnosis().GetCause(), tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_REFUSED)
		wantPart(t, s.GetDiagnosis().GetSummary(), "subscription t/g is ordered")
		_, err := native.GetGroup(t.Context(), "g")
		wantPart(t, err, "subscription t/g is ordered")
	}

	// The refusal does not concern the subscription that replaces the ordered one.
	if err := c.native.DeleteSubscription(t.Context(), "t/g"); err != nil {
		t.Fatal(err)
	}
	must(c.native.CreateSubscription(t.Context(),
		&tapedeckv1.CreateSubscriptionRequest{Topic: "t", Name: "g", Mode: tapedeckv1.Mode_MODE_SHARED}))
	equal(t, "the refusals of a new subscription", len(c.shareSubscription().GetRefusals()), 0)
}

func TestAGroupShowsWhyItsConsumersAreRefused(t *testing.T) {
	c := start(t, 1)
	join := kafkatest.Join("g")
	join.SessionTimeoutMillis = 1
	equal(t, "the code", kafka.Code(call[*kmsg.JoinGroupResponse](c.conn, join).ErrorCode), kafka.InvalidSessionTimeout)
	_, err := c.native.GetGroup(t.Context(), "g")
	wantPart(t, err, "session_timeout must be from")

	c.produce(kafkatest.Produce("t", 0, kafkatest.Plain("a")), 0, 0)
	offsets := &tapedeckv1.SetGroupOffsetsRequest{Group: "g", Topic: "t", Offsets: []*tapedeckv1.SeekOffset{{}}}
	if err := c.native.SetGroupOffsets(t.Context(), offsets); err != nil {
		t.Fatal(err)
	}
	call[*kmsg.ConsumerGroupHeartbeatResponse](c.conn, &kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: "g",
		MemberID: "m", RebalanceTimeoutMillis: 1000, SubscribedTopicNames: []string{"t"}, ServerAssignor: new("x"),
		Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}})
	call[*kmsg.ShareGroupHeartbeatResponse](c.conn, kafkatest.ShareJoin("g", "a", "t"))
	g := must(c.native.GetGroup(t.Context(), "g"))
	equal(t, "the refusals", len(g.GetRefusals()), 3)
	wantPart(t, g.GetRefusals()[1].GetReason(), "assignor must be")
	wantPart(t, g.GetGroup().GetDiagnosis().GetSummary(), "is a consumer group, not a share group")
	wantPart(t, g.GetGroup().GetDiagnosis().GetAdvice(), "Remove the cause")
	equal(t, "the subscriptions", len(must(c.native.ListSubscriptions(t.Context(), ""))), 0)

	_, err = c.native.CreateSubscription(t.Context(), &tapedeckv1.CreateSubscriptionRequest{Topic: "t", Name: "s",
		Mode: tapedeckv1.Mode_MODE_SHARED, DeclaredShareGroup: "g"})
	wantPart(t, err, "is a consumer group, not a share group")
}

func TestAShareGroupReadsItsDeclaredSubscription(t *testing.T) {
	c := start(t, 1)
	c.produce(kafkatest.Produce("t", 0, kafkatest.Plain("old")), 0, 0)
	must(c.native.CreateSubscription(t.Context(), &tapedeckv1.CreateSubscriptionRequest{Topic: "t", Name: "billing",
		Mode: tapedeckv1.Mode_MODE_SHARED, DeclaredShareGroup: "g"}))
	if err := c.native.DeleteGroup(t.Context(), "g"); err != nil {
		t.Fatal(err)
	}
	a := c.shareMember("a", 0)
	equal(t, "the backlog", a.acquire(longWait), "old#1")
	equal(t, "an accept", a.acknowledge(0, accept), 0)
	equal(t, "the subscriptions", len(must(c.native.ListSubscriptions(t.Context(), ""))), 1)

	refused := call[*kmsg.ShareGroupHeartbeatResponse](c.conn, kafkatest.ShareJoin("billing", "a", "t"))
	wantPart(t, text(refused.ErrorMessage), "t/billing is declared as another share group's")
}
