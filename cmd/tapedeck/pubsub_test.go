package main

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live"
	"github.com/tapedeck/tapedeck/node/livetest"
)

func TestPubsubRequestsNameTheMissingFlag(t *testing.T) {
	t.Parallel()
	cluster := livetest.StartWith(t, 1, livetest.Options{Configure: func(cfg *live.Config) {
		cfg.Adapter = new(pubsubFlags).adapter()
	}})
	for _, path := range []string{"/v1/projects/shop/topics/orders:publish", "/google.pubsub.v1.Publisher/Publish"} {
		resp, err := http.Post("http://"+cluster.Addresses()[0]+path, "application/json", strings.NewReader("{}"))
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if err != nil || resp.StatusCode != http.StatusNotImplemented || !strings.Contains(string(body), "--pubsub") {
			t.Errorf("%s: got %d %.100s, %v; want 501 with --pubsub", path, resp.StatusCode, body, err)
		}
	}
}

func TestPubsubNamesGetAHint(t *testing.T) {
	_, _, subscription := model.SplitRef("subscription", "projects/shop/subscriptions/billing")
	for err, want := range map[*model.Error]bool{
		subscription: true,
		model.ValidateName("topic", "projects/shop/topics/orders"): true,
		model.ValidateName("topic", "orders/billing"):              false,
	} {
		if hint := flagHint(err.Message); strings.Contains(hint, "native name") != want {
			t.Errorf("%v: got the hint %q", err, hint)
		}
	}
}
