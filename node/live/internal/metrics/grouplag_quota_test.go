package metrics_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live"
)

const limit = tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_LIMIT

// limitedClient may consume one byte a second.
func (r *rig) limitedClient() *client.Client {
	ctx := r.t.Context()
	rule := &tapedeckv1.Rule{Principal: "alice", Permission: tapedeckv1.Permission_PERMISSION_CONSUME, Resource: "t"}
	must(0, r.client.GrantPermission(ctx, rule))
	must(0, r.client.SetQuota(ctx, &tapedeckv1.Quota{Principal: "alice", ConsumeBytesPerSecond: 1}))
	return r.connect(must(r.client.CreateToken(ctx, &tapedeckv1.CreateTokenRequest{Principal: "alice"})).GetSecret())
}

func TestAQuotaExplainsABacklog(t *testing.T) {
	tokens := filepath.Join(t.TempDir(), "tokens")
	must(0, os.WriteFile(tokens, []byte(adminToken), 0o600))
	adminRequest := make(chan context.Context, 1)
	configure := func(cfg *live.Config) {
		cfg.Auth = &live.AuthConfig{AdminTokenFile: tokens}
		cfg.InterceptContext = func(ctx context.Context, c call.Client, handle func() (call.ClientResult, *model.Error),
		) (call.ClientResult, *model.Error) {
			if _, isAdmin := c.(*call.CreateSubscriptionCall); isAdmin {
				adminRequest <- context.WithoutCancel(ctx)
			}
			return handle()
		}
	}
	withConfig(t, configure, func(r *rig) {
		must(r.client.CreateSubscription(r.t.Context(), &tapedeckv1.CreateSubscriptionRequest{Topic: "t", Name: "s"}))
		admin := <-adminRequest
		r.caller = func() context.Context { return admin }
		r.call(&call.Publish{Topic: "t", Messages: []batch.Message{{Payload: make([]byte, 1000)}}})
		r.host = "127.0.0.1"
		r.join()
		r.run(2*time.Minute, 10, 2)
		r.expect(tooSlow, true, "too slow")

		alice := r.limitedClient()
		ctx, cancel := context.WithTimeout(r.t.Context(), 3*time.Second)
		defer cancel()
		must(alice.Fetch(ctx, client.FetchRequest{Topic: "t"}))
		if _, err := alice.Fetch(ctx, client.FetchRequest{Topic: "t"}); err == nil {
			r.t.Fatal("the quota has no effect")
		}
		r.expect(limit, true, "The consume quota of principal alice")

		r.call(&call.Pull{Subscription: "t/s", Member: "worker", MaxMessages: 1})
		ctx, cancel = context.WithTimeout(r.t.Context(), 3*time.Second)
		defer cancel()
		subscriber := must(alice.Subscribe(ctx, "t/s"))
		_ = subscriber.Run(ctx, func(context.Context, *client.Message) error { return nil }) // ctx ends it
		s := must(r.client.GetSubscription(r.t.Context(), &tapedeckv1.GetSubscriptionRequest{Subscription: "t/s"}))
		if !strings.Contains(s.GetDiagnosis().GetAdvice(), "quota set") || len(s.GetRefusals()) > 0 {
			r.t.Errorf("the diagnosis is %v, with the refusals %v", s.GetDiagnosis(), s.GetRefusals())
		}
	})
}
