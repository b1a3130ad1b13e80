package authtest

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect/v2"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
	"github.com/tapedeck/tapedeck/node/live"
)

func withGroups(cfg *live.Config) { cfg.Auth.OIDCGroupsClaim = "groups" }

func TestRulesForGroups(t *testing.T) {
	c := startKafka(t, withGroups)
	c.grant("oidc-group:Team A", "consume t")
	c.grant("oidc-group:other", "admin")
	member := c.issuer.sign(claims{"groups": []string{"Team A", "staff"}})
	c.caller(0, member, "").expect(t, success, "Fetch", `{"topic":"t"}`)
	me := must(c.client(client.Config{Token: member}).WhoAmI(t.Context()))
	if !slices.Equal(me.GetGroups(), []string{"oidc-group:Team A", "oidc-group:staff"}) || me.GetAdmin() ||
		len(me.GetRules()) != 1 || me.GetRules()[0].GetPrincipal() != "oidc-group:Team A" {
		t.Errorf("a member is %v", me)
	}

	// A Kafka connection has the groups of its latest login.
	conn := c.login(c.caller(0, member, ""))
	expectKafka(t, conn, kafkatest.Fetch("t", 0), kafka.None)
	must(conn.Login("OAUTHBEARER", c.issuer.sign(nil)))
	expectKafka(t, conn, kafkatest.Fetch("t", 0), kafka.TopicAuthorizationFailed)

	overflow := c.issuer.sign(claims{"_claim_names": claims{"groups": "src1"},
		"_claim_sources": claims{"src1": claims{"endpoint": "https://graph.invalid"}}})
	_, err := c.caller(0, overflow, "").call("Fetch", `{"topic":"t"}`)
	check(t, err, connect.CodePermissionDenied)
	me = must(c.client(client.Config{Token: overflow}).WhoAmI(t.Context()))
	if !me.GetGroupsOmitted() || !strings.Contains(err.Error(), "the issuer omits") {
		t.Errorf("with too many groups, the caller is %v and gets %v", me, err)
	}

	_, err = c.caller(0, c.issuer.sign(claims{"groups": "Team A,staff"}), "").call("Fetch", `{"topic":"t"}`)
	if err == nil || !strings.Contains(err.Error(), "--oidc-groups-separator") {
		t.Errorf("with groups in one string, the caller gets %v", err)
	}
	for _, pattern := range []string{"oidc-group:*", "oidc-group:team-*", "oidc:*@example.com", "cert:*"} {
		check(t, c.admin.GrantPermission(t.Context(), rule(pattern, "consume t")), connect.CodeInvalidArgument)
	}
	check(t, c.admin.SetQuota(t.Context(), &tapedeckv1.Quota{Principal: "oidc:*"}), connect.CodeInvalidArgument)
	c.grant("cert:*.example.com", "consume t")

	// A waiting read ends with its token, or with the group's rule.
	const wait = `{"topic":"t","wait":"50s"}`
	expiring := c.issuer.sign(claims{"groups": "Team A", "exp": time.Now().Unix() + 2})
	c.caller(0, expiring, "").expect(t, connect.CodeUnauthenticated, "Fetch", wait)
	ended := make(chan error)
	go func() { ended <- errorOf(c.caller(0, member, "").call("Fetch", wait)) }()
	check(t, c.admin.RevokePermission(t.Context(), rule("oidc-group:Team A", "consume t")), success)
	check(t, <-ended, connect.CodePermissionDenied)
}

func TestPushRunsAsTheGroupThatAllowedIt(t *testing.T) {
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { requests.Add(1) }))
	t.Cleanup(server.Close)
	c := start(t, 1, withGroups, func(cfg *live.Config) { cfg.Push.Allow = []string{"loopback"} })
	ctx := t.Context()
	c.grant("oidc-group:team", "manage t", "consume t")
	c.grant("oidc:ann", "consume t/own")
	ann := c.client(client.Config{Token: c.issuer.sign(claims{"groups": "team"})})
	get := func(name string) *tapedeckv1.GetSubscriptionResponse {
		return must(c.admin.GetSubscription(ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: "t/" + name}))
	}
	for name, want := range map[string]string{"own": "oidc:ann", "shared": "oidc-group:team"} {
		must(ann.CreateSubscription(ctx, &tapedeckv1.CreateSubscriptionRequest{Topic: "t", Name: name,
			Mode: tapedeckv1.Mode_MODE_SHARED, Push: &tapedeckv1.PushConfig{Url: &server.URL}}))
		if got := get(name).GetPush().GetPrincipal(); got != want {
			t.Errorf("%s runs as %q, want %q", name, got, want)
		}
	}
	must(must(c.admin.NewProducer(ctx, "t")).Publish(ctx, &client.Message{Payload: []byte("x")}))
	eventually(t, "both subscriptions post", func() bool { return requests.Load() >= 2 })

	// The manual sends an operator to the audit log for the author, and lets it end the push.
	record := c.audited(func() {
		must(ann.UpdateSubscription(ctx, &tapedeckv1.UpdateSubscriptionRequest{Subscription: "t/shared",
			Push: &tapedeckv1.PushConfig{Url: new(server.URL + "/other")}}))
	})
	for _, want := range []string{"principal=oidc:ann", "Subscription=t/shared", "Push.URL=" + server.URL} {
		if !strings.Contains(record, want) {
			t.Errorf("the audit log lacks %s: %s", want, record)
		}
	}
	left := c.client(client.Config{Token: c.issuer.sign(nil)})
	check(t, errorOf(left.UpdateSubscription(ctx, &tapedeckv1.UpdateSubscriptionRequest{Subscription: "t/shared",
		Push: &tapedeckv1.PushConfig{Url: &server.URL}})), connect.CodePermissionDenied)

	check(t, c.admin.RevokePermission(ctx, rule("oidc-group:team", "consume t")), success)
	eventually(t, "the revocation blocks delivery", func() bool {
		return strings.Contains(get("shared").GetPushStatus().GetReason(), "lacks the consume")
	})
}
