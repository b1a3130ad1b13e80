package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/net/tlsnet"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// AuthConfig has the fields of live.AuthConfig, which documents them.
type AuthConfig struct {
	AdminTokenFile, MonitorTokenFile           string
	OIDCIssuer, OIDCAudience, OIDCClaim        string
	MaxLag                                     time.Duration
	OIDCCAFile, OIDCJWKSURL, OIDCJWKSTokenFile string
	OIDCTrustEmail                             bool
	OIDCGroupsClaim, OIDCGroupsSeparator       string
}

const (
	defaultMaxLag = 30 * time.Second
	// TokenPrefix starts the secret of every token in the policy. It also helps secret scanners.
	TokenPrefix = "tdk_"
	// jwtPrefix is the start of a JSON object in base64.
	jwtPrefix = "eyJ"
)

// authenticator finds the caller of each request. The gateway decides what the caller may do.
type authenticator struct {
	maxLag time.Duration
	files  []*builtinTokens
	oidc   *OIDC // nil: not configured
	audit  *auditLog

	members auditMembers // used only on the event loop

	policy  atomic.Pointer[auth.Policy] // from the last sync
	pending atomic.Pointer[policySync]  // the sync that starts next
	syncNow chan struct{}
	synced  atomic.Pointer[time.Time] // when the last successful sync started
	watched sync.Map                  // from *session to the function that closes its connection

	refusals   *prometheus.CounterVec
	suppressed prometheus.Counter
}

// builtinTokens are the tokens of one file.
type builtinTokens struct {
	tokenFile
	permission auth.Permission
	failing    bool
}

// session is an authenticated HTTP request or upgraded connection.
type session struct {
	auth.Caller
	remote  string
	TokenID string         // also of a revoked token; empty for other secrets, which a hash could help to guess
	hash    auth.Hash      // of the bearer token, if any
	file    *builtinTokens // that holds the token, if any
}

// Remote returns the client's address.
func (s *session) Remote() string { return s.remote }

type sessionKey struct{}

// SessionOf returns nil for the node's own calls, and if authentication is off.
func SessionOf(ctx context.Context) *session {
	s, _ := ctx.Value(sessionKey{}).(*session)
	return s
}

// attach returns a context that carries the session, and whose requests are charged to its principal.
func (s *session) attach(ctx context.Context) context.Context {
	return engine.WithClient(context.WithValue(ctx, sessionKey{}, s), engine.Principal(s.Principal))
}

// WithKafkaNeeds returns the context for a Kafka request, whose calls can then use the ACLs for these operations.
func WithKafkaNeeds(ctx context.Context, needs auth.KafkaNeeds) context.Context {
	s := SessionOf(ctx)
	if s == nil || s.Kafka == needs {
		return ctx
	}
	narrowed := *s
	narrowed.Kafka = needs
	return context.WithValue(ctx, sessionKey{}, &narrowed)
}

// withdrawn reports whether the session's token was removed from its file.
func (s *session) withdrawn() bool { return s.file != nil && !s.file.Contains(s.hash) }

// Config is the part of a node's configuration that concerns access control.
type Config struct {
	ID          model.NodeID
	Auth        *AuthConfig // nil allows every request
	DisableAuth bool
	HasPeers    bool
	TLS         *tlsnet.Config
	FS          disk.FS
	Log         *slog.Logger
}

// Guard authenticates a node's requests and passes them to the shard as their callers.
type Guard struct {
	cfg    Config
	auth   *authenticator // nil: authentication is off
	marked bool           // the data directory requires authentication

	// OnPublishThrottle is told of each publish that a quota refuses. It must be set before the first request.
	OnPublishThrottle func(call.ClientInfo, *model.Error)

	// Set by Start:
	engine *engine.Engine
	log    *slog.Logger
}

// Load validates the configuration and reads the token files.
func Load(cfg Config) (*Guard, error) {
	g := &Guard{cfg: cfg}
	return g, g.load()
}

// Log returns the configured logger with a filter that removes tokens.
func (g *Guard) Log() *slog.Logger { return g.cfg.Log }

func (g *Guard) load() error {
	cfg := &g.cfg
	c := cfg.Auth
	switch {
	case c == nil:
		cfg.Log = slog.New(redactor{}.Handler(cfg.Log.Handler()))
		return nil
	case cfg.DisableAuth:
		return errors.New("--disable-auth cannot be combined with --admin-token-file or other authentication flags")
	case c.AdminTokenFile == "":
		return errors.New("authentication needs an admin token file (--admin-token-file)")
	case cfg.HasPeers && (cfg.TLS == nil || cfg.TLS.AllowPlaintext):
		return errors.New("authentication needs TLS between the nodes, or anyone could act as a node: " +
			"set --tls-cert, --tls-key and --tls-ca, without --tls-allow-plaintext")
	case c.MaxLag < 0 || c.MaxLag > 0 && c.MaxLag < time.Second:
		return errors.New("the maximum lag of permissions must be at least 1s")
	}
	a := &authenticator{maxLag: cmp.Or(c.MaxLag, defaultMaxLag), syncNow: make(chan struct{}, 1)}
	a.policy.Store(new(auth.Policy))
	a.pending.Store(newPolicySync())
	a.synced.Store(new(time.Now()))
	// Monitor comes first, so that a token in both files gets the lower permission.
	err := errors.Join(a.addFile(c.MonitorTokenFile, auth.Monitor), a.addFile(c.AdminTokenFile, auth.Admin))
	redactor := redactor{Secrets: a.secrets}
	cfg.Log = slog.New(redactor.Handler(cfg.Log.Handler()))
	log := cfg.Log.With("node", cfg.ID)
	oidc := oidcConfig{Issuer: c.OIDCIssuer, Audience: c.OIDCAudience, Claim: c.OIDCClaim, CAFile: c.OIDCCAFile,
		JWKSURL: c.OIDCJWKSURL, JWKSTokenFile: c.OIDCJWKSTokenFile, TrustEmail: c.OIDCTrustEmail,
		GroupsClaim: c.OIDCGroupsClaim, GroupsSeparator: c.OIDCGroupsSeparator}
	if err == nil && oidc != (oidcConfig{}) {
		a.oidc, err = newOIDC(oidc, log)
	}
	a.audit, g.auth = newAudit(log.Handler(), redactor), a
	return err
}

func (a *authenticator) secrets() (all []string) {
	for _, f := range a.files {
		all = append(all, f.Secrets()...)
	}
	return all
}

func (a *authenticator) addFile(path string, p auth.Permission) error {
	if path == "" {
		return nil
	}
	f := &builtinTokens{tokenFile: tokenFile{Path: path}, permission: p}
	if _, err := f.Load(); err != nil {
		return fmt.Errorf("%s token file: %w", p, err)
	}
	a.files = append(a.files, f)
	return nil
}

// authenticate reads only a request's headers. A token takes precedence over a certificate.
// It returns a session even with an error, for the audit log.
func (a *authenticator) authenticate(r *http.Request) (*session, *model.Error) {
	s := &session{remote: r.RemoteAddr}
	if header := r.Header.Values("Authorization"); len(header) > 0 {
		scheme, token, _ := strings.Cut(header[0], " ")
		if len(header) > 1 || !strings.EqualFold(scheme, "Bearer") {
			return s, model.Errorf(model.Unauthenticated, "send one header of the form Authorization: Bearer TOKEN")
		}
		return s, a.identify(r.Context(), s, new(strings.TrimSpace(token)))
	}
	return s, a.identify(r.Context(), s, nil)
}

// identify sets the session's caller from the token, or without one from the certificate of ctx's connection.
func (a *authenticator) identify(ctx context.Context, s *session, token *string) *model.Error {
	if token != nil {
		if err := a.resolveToken(ctx, s, *token); err != nil {
			return err
		}
		return a.policy.Load().Verify(s.Caller, WallNow())
	}
	switch id := tlsnet.IdentityOf(ctx); {
	case id.Node != "":
		s.Caller = auth.Caller{Principal: "node:" + string(id.Node), Builtin: auth.Monitor}
	case auth.ValidatePrincipal(auth.CertificatePrefix+id.Principal) == nil:
		s.Principal = auth.CertificatePrefix + id.Principal
	default:
		return model.Errorf(model.Unauthenticated, "this cluster requires a bearer token or a client certificate")
	}
	return nil
}

func (a *authenticator) resolveToken(ctx context.Context, s *session, token string) (err *model.Error) {
	s.hash = auth.HashOf(token)
	for _, f := range a.files {
		if f.Contains(s.hash) {
			s.Caller, s.file = auth.Caller{Principal: "file:" + f.permission.String(), Builtin: f.permission}, f
			return nil
		}
	}
	if a.oidc != nil && strings.Count(token, ".") == 2 {
		s.Caller, err = a.oidc.Verify(ctx, token, s.hash)
		return err
	}
	if strings.HasPrefix(token, jwtPrefix) {
		return a.refuseJWT()
	}
	if !strings.HasPrefix(token, TokenPrefix) {
		return auth.InvalidToken()
	}
	s.TokenID = s.hash.ID()
	var known bool
	if s.Caller, known = a.policy.Load().Lookup(s.hash); !known {
		if err := a.awaitSync(ctx); err != nil { // the token may be newer than this node's policy
			return err
		}
		s.Caller, known = a.policy.Load().Lookup(s.hash)
	}
	if !known {
		return auth.InvalidToken()
	}
	return nil
}

// refuseJWT explains a token that starts like a JWT, and that the OIDC verifier did not get.
func (a *authenticator) refuseJWT() *model.Error {
	if a.oidc == nil {
		return model.Errorf(model.Unauthenticated, "the token is a JWT, but this node has no --oidc-issuer")
	}
	return model.Errorf(model.Unauthenticated, "the OIDC token is incomplete or encrypted; it must be a signed JWT")
}

// WallNow returns the system time.
func WallNow() model.Wall { return model.Wall(time.Now().UnixNano()) }
