package pusher_test

import (
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/node/live"
	"github.com/tapedeck/tapedeck/node/livetest"
)

func TestALostPermissionIsDiagnosed(t *testing.T) {
	t.Parallel()
	ctx, token, file := t.Context(), strings.Repeat("a", 32), filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte(token), 0o600); err != nil {
		t.Fatal(err)
	}
	addresses := livetest.StartWith(t, 1, livetest.Options{Configure: func(cfg *live.Config) {
		cfg.Log, cfg.Auth = slog.New(slog.DiscardHandler), &live.AuthConfig{AdminTokenFile: file}
		cfg.Push.Allow = []string{"loopback"}
	}}).Addresses()
	connect := func(token string) *client.Client {
		cl := must(client.New(client.Config{Addresses: addresses, Token: token}))
		t.Cleanup(cl.Close)
		return cl
	}
	admin, rule := connect(token), &tapedeckv1.Rule{Principal: "p", Permission: tapedeckv1.Permission_PERMISSION_ADMIN}
	if err := admin.GrantPermission(ctx, rule); err != nil {
		t.Fatal(err)
	}
	owner := connect(must(admin.CreateToken(ctx, &tapedeckv1.CreateTokenRequest{Principal: "p"})).GetSecret())
	must(owner.CreateTopic(ctx, &tapedeckv1.CreateTopicRequest{Name: "t", Replicas: 1}))
	// The topic stays empty, so nothing is posted.
	must(owner.CreateSubscription(ctx, &tapedeckv1.CreateSubscriptionRequest{Topic: "t", Name: "s",
		Mode: tapedeckv1.Mode_MODE_SHARED, Push: &tapedeckv1.PushConfig{Url: new("http://127.0.0.1:1/")}}))
	if err := admin.RevokePermission(ctx, rule); err != nil {
		t.Fatal(err)
	}
	// A new setting restarts the worker, which could otherwise wait in a pull that it began before.
	must(admin.UpdateSubscription(ctx, &tapedeckv1.UpdateSubscriptionRequest{Subscription: "t/s",
		MaxInFlight: new(uint32(5))}))

	var s *tapedeckv1.GetSubscriptionResponse
	(&rig{t: t}).eventually("push is blocked", func() bool {
		s = must(admin.GetSubscription(ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: "t/s"}))
		return s.GetPushStatus().GetState() == tapedeckv1.PushState_PUSH_STATE_BLOCKED
	})
	if d := s.GetDiagnosis(); !d.GetAlarm() || !strings.Contains(d.GetSummary(), "lacks the consume permission") {
		t.Errorf("the diagnosis is %v", d)
	}
	req := must(http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addresses[0]+"/metrics", nil))
	req.Header.Set("Authorization", "Bearer "+token)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	const alarm = `tapedeck_subscription_alarm{cause="blocked",node="n1",subscription="t/s"} 1`
	if !strings.Contains(string(must(io.ReadAll(resp.Body))), alarm) {
		t.Errorf("the metrics lack %s", alarm)
	}
}
