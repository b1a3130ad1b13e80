package authtest

import (
	"log/slog"
	"net/http"
	"strings"
	"syscall"
	"testing"

	"connectrpc.com/connect/v2"

	"github.com/tapedeck/tapedeck/node/live"
)

type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, syscall.ENOSPC }

func (c *cluster) wantMetric(name, value string) {
	c.t.Helper()
	_, text, err := c.caller(0, monitorToken, "").request(http.MethodGet, "/metrics", "")
	check(c.t, err, success)
	if line := name + `{node="n1"} ` + value + "\n"; !strings.Contains(text, line) {
		c.t.Errorf("the metrics lack %q", line)
	}
}

func TestLostAuditRecordsAreCounted(t *testing.T) {
	c := start(t, 1, func(cfg *live.Config) { cfg.Log = slog.New(slog.NewTextHandler(fullDisk{}, nil)) })
	c.wantMetric("tapedeck_audit_write_failures_total", "2") // the topic and the subscription
	c.grant("ann", "consume t")
	c.wantMetric("tapedeck_audit_write_failures_total", "3")
}

func TestIssuerFailuresAreCounted(t *testing.T) {
	c := start(t, 1)
	c.wantMetric("tapedeck_oidc_fetch_failures_total", "0")
	c.issuer.down.Store(true)
	check(t, errorOf(c.caller(0, c.issuer.sign(nil), "").call("WhoAmI", "{}")), connect.CodeUnavailable)
	c.wantMetric("tapedeck_oidc_fetch_failures_total", "1")
	c.wantMetric("tapedeck_audit_write_failures_total", "0")
}
