package access

import (
	"crypto/ed25519"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/model"
)

const accepted = model.Code(0)

type claims map[string]any

// fixture is an issuer and its verifier.
type fixture struct {
	*httptest.Server
	t        *testing.T
	key      ed25519.PrivateKey
	jwk      string
	keysPath atomic.Value // string
	keys     atomic.Value // string; empty during an outage
	oidc     *OIDC
	log      strings.Builder
}

func newFixture(t *testing.T, cfg oidcConfig) *fixture {
	public, key, _ := ed25519.GenerateKey(rand.Reader)
	f := &fixture{t: t, key: key,
		jwk: fmt.Sprintf(`{"kty":"OKP","crv":"Ed25519","kid":"k","x":%q}`, base64.RawURLEncoding.EncodeToString(public))}
	f.keysPath.Store("/keys")
	f.publish(f.jwk)
	f.Server = httptest.NewServer(f)
	t.Cleanup(f.Close)
	cfg.Issuer = f.URL
	f.configure(cfg)
	return f
}

func (f *fixture) configure(cfg oidcConfig) {
	var err error
	cfg.Audience = "tapedeck"
	if f.oidc, err = newOIDC(cfg, slog.New(slog.NewTextHandler(&f.log, nil))); err != nil {
		f.t.Fatal(err)
	}
	f.oidc.keys.interval = 0
}

// age moves past the lifetime of the keys.
func (f *fixture) age() {
	set := f.oidc.keys.current.Load()
	set.expires = set.expires.Add(-keyLifetime)
	for hash, known := range f.oidc.knownTokens {
		f.oidc.knownTokens[hash] = knownToken{known.caller, known.until.Add(-keyLifetime)}
	}
}

func (f *fixture) publish(keys ...string) { f.keys.Store(`{"keys":[` + strings.Join(keys, ",") + `]}`) }

func (f *fixture) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch keys, _ := f.keys.Load().(string); {
	case keys == "":
		w.WriteHeader(http.StatusServiceUnavailable)
	case r.URL.Path == "/.well-known/openid-configuration":
		_, _ = fmt.Fprintf(w, `{"issuer":%q,"jwks_uri":"%s%s","id_token_signing_alg_values_supported":["EdDSA"]}`,
			f.URL, f.URL, f.keysPath.Load())
	case r.URL.Path == f.keysPath.Load():
		_, _ = io.WriteString(w, keys)
	default:
		http.NotFound(w, r)
	}
}

func (f *fixture) sign(overrides claims) string {
	all := claims{"iss": f.URL, "aud": "tapedeck", "sub": "ann", "email": "ann@example.com", "exp": int64(1) << 32}
	maps.Copy(all, overrides)
	maps.DeleteFunc(all, func(_ string, value any) bool { return value == nil })
	text, _ := json.Marshal(all)
	return oidctest.SignIDToken(f.key, "k", oidc.EdDSA, string(text))
}

func (f *fixture) verify(token string) (auth.Caller, *model.Error) {
	return f.oidc.Verify(f.t.Context(), token, auth.HashOf(token))
}

func (f *fixture) expect(want model.Code, overrides claims) {
	f.t.Helper()
	_, err := f.verify(f.sign(overrides))
	if err == nil && want != accepted || err != nil && err.Code != want {
		f.t.Errorf("%v: got %v, want code %d", overrides, err, want)
	}
}

func (f *fixture) expectLog(text string) {
	f.t.Helper()
	if !strings.Contains(f.log.String(), text) {
		f.t.Errorf("the log lacks %q: %s", text, &f.log)
	}
}

func TestKeysSurviveAnOutage(t *testing.T) {
	for _, response := range []string{"<html>Back soon</html>", `{"error":"maintenance"}`, `{"keys":[{"kty"`, "null", ""} {
		f := newFixture(t, oidcConfig{})
		f.expect(accepted, nil)
		f.keys.Store(response)
		f.age()
		f.expect(accepted, nil)
		f.expectLog("level=WARN")
		f.expect(model.Unauthenticated, claims{"aud": "other"})
		f.publish(f.jwk)
		f.expect(model.Unauthenticated, claims{"aud": "other"})
		f.age()
		f.expect(accepted, nil)
		f.expectLog("again")
	}
}

func TestAnUnknownKeyDuringAnOutageIsRetryable(t *testing.T) {
	f := newFixture(t, oidcConfig{})
	f.expect(accepted, nil)
	_, f.key, _ = ed25519.GenerateKey(rand.Reader)
	f.keys.Store("<html>Back soon</html>")
	f.expect(model.Unavailable, nil)
	f.publish(f.jwk)
	f.expect(model.Unauthenticated, nil)
}

func TestAnOutageIsReportedUntilItEndsWithoutFurtherTokens(t *testing.T) {
	f := newFixture(t, oidcConfig{})
	f.keys.Store("")
	f.expect(model.Unavailable, nil)
	f.publish(f.jwk)
	f.age()
	if !f.oidc.checkFetching() {
		t.Error("the failure is not reported")
	}
	f.oidc.keys.mu.Lock()
	attempt := f.oidc.keys.fetching
	f.oidc.keys.mu.Unlock()
	if attempt != nil {
		<-attempt
	}
	if f.oidc.checkFetching() {
		t.Error("the failure is still reported")
	}
}

func TestWithdrawnKeysExpire(t *testing.T) {
	f := newFixture(t, oidcConfig{})
	f.expect(accepted, nil)
	f.publish()
	f.age()
	f.expect(model.Unauthenticated, nil)
}

func TestUnusableKeysAreSkipped(t *testing.T) {
	for _, other := range []string{`{"kty":"OKP","crv":"Ed448","x":"AA"}`, `{"kty":"RSA","alg":"RS256"}`, `7`} {
		f := newFixture(t, oidcConfig{})
		f.publish(other, f.jwk)
		f.expect(accepted, nil)
	}
}

func TestTheKeySetMoves(t *testing.T) {
	f := newFixture(t, oidcConfig{})
	f.expect(accepted, nil)
	f.keysPath.Store("/v2/keys")
	f.publish()
	f.age()
	f.expect(model.Unauthenticated, nil)
}

func TestEmailVerification(t *testing.T) {
	strict := newFixture(t, oidcConfig{Claim: "email"})
	trusting := newFixture(t, oidcConfig{Claim: "email", TrustEmail: true})
	strict.expect(model.Unauthenticated, nil)
	trusting.expect(accepted, nil)
	for _, f := range []*fixture{strict, trusting} {
		for _, name := range []string{"email_verified", "xms_edov"} {
			f.expect(accepted, claims{name: true})
			f.expect(accepted, claims{name: "true"})
			f.expect(model.Unauthenticated, claims{name: false})
			f.expect(model.Unauthenticated, claims{name: "false"})
		}
		f.expect(model.Unauthenticated, claims{"email_verified": false, "xms_edov": true})
	}
}

func writeFile(t *testing.T, path, text string) string {
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// The API server has a private CA, another address than the issuer's name, and requires a token that rotates.
func TestKubernetes(t *testing.T) {
	f, dir := newFixture(t, oidcConfig{}), t.TempDir()
	api := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer current" {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		f.ServeHTTP(w, r)
	}))
	api.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	api.StartTLS()
	defer api.Close()
	cfg := oidcConfig{Issuer: "kubernetes/serviceaccount", JWKSURL: api.URL + "/keys",
		JWKSTokenFile: writeFile(t, filepath.Join(dir, "token"), "current\n")}
	pod := claims{"iss": cfg.Issuer}
	f.configure(cfg)
	f.expect(model.Unavailable, pod)
	f.expectLog("unknown authority")

	cfg.CAFile = writeFile(t, filepath.Join(dir, "ca"),
		string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: api.Certificate().Raw})))
	writeFile(t, cfg.JWKSTokenFile, "expired")
	f.configure(cfg)
	f.expect(model.Unavailable, pod)
	f.expectLog("403")
	writeFile(t, cfg.JWKSTokenFile, "current\n")
	f.expect(accepted, pod)
	f.expect(model.Unauthenticated, nil)
}

func TestTheTokenDoesNotFollowARedirect(t *testing.T) {
	f := newFixture(t, oidcConfig{})
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") == "" {
			f.ServeHTTP(w, r)
		}
	}))
	defer other.Close()
	first := httptest.NewServer(http.RedirectHandler(other.URL+"/keys", http.StatusFound))
	defer first.Close()
	f.configure(oidcConfig{Issuer: f.URL, JWKSURL: first.URL,
		JWKSTokenFile: writeFile(t, filepath.Join(t.TempDir(), "token"), "secret")})
	f.expect(accepted, nil)
}

func TestDiscoveryMustNameTheIssuer(t *testing.T) {
	f := newFixture(t, oidcConfig{})
	f.configure(oidcConfig{Issuer: f.URL + "/"})
	f.expect(model.Unavailable, claims{"iss": f.URL + "/"})
	f.expectLog("must match it exactly")
}

func TestTheLogOmitsTheQueryOfAKeySetURL(t *testing.T) {
	for _, response := range []string{"<html>", "{}", "", "no connection"} {
		f := newFixture(t, oidcConfig{})
		f.configure(oidcConfig{Issuer: f.URL, JWKSURL: f.URL + "/keys?signature=hunter2"})
		if f.keys.Store(response); response == "no connection" {
			f.Close()
		}
		f.expect(model.Unavailable, nil)
		f.expectLog(f.URL + "/keys")
		if strings.Contains(f.log.String(), "hunter2") {
			t.Errorf("%q: %s", response, &f.log)
		}
	}
}
