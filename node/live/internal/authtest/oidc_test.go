package authtest

import (
	"encoding/base64"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect/v2"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/node/live"
)

func TestOIDC(t *testing.T) {
	c := start(t, 1)
	whoAmI := func(token string) error { return errorOf(c.caller(0, token, "").call("WhoAmI", "{}")) }
	valid := c.issuer.sign(nil)
	c.issuer.down.Store(true)
	check(t, whoAmI(valid), connect.CodeUnavailable)
	c.issuer.down.Store(false)
	eventually(t, "the node has discovered the issuer", func() bool { return whoAmI(valid) == nil })

	for name, token := range map[string]string{
		"other audience": c.issuer.sign(claims{"aud": "other"}),
		"other issuer":   c.issuer.sign(claims{"iss": c.issuer.URL + "/other"}),
		"no expiry":      c.issuer.sign(claims{"exp": 0}),
		"not yet valid":  c.issuer.sign(claims{"nbf": time.Now().Add(time.Hour).Unix()}),
		"no subject":     c.issuer.sign(claims{"sub": ""}),
		"other key":      newIssuer(t).sign(claims{"iss": c.issuer.URL}),
		"unsigned": base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`)) +
			"." + strings.Split(valid, ".")[1] + ".",
	} {
		if err := whoAmI(token); codeOf(err) != connect.CodeUnauthenticated {
			t.Errorf("%s: %v", name, err)
		}
	}

	c.issuer.rotate()
	check(t, whoAmI(c.issuer.sign(nil)), success)
	c.issuer.down.Store(true)
	check(t, whoAmI(c.issuer.sign(claims{"sub": "during an outage"})), success)
}

func TestOIDCEmailAndExpiry(t *testing.T) {
	c := start(t, 1, func(cfg *live.Config) { cfg.Auth.OIDCClaim = "email" })
	c.grant("oidc:ann@example.com", "consume t")
	ann := claims{"email": "ann@example.com"}
	c.caller(0, c.issuer.sign(ann), "").expect(t, connect.CodeUnauthenticated, "WhoAmI", "{}")
	ann["email_verified"] = true
	c.caller(0, c.issuer.sign(ann), "").expect(t, success, "Fetch", `{"topic":"t"}`)
	ann["exp"] = time.Now().Unix() + 2
	c.caller(0, c.issuer.sign(ann), "").expect(t, connect.CodeUnauthenticated, "Fetch", `{"topic":"t","wait":"50s"}`)
}

func TestARefusedJWTNamesTheCause(t *testing.T) {
	c := start(t, 1, func(cfg *live.Config) { cfg.Auth.OIDCIssuer, cfg.Auth.OIDCAudience = "", "" })
	_, err := c.client(client.Config{Token: c.issuer.sign(nil)}).WhoAmI(t.Context())
	if err == nil || !strings.Contains(err.Error(), "--oidc-issuer") {
		t.Errorf("a node without OIDC: %v", err)
	}
	_, err = client.New(client.Config{Addresses: c.Addresses(), Token: strings.Repeat("x", 40<<10)})
	if err == nil || !strings.Contains(err.Error(), "16 KiB") {
		t.Errorf("a token above the limit on headers: %v", err)
	}
}
