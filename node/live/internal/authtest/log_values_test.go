package authtest

import (
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/node/live"
)

func TestDebugLogOmitsTheValuesOfRequests(t *testing.T) {
	var log logBuffer
	c := start(t, 1, func(cfg *live.Config) {
		cfg.Log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	})
	const procedure = "/tapedeck.v1.AdminService/CreateSubscription"
	for _, value := range []string{"https://user:hunter2@example.test/", "whsec_hunter2", "hunter2"} {
		body := fmt.Sprintf(`{"topic":"t","name":"s","push":%q}`, value)
		_, text, _ := c.caller(0, adminToken, "").request(http.MethodPost, procedure, body)
		if !strings.Contains(text, value) {
			t.Errorf("the caller does not learn the wrong value: %s", text)
		}
	}
	// The audit log names the resource of a denial.
	denied := c.caller(0, c.token("denied"), "")
	for _, name := range []string{"https://user:hunter2@example.test/", "whsec_hunter2"} {
		_, _, _ = denied.request(http.MethodPost, "/tapedeck.v1.PubSubService/Fetch", fmt.Sprintf(`{"topic":%q}`, name))
	}
	if text := log.String(); strings.Contains(text, "hunter2") || !strings.Contains(text, "call failed") {
		t.Error(text)
	}
}
