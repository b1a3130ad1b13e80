package authtest

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect/v2"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/node/live"
)

func TestPushRunsAsItsPrincipalAndHidesCredentials(t *testing.T) {
	const secret, hidden = "whsec_hiddenhiddenhiddenhiddenhiddenAA", "hidden"
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		w.Header().Set("Retry-After", "1")
		http.Error(w, r.RequestURI, http.StatusServiceUnavailable)
	}))
	t.Cleanup(server.Close)
	var log logBuffer
	c := start(t, 3, func(cfg *live.Config) {
		cfg.Log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		if cfg.Push.Allow = []string{"loopback"}; cfg.ID == "n3" {
			cfg.Push.Allow = []string{"127.0.0.1"}
		}
	})
	ctx := t.Context()
	owner := c.client(client.Config{Token: c.token("ann", "manage t/hook")})
	create := &tapedeckv1.CreateSubscriptionRequest{Topic: "t", Name: "hook", Mode: tapedeckv1.Mode_MODE_SHARED,
		Push: &tapedeckv1.PushConfig{SigningSecret: new(secret),
			Url: new(strings.Replace(server.URL, "//", "//hidden:hidden@", 1) + "/hidden?token=hidden")}}
	check(t, errorOf(owner.CreateSubscription(ctx, create)), connect.CodePermissionDenied)
	c.grant("ann", "consume t/hook")
	must(owner.CreateSubscription(ctx, create))
	must(must(c.admin.NewProducer(ctx, "t")).Publish(ctx, &client.Message{Payload: []byte("x")}))

	get := &tapedeckv1.GetSubscriptionRequest{Subscription: "t/hook"}
	for _, address := range c.Addresses() {
		reader := c.client(client.Config{Token: monitorToken, Addresses: []string{address}})
		eventually(t, "every node reports the pause and the different allowlist", func() bool {
			s := must(reader.GetSubscription(ctx, get))
			if text := fmt.Sprint(s, must(reader.ListSubscriptions(ctx, "t"))); strings.Contains(text, hidden) {
				t.Fatalf("a monitor sees credentials: %s", text)
			}
			status := s.GetPushStatus()
			return status.GetState() == tapedeckv1.PushState_PUSH_STATE_PAUSED && requests.Load() > 0 &&
				status.GetLastError() == "HTTP 503 Service Unavailable" &&
				strings.Contains(fmt.Sprint(status.GetWarnings()), "differs")
		})
	}
	if p := must(owner.GetSubscription(ctx, get)).GetPush(); p.GetUrl() != create.GetPush().GetUrl() ||
		p.GetPrincipal() != "ann" || !p.GetSigned() {
		t.Errorf("the owner sees %v", p)
	}

	check(t, c.admin.RevokePermission(ctx, rule("ann", "consume t/hook")), success)
	eventually(t, "the revocation blocks delivery", func() bool {
		return strings.Contains(must(owner.GetSubscription(ctx, get)).GetPushStatus().GetReason(), "lacks the consume")
	})
	update := &tapedeckv1.UpdateSubscriptionRequest{Subscription: "t/hook", Filter: new("true")}
	check(t, errorOf(owner.UpdateSubscription(ctx, update)), connect.CodePermissionDenied)
	update.Filter, update.Push = nil, &tapedeckv1.PushConfig{Url: new("")}
	must(owner.UpdateSubscription(ctx, update))
	if s := must(owner.GetSubscription(ctx, get)); s.GetPush() != nil || s.GetPushStatus() != nil {
		t.Errorf("after the removal: %v", s)
	}
	if text := log.String(); strings.Contains(text, hidden) || !strings.Contains(text, "Push.URL="+server.URL) {
		t.Errorf("the log has credentials, or lacks the endpoint's origin:\n%s", text)
	}
}
