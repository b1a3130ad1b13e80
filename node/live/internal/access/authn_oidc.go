package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	maxOIDCTokenBytes = 16 << 10
	maxVerified       = 10_000
	// maxVerifiedGroupBytes bounds the groups of all verified tokens.
	maxVerifiedGroupBytes = 16 << 20
)

// oidcConfig holds the OIDC settings of live.AuthConfig, which describes them.
type oidcConfig struct {
	Issuer, Audience, Claim        string
	CAFile, JWKSURL, JWKSTokenFile string
	TrustEmail                     bool
	GroupsClaim, GroupsSeparator   string
}

func (c oidcConfig) validate() error {
	switch {
	case c.Issuer == "" || c.JWKSURL == "" && !secureURL(c.Issuer):
		return errors.New("the OIDC issuer must be an https URL, or an http URL on loopback")
	case c.Audience == "":
		return errors.New("OIDC needs an audience; otherwise tokens for other applications would be accepted")
	case c.JWKSURL != "" && !secureURL(c.JWKSURL):
		return errors.New("--oidc-jwks-url must be an https URL, or an http URL on loopback")
	case c.JWKSTokenFile != "" && c.JWKSURL == "":
		return errors.New("--oidc-jwks-token-file needs --oidc-jwks-url, the only URL that gets the token")
	case c.TrustEmail && c.Claim != "email":
		return errors.New("--oidc-trust-email needs --oidc-claim email")
	case c.GroupsSeparator != "" && c.GroupsClaim == "":
		return errors.New("--oidc-groups-separator needs --oidc-groups-claim")
	}
	_, _, err := (&issuer{oidcConfig: c}).newClient()
	return err
}

// OIDC verifies the JWTs of one issuer. It contacts the issuer on first use, so a node can start
// during an outage of the issuer. It is safe for concurrent use.
type OIDC struct {
	cfg  oidcConfig
	keys *keyCache

	mu          sync.Mutex
	knownTokens map[auth.Hash]knownToken // saves a signature check per request
	groupBytes  int                      // of the tokens added since knownTokens was empty
}

type knownToken struct {
	caller auth.Caller
	until  time.Time // when the keys that verified it expire
}

// newOIDC returns a verifier that takes the principal from a claim, by default "sub".
func newOIDC(cfg oidcConfig, log *slog.Logger) (*OIDC, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	cfg.Claim = cmp.Or(cfg.Claim, "sub")
	return &OIDC{cfg: cfg, keys: newKeyCache(cfg, log), knownTokens: map[auth.Hash]knownToken{}}, nil
}

// fetchFailures returns the number of failed attempts to get the issuer's keys.
func (o *OIDC) fetchFailures() uint64 { return o.keys.failures.Load() }

// checkFetching reports whether the last attempt to get the issuer's keys has failed. It repeats an old attempt in the
// background, because otherwise only a token would, and the failure could be reported for ever.
func (o *OIDC) checkFetching() (failing bool) {
	set := o.keys.current.Load()
	if set.failed && time.Now().After(set.expires) {
		o.keys.refresh()
	}
	return set.failed
}

// Verify returns the caller that a token identifies. The result may come from a cache, so the
// caller of Verify must check Expires.
func (o *OIDC) Verify(ctx context.Context, token string, hash auth.Hash) (auth.Caller, *model.Error) {
	if len(token) > maxOIDCTokenBytes {
		return auth.Caller{}, model.Errorf(model.Unauthenticated, "the OIDC token has %d bytes, and at most %d are "+
			"allowed; have the issuer send fewer groups or claims", len(token), maxOIDCTokenBytes)
	}
	o.mu.Lock()
	known := o.knownTokens[hash]
	o.mu.Unlock()
	if time.Now().Before(known.until) {
		return known.caller, nil
	}
	check := &signatureCheck{cache: o.keys}
	// callerOf checks the audience.
	config := &oidc.Config{SkipClientIDCheck: true, SupportedSigningAlgs: algorithms[string]()}
	parsed, err := oidc.NewVerifier(o.cfg.Issuer, check, config).Verify(ctx, token)
	if err != nil {
		return auth.Caller{}, o.refusal(token, check, err)
	}
	caller, err := o.callerOf(parsed, check.tokenType)
	if err != nil {
		return caller, model.Errorf(model.Unauthenticated, "%v", err)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.knownTokens) >= maxVerified || o.groupBytes >= maxVerifiedGroupBytes {
		clear(o.knownTokens)
		o.groupBytes = 0
	}
	o.groupBytes += len(caller.Groups)
	o.knownTokens[hash] = knownToken{caller, check.signer.expires}
	return caller, nil
}

// refusal replaces the library's error, which quotes parts of the token.
func (o *OIDC) refusal(token string, check *signatureCheck, err error) *model.Error {
	switch _, expired := errors.AsType[*oidc.TokenExpiredError](err); {
	case check.unavailable:
		return &model.Error{Code: model.Unavailable, RetryAfter: time.Second,
			Message: "this node cannot get the keys of the OIDC issuer; its log has the cause"}
	case check.signer == nil:
		return model.Errorf(model.Unauthenticated, "%v", cmp.Or(check.failure, parseFailure(token)))
	case expired:
		return model.Errorf(model.Unauthenticated, "the token has expired")
	}
	return model.Errorf(model.Unauthenticated, "the OIDC token needs the issuer %q, a start time in the past "+
		"and well-formed standard claims", o.cfg.Issuer)
}

func (o *OIDC) callerOf(token *oidc.IDToken, tokenType string) (auth.Caller, error) {
	var claims map[string]any
	_ = token.Claims(&claims) // a missing claim is reported below
	if reportsEvent(tokenType, claims) {
		return auth.Caller{}, errors.New("the OIDC token reports a logout or another event; send an ID or access token")
	}
	if !slices.Contains(audienceOf(token, claims), o.cfg.Audience) {
		return auth.Caller{}, fmt.Errorf("the OIDC token needs the audience %q", o.cfg.Audience)
	}
	name, _ := claims[o.cfg.Claim].(string)
	if auth.ValidatePrincipal(auth.OIDCPrefix+name) != nil {
		return auth.Caller{}, fmt.Errorf("the OIDC token has no usable %q claim", o.cfg.Claim)
	}
	if o.cfg.Claim == "email" {
		if err := o.checkEmail(claims); err != nil {
			return auth.Caller{}, err
		}
	}
	groups, omitted, err := o.cfg.groupsOf(claims)
	if err != nil {
		return auth.Caller{}, err
	}
	expires := token.Expiry.Sub(time.Unix(0, 0)) // saturates, unlike UnixNano
	return auth.Caller{Principal: auth.OIDCPrefix + name, Expires: model.Wall(expires),
		Groups: groups, GroupsOmitted: omitted}, nil
}

// reportsEvent recognizes back-channel logout tokens and other security event tokens (RFC 8417). They have the
// issuer, audience and subject of a login, but prove none. Their typ header is optional.
func reportsEvent(tokenType string, claims map[string]any) bool {
	tokenType = strings.TrimPrefix(strings.ToLower(tokenType), "application/")
	_, hasEvents := claims["events"].(map[string]any)
	return hasEvents || tokenType == "logout+jwt" || tokenType == "secevent+jwt"
}

// audienceOf also reads the access tokens of Amazon Cognito. They have no aud, and their client_id is the
// audience of the same login's ID token.
func audienceOf(token *oidc.IDToken, claims map[string]any) []string {
	client, hasClient := claims["client_id"].(string)
	if len(token.Audience) == 0 && hasClient && claims["token_use"] == "access" {
		return []string{client}
	}
	return token.Audience
}

// checkEmail also reads Microsoft Entra's claim for a verified domain, and booleans that are sent as strings.
func (o *OIDC) checkEmail(claims map[string]any) error {
	for _, name := range []string{"email_verified", "xms_edov"} {
		switch claims[name] {
		case true, "true":
			return nil
		case nil:
		default:
			return errors.New("the OIDC token's email address is not verified")
		}
	}
	if !o.cfg.TrustEmail {
		return errors.New("the OIDC token does not say that its email address is verified; see --oidc-trust-email")
	}
	return nil
}
