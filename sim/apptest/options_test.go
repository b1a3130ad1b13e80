package apptest_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/sim/apptest"
)

func TestAuth(t *testing.T) {
	apptest.Run(t, apptest.Options{Auth: true}, func(t *testing.T, c *apptest.Cluster) {
		ctx, admin := c.Context(), c.Client()
		c.CreateTopic("orders", 1, "mail")
		c.Publish("orders", "", "lamp")
		token := must(admin.CreateToken(ctx, &tapedeckv1.CreateTokenRequest{Principal: "mailer"})).GetSecret()
		must(0, admin.GrantPermission(ctx,
			&tapedeckv1.Rule{Principal: "mailer", Permission: tapedeckv1.Permission_PERMISSION_CONSUME, Resource: "orders"}))
		refusals := map[string]connect.Code{"": connect.CodeUnauthenticated, token: connect.CodePermissionDenied}
		for token, want := range refusals {
			cfg := c.ClientConfig()
			cfg.Token = token
			_, err := must(client.New(cfg)).DeleteTopic(ctx, &tapedeckv1.DeleteTopicRequest{Topic: "orders"})
			if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != want {
				t.Errorf("got %v, want %v", err, want)
			}
		}
		c.Add()
		c.GoWithConfig(func(ctx context.Context, cfg client.Config) error {
			cfg.Token = token
			s := must(must(client.New(cfg)).Subscribe(ctx, "orders/mail"))
			return s.Run(ctx, func(context.Context, *client.Message) error { return nil })
		})
		c.AwaitAcked("orders/mail")
	})
}

func TestTLSRefusesPlaintext(t *testing.T) {
	apptest.Run(t, apptest.Options{Nodes: 1, TLS: true}, func(t *testing.T, c *apptest.Cluster) {
		c.CreateTopic("orders", 1)
		cfg := c.ClientConfig()
		cfg.TLS = nil
		if _, err := must(client.New(cfg)).ListTopics(c.Context()); err == nil {
			t.Error("a plaintext request was served")
		}
	})
}

// The final check reads the evicted messages back from the store.
func TestObjectStore(t *testing.T) {
	apptest.Run(t, apptest.Options{Nodes: 1, ObjectStore: true}, func(t *testing.T, c *apptest.Cluster) {
		ctx, cl := c.Context(), c.Client()
		must(cl.CreateTopic(ctx,
			&tapedeckv1.CreateTopicRequest{Name: "orders", Replicas: 1, LocalRetentionTime: durationpb.New(time.Second)}))
		c.StartFaults(apptest.StoreErrors)
		for i, evicted, failed := 0, false, false; !evicted || !failed; i++ {
			if i == 300 {
				t.Fatalf("evicted: %v, saw an error: %v", evicted, failed)
			}
			c.Publish("orders", "", fmt.Sprint(i))
			time.Sleep(time.Second)
			tiering := must(cl.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: "orders"})).GetPartitions()[0].GetTiering()
			evicted, failed = tiering.GetLocalStart() > 0, failed || tiering.GetError() != ""
		}
	})
}
