package harness

import (
	"context"
	"crypto/rand"
	"errors"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/api/tapedeck/v1/tapedeckv1connect"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/net/tlsnet"
)

const certificateLifetime = 30 * 24 * time.Hour

// SecurityLevel is how far a node has moved from plaintext.
type SecurityLevel int

const (
	FullySecured SecurityLevel = iota // TLS, tokens and permissions
	OptionalTLS
	Plaintext
)

// Security holds the certificates and tokens of a cluster. Nil means that security is off.
type Security struct {
	Dir        string
	authority  *tlsnet.Authority
	dial       tlsnet.DialFunc
	adminToken string
	// loadToken is for publishing and consuming. Unlike the admin token, it is subject to permissions.
	loadToken atomic.Pointer[string]

	NodeLevel        SecurityLevel // for nodes that start from now on
	PlaintextClients atomic.Bool
}

// secure turns on security for a cluster that has not started yet.
func (c *Cluster) secure() (err error) {
	s := &Security{Dir: filepath.Join(c.Dir, "certs"), adminToken: rand.Text() + rand.Text()}
	s.loadToken.Store(&s.adminToken)
	if s.authority, err = tlsnet.OpenAuthority(s.Dir); err != nil {
		return err
	}
	tcp := &net.Dialer{Timeout: 2 * time.Second}
	if s.dial, err = tlsnet.DialClient(tcp.DialContext, nil, tlsnet.Files{CA: s.CAFile()}); err != nil {
		return err
	}
	c.Security = s
	return os.WriteFile(s.tokenFile(), []byte(s.adminToken), 0o600)
}

func (s *Security) AdminToken() string { return s.adminToken }
func (s *Security) CAFile() string     { return filepath.Join(s.Dir, "ca.crt") }
func (s *Security) tokenFile() string  { return filepath.Join(s.Dir, "admin.token") }
func (s *Security) ForClients() bool   { return s != nil && !s.PlaintextClients.Load() }

// serveFlags issues a certificate for a node that is about to start, and returns the node's flags.
func (s *Security) serveFlags(id string) ([]string, error) {
	if s == nil || s.NodeLevel == Plaintext {
		return nil, nil
	}
	f, err := s.authority.IssueNode(model.NodeID(id), nil, certificateLifetime)
	flags := []string{"--tls-ca", f.CA, "--tls-cert", f.Cert, "--tls-key", f.Key}
	if s.NodeLevel == OptionalTLS {
		return append(flags, "--tls-allow-plaintext"), err
	}
	return append(flags, "--admin-token-file", s.tokenFile()), err
}

func (s *Security) cliFlags() []string {
	if !s.ForClients() {
		return nil
	}
	return []string{"--tls-ca", s.CAFile(), "--token-file", s.tokenFile()}
}

// asAdmin adds TLS and the admin token to a client's configuration.
func (s *Security) asAdmin(cfg client.Config) client.Config {
	if s.ForClients() {
		cfg.TLSFiles.CA, cfg.Token = s.CAFile(), s.adminToken
	}
	return cfg
}

// LoadConfig configures a client that has the load's token.
func (s *Security) LoadConfig(addresses ...string) client.Config {
	cfg := client.Config{Addresses: addresses}
	if s.ForClients() {
		cfg.TLSFiles.CA = s.CAFile()
		cfg.TokenSource = func(context.Context) (string, error) { return *s.loadToken.Load(), nil }
	}
	return cfg
}

// AuthorizeLoad creates the load's token and permissions, and checks that the nodes demand a token.
func (c *Cluster) AuthorizeLoad(ctx context.Context) error {
	s := c.Security
	if s == nil || s.NodeLevel != FullySecured {
		return nil
	}
	admin := c.CLI()
	token, err := admin.Run(ctx, "token create load --timeout 1m", "")
	if err == nil {
		err = admin.RunAll(ctx, "acl grant load publish,consume,manage *", "acl grant load monitor")
	}
	if err != nil {
		return err
	}
	s.loadToken.Store(new(strings.TrimSpace(token)))
	anonymous, err := client.New(client.Config{Addresses: c.Addresses(), TLSFiles: client.TLSFiles{CA: s.CAFile()}})
	if err != nil {
		return err
	}
	defer anonymous.Close()
	if _, err := anonymous.CreateTopic(ctx, &tapedeckv1.CreateTopicRequest{Name: "anonymous"}); err == nil {
		return errors.New("a client without a token created a topic")
	}
	return nil
}

// Transport adds TLS and a token to requests for http URLs, so that running clients can switch.
func (s *Security) Transport(t *http.Transport) http.RoundTripper {
	if s == nil {
		return t
	}
	t.DialTLSContext = s.dial
	return securedTransport{Transport: t, security: s}
}

// Dial opens a TLS connection to a node.
func (s *Security) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	return s.dial(ctx, network, address)
}

type securedTransport struct {
	*http.Transport
	security *Security
}

// RoundTrip implements http.RoundTripper.
func (t securedTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if t.security.ForClients() {
		token := t.security.adminToken
		if strings.Contains(req.URL.Path, tapedeckv1connect.PubSubServiceName) {
			token = *t.security.loadToken.Load()
		}
		req = req.Clone(req.Context())
		req.URL.Scheme = "https"
		req.Header.Set("Authorization", "Bearer "+token)
	}
	return t.Transport.RoundTrip(req)
}
