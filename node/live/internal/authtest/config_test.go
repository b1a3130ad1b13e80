package authtest

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect/v2"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/node/live"
	"github.com/tapedeck/tapedeck/node/livetest"
)

func TestUnsafeConfigurationsAreRefused(t *testing.T) {
	for want, adjust := range map[string]func(*live.Config){
		"TLS between the nodes": func(c *live.Config) { c.TLS = nil },
		"allow-plaintext":       func(c *live.Config) { c.TLS.AllowPlaintext = true },
		"needs an admin token":  func(c *live.Config) { c.Auth.AdminTokenFile = "" },
		"cannot be combined":    func(c *live.Config) { c.DisableAuth = true },
		"contains no token":     func(c *live.Config) { c.Auth.AdminTokenFile = tempFile(t, "\n# "+adminToken) },
		"at least 32":           func(c *live.Config) { c.Auth.MonitorTokenFile = tempFile(t, "hunter2") },
		"not a regular file":    func(c *live.Config) { c.Auth.AdminTokenFile = t.TempDir() },
		"needs an audience":     func(c *live.Config) { c.Auth.OIDCIssuer = "http://127.0.0.1" },
		"--oidc-ca":             withOIDC(live.AuthConfig{OIDCCAFile: tempFile(t, "text")}),
		"--oidc-jwks-url must":  withOIDC(live.AuthConfig{OIDCJWKSURL: "ftp://127.0.0.1"}),
		"needs --oidc-jwks-url": withOIDC(live.AuthConfig{OIDCJWKSTokenFile: tempFile(t, adminToken)}),
		"needs --oidc-claim":    withOIDC(live.AuthConfig{OIDCTrustEmail: true}),
		"must be an https URL":  func(c *live.Config) { c.Auth.OIDCAudience = "tapedeck" },
	} {
		_, err := livetest.NewWith(t.TempDir(), 3, livetest.Options{TLS: true, Configure: func(c *live.Config) {
			c.Auth = &live.AuthConfig{AdminTokenFile: tempFile(t, adminToken)}
			adjust(c)
		}})
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestSingleNodeWithoutTLSClosesPeerRoutes(t *testing.T) {
	t.Parallel()
	c := livetest.StartWith(t, 1, livetest.Options{Configure: func(c *live.Config) {
		c.Auth = &live.AuthConfig{AdminTokenFile: tempFile(t, adminToken)}
	}})
	for name, allowed := range routeRules {
		if verb, path, _ := strings.Cut(name, " "); allowed == nodesOnly {
			req := must(http.NewRequest(verb, "http://"+c.Addresses()[0]+path, nil))
			req.Header.Set("Authorization", "Bearer "+adminToken)
			res, err := http.DefaultClient.Do(req)
			if err != nil || res.Body.Close() != nil || res.StatusCode != http.StatusForbidden {
				t.Errorf("%s: %v, %v", name, res, err)
			}
		}
	}
}

func TestProducerSurvivesEnablingAuthentication(t *testing.T) {
	enabled := false
	c := start(t, 1, func(cfg *live.Config) {
		if !enabled {
			cfg.Auth = nil
		}
	})
	cl := c.client(client.Config{Token: c.token("app", "publish t")})
	producer := must(cl.NewProducer(t.Context(), "t"))
	for offset, on := range []bool{false, true} {
		enabled = on
		check(t, c.Restart("n1"), success)
		eventually(t, "the open node warns", func() bool { return strings.Contains(c.log.String(), "allows every request") })
		result := must(producer.Publish(t.Context(), &client.Message{}))
		if me := must(cl.WhoAmI(t.Context())); me.GetAuthenticationEnabled() != on || result.Offset != uint64(offset) {
			t.Errorf("authentication %t: %v, offset %d", on, me, result.Offset)
		}
	}
	check(t, errorOf(cl.DeleteTopic(t.Context(), &tapedeckv1.DeleteTopicRequest{Topic: "t"})), denied)
	check(t, producer.Close(t.Context()), success)
}

func TestClientKeepsTokenOffPlaintext(t *testing.T) {
	t.Parallel()
	const remote = "node.invalid:7070"
	c := livetest.StartWith(t, 1, livetest.Options{Configure: func(c *live.Config) { c.Advertise = remote }})
	var leaked atomic.Bool
	other := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		leaked.CompareAndSwap(false, r.Header.Get("Authorization") != "")
	}))
	defer other.Close()
	cfg := client.Config{Addresses: []string{remote}, Token: adminToken,
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, strings.Replace(address, remote, other.Listener.Addr().String(), 1))
		}}
	check(t, errorOf(client.New(cfg)), connect.CodeInvalidArgument)

	cfg.Addresses = c.Addresses() // the client learns the remote address from the node
	for _, cfg.AllowPlaintextToken = range []bool{false, true} {
		cl := must(client.New(cfg))
		must(cl.CreateTopic(t.Context(), &tapedeckv1.CreateTopicRequest{Name: "t", Replicas: 1}))
		producer := must(cl.NewProducer(t.Context(), "t"))
		must(producer.Publish(t.Context(), &client.Message{}))
		check(t, producer.Close(t.Context()), success)
		if cl.Close(); leaked.Load() != cfg.AllowPlaintextToken {
			t.Errorf("AllowPlaintextToken is %t, but token sent is %t", cfg.AllowPlaintextToken, leaked.Load())
		}
	}
}

func TestDebugLogOmitsMisplacedToken(t *testing.T) {
	var log logBuffer
	c := start(t, 1, func(cfg *live.Config) {
		cfg.Log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	})
	token := c.token("app")
	check(t, c.admin.SetQuota(t.Context(), &tapedeckv1.Quota{Principal: token}), connect.CodeInvalidArgument)
	if text := log.String(); strings.Contains(text, token) || !strings.Contains(text, "call failed") {
		t.Error(text)
	}
}

func withOIDC(a live.AuthConfig) func(*live.Config) {
	return func(c *live.Config) {
		a.AdminTokenFile, a.OIDCIssuer, a.OIDCAudience = c.Auth.AdminTokenFile, "http://127.0.0.1", "tapedeck"
		c.Auth = &a
	}
}
