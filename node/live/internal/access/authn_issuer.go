package access

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/go-jose/go-jose/v4"
)

const (
	maxDocumentBytes = 1 << 20
	maxRedirects     = 5
)

var errInsecureURL = errors.New("the issuer refers to a URL without https")

func secureURL(text string) bool {
	u, err := url.Parse(text)
	if err != nil {
		return false
	}
	loopback := u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback()
	return u.Host != "" && u.User == nil && (u.Scheme == "https" || u.Scheme == "http" && loopback)
}

// withoutQuery returns a URL for the log. Its query may hold an API key or a signature.
func withoutQuery(address string) string {
	address, _, _ = strings.Cut(address, "?")
	return address
}

// issuer downloads an issuer's keys. It is not safe for concurrent use.
type issuer struct {
	oidcConfig
	discovered string // the URL of the key set
}

// fetchKeys repeats the discovery after a failure, because the key set may have moved.
func (i *issuer) fetchKeys(ctx context.Context) (keys []jose.JSONWebKey, err error) {
	if i.JWKSURL != "" {
		return i.getKeys(ctx, i.JWKSURL)
	}
	if i.discovered != "" {
		if keys, err = i.getKeys(ctx, i.discovered); err == nil {
			return keys, nil
		}
	}
	var found struct {
		Issuer  string `json:"issuer"`
		JWKSURL string `json:"jwks_uri"`
	}
	switch failure := i.get(ctx, strings.TrimSuffix(i.Issuer, "/")+"/.well-known/openid-configuration", &found); {
	case err != nil && (failure != nil || found.JWKSURL == i.discovered):
		return nil, err
	case failure != nil:
		return nil, failure
	case found.Issuer != i.Issuer:
		return nil, fmt.Errorf("discovery names the issuer %.200q; --oidc-issuer must match it exactly", found.Issuer)
	}
	i.discovered = found.JWKSURL
	return i.getKeys(ctx, i.discovered)
}

// getKeys skips the keys that cannot verify a signature here, as RFC 7517, section 5 recommends.
func (i *issuer) getKeys(ctx context.Context, address string) (keys []jose.JSONWebKey, err error) {
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := i.get(ctx, address, &set); err != nil {
		return nil, err
	}
	if set.Keys == nil {
		return nil, fmt.Errorf("get %.200q: the response is not a key set", withoutQuery(address))
	}
	for _, text := range set.Keys {
		var key jose.JSONWebKey
		if key.UnmarshalJSON(withoutCertificates(text)) == nil && key.IsPublic() && key.Use != "enc" {
			keys = append(keys, key)
		}
	}
	return keys, nil
}

// withoutCertificates removes the optional certificates from a key. Nodes do not use them, and Go cannot parse all that
// issuers send, such as those with a negative serial number.
func withoutCertificates(key json.RawMessage) json.RawMessage {
	var members map[string]json.RawMessage
	if json.Unmarshal(key, &members) != nil {
		return key
	}
	for _, name := range []string{"x5c", "x5t", "x5t#S256", "x5u"} {
		delete(members, name)
	}
	key, _ = json.Marshal(members) // they were just parsed
	return key
}

// get decodes a JSON document.
func (i *issuer) get(ctx context.Context, address string, document any) error {
	if !secureURL(address) {
		return errInsecureURL
	}
	client, header, err := i.newClient()
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, http.NoBody)
	if err != nil {
		return err
	}
	req.Header = header
	res, err := client.Do(req)
	if err != nil {
		if failure, ok := errors.AsType[*url.Error](err); ok {
			failure.URL = withoutQuery(failure.URL)
		}
		return err
	}
	defer func() { _ = res.Body.Close() }()
	if res.StatusCode != http.StatusOK {
		return fmt.Errorf("get %.200q: HTTP status %d", withoutQuery(address), res.StatusCode)
	}
	if err := json.NewDecoder(io.LimitReader(res.Body, maxDocumentBytes)).Decode(document); err != nil {
		return fmt.Errorf("get %.200q: the response is not the expected JSON: %w", withoutQuery(address), err)
	}
	return nil
}

// newClient reads the files for each request, because Kubernetes replaces them while a pod runs.
func (i *issuer) newClient() (*http.Client, http.Header, error) {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	if i.CAFile != "" {
		text, err := readFile(i.CAFile, maxDocumentBytes)
		if err != nil {
			return nil, nil, fmt.Errorf("--oidc-ca: %w", err)
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
		if !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(text) {
			return nil, nil, fmt.Errorf("--oidc-ca: %s contains no certificate in PEM format", i.CAFile)
		}
	}
	header := http.Header{}
	if i.JWKSTokenFile != "" {
		text, err := readFile(i.JWKSTokenFile, maxFileBytes)
		if err != nil {
			return nil, nil, fmt.Errorf("--oidc-jwks-token-file: %w", err)
		}
		header.Set("Authorization", "Bearer "+strings.TrimSpace(string(text)))
	}
	return &http.Client{Transport: transport, CheckRedirect: checkRedirect}, header, nil
}

func checkRedirect(req *http.Request, via []*http.Request) error {
	if !secureURL(req.URL.String()) {
		return errInsecureURL
	}
	if len(via) > maxRedirects {
		return http.ErrUseLastResponse
	}
	if req.URL.Host != via[0].URL.Host { // net/http would keep it for subdomains and other ports
		req.Header.Del("Authorization")
	}
	return nil
}
