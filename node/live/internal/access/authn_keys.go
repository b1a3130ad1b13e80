package access

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"
)

const (
	// keyLifetime bounds how long a key is accepted after a reachable issuer has withdrawn it.
	keyLifetime   = 5 * time.Minute
	fetchInterval = 250 * time.Millisecond
	fetchTimeout  = 3 * time.Second
)

// The reasons why no key verifies a token. Clients see them, so they quote nothing from it.
var (
	errMalformed  = errors.New("the OIDC token is not a signed JWT, or its header is invalid")
	errAlgorithm  = errors.New("the OIDC token is not signed with RSA, ECDSA or EdDSA")
	errUnknownKey = errors.New("the OIDC token's key is not among the issuer's keys, or has an unsupported form")
	errSignature  = errors.New("the OIDC token has an invalid signature")
)

// algorithms returns the asymmetric signature algorithms.
func algorithms[T ~string]() []T {
	return []T{"RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA"}
}

// keySet is the state after an attempt to fetch the keys. It is immutable.
type keySet struct {
	keys    []jose.JSONWebKey // of the last successful attempt
	failed  bool
	expires time.Time
}

func (s *keySet) verify(token *jose.JSONWebSignature) ([]byte, error) {
	id := token.Signatures[0].Header.KeyID
	failure := errUnknownKey
	for i := range s.keys {
		if key := &s.keys[i]; id == "" || key.KeyID == id {
			if payload, err := token.Verify(key); err == nil {
				return payload, nil
			}
			failure = errSignature
		}
	}
	return nil, failure
}

// keyCache holds an issuer's last valid keys. It is safe for concurrent use.
type keyCache struct {
	issuer   issuer
	log      *slog.Logger
	interval time.Duration // between attempts, which any client can cause with a bad token
	current  atomic.Pointer[keySet]
	failures atomic.Uint64

	mu       sync.Mutex
	fetching chan struct{} // closed when the running attempt ends; nil if there is none
	fetched  time.Time     // used only by the running attempt
}

func newKeyCache(cfg oidcConfig, log *slog.Logger) *keyCache {
	c := &keyCache{issuer: issuer{oidcConfig: cfg}, log: log.With("issuer", cfg.Issuer), interval: fetchInterval}
	c.current.Store(new(keySet))
	return c
}

// signatureCheck verifies one token for go-oidc, and records the outcome, which that library turns into text.
type signatureCheck struct {
	cache       *keyCache
	signer      *keySet // that verified the token
	tokenType   string  // the typ header
	unavailable bool    // the token's key may be one that this node could not get
	failure     error   // why the keys did not verify it; nil if the token could not be parsed
}

// VerifySignature implements oidc.KeySet.
func (c *signatureCheck) VerifySignature(ctx context.Context, text string) ([]byte, error) {
	token, err := jose.ParseSignedCompact(text, algorithms[jose.SignatureAlgorithm]())
	if err != nil {
		return nil, err
	}
	c.tokenType, _ = token.Signatures[0].Header.ExtraHeaders[jose.HeaderType].(string)
	if set := c.cache.current.Load(); time.Now().Before(set.expires) {
		if payload, err := set.verify(token); err == nil {
			c.signer = set
			return payload, nil
		}
	}
	select {
	case <-c.cache.refresh():
	case <-ctx.Done():
		c.unavailable = true
		return nil, ctx.Err()
	}
	set := c.cache.current.Load()
	payload, err := set.verify(token)
	c.failure = err
	if c.unavailable = err != nil && set.failed; err == nil {
		c.signer = set
	}
	return payload, err
}

// parseFailure explains a token that was refused before any key was tried.
func parseFailure(token string) error {
	_, err := jose.ParseSignedCompact(token, algorithms[jose.SignatureAlgorithm]())
	if _, isAlgorithm := errors.AsType[*jose.ErrUnexpectedSignatureAlgorithm](err); isAlgorithm {
		return errAlgorithm
	}
	return errMalformed
}

// refresh starts an attempt unless one is running, and returns a channel that is closed at its end.
func (c *keyCache) refresh() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.fetching == nil {
		c.fetching = make(chan struct{})
		go func() {
			c.fetch()
			c.mu.Lock()
			defer c.mu.Unlock()
			close(c.fetching)
			c.fetching = nil
		}()
	}
	return c.fetching
}

func (c *keyCache) fetch() {
	time.Sleep(c.interval - time.Since(c.fetched))
	ctx, cancel := context.WithTimeout(context.Background(), fetchTimeout)
	defer cancel()
	keys, err := c.issuer.fetchKeys(ctx)
	previous := c.current.Load()
	switch {
	case err != nil && !previous.failed:
		c.log.Warn("cannot get the keys of the OIDC issuer; the last valid keys stay in use",
			"keys", len(previous.keys), "error", err)
	case err == nil && len(keys) == 0 && (len(previous.keys) > 0 || previous.failed || c.fetched.IsZero()):
		c.log.Warn("the OIDC issuer has no usable signing key, so its tokens are refused")
	case err == nil && previous.failed:
		c.log.Info("the keys of the OIDC issuer are available again")
	}
	if c.fetched = time.Now(); err != nil {
		keys = previous.keys
		c.failures.Add(1)
	}
	c.current.Store(&keySet{keys: keys, failed: err != nil, expires: c.fetched.Add(keyLifetime)})
}
