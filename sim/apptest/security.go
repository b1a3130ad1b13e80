package apptest

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/net/tlsnet"
	"github.com/tapedeck/tapedeck/node/live"
)

const (
	adminToken          = "apptest-admin-token-for-virtual-clusters"
	certificateLifetime = 365 * 24 * time.Hour
)

// security holds the credentials of a cluster. Its fields are zero if Options do not ask for them.
type security struct {
	authority *tlsnet.Authority
	roots     *x509.CertPool
	auth      *live.AuthConfig
}

func (c *Cluster) createCredentials() {
	if !c.options.TLS && !c.options.Auth {
		return
	}
	s, dir := &c.security, c.t.TempDir()
	var err error
	s.authority, err = tlsnet.OpenAuthority(dir)
	c.require(err)
	bundle, err := os.ReadFile(tlsnet.ClientFiles(dir, "").CA)
	c.require(err)
	s.roots = x509.NewCertPool()
	s.roots.AppendCertsFromPEM(bundle)
	if c.options.Auth {
		s.auth = &live.AuthConfig{AdminTokenFile: filepath.Join(dir, "admin-token")}
		c.require(os.WriteFile(s.auth.AdminTokenFile, []byte(adminToken), 0o600))
	}
}

func (c *Cluster) require(err error) {
	if err != nil {
		c.t.Fatalf("cannot create the cluster's credentials: %v", err)
	}
}

// nodeTLS issues a node's certificate. It returns nil for a cluster without TLS.
func (c *Cluster) nodeTLS(name string) *tlsnet.Config {
	if c.security.authority == nil {
		return nil
	}
	files, err := c.security.authority.IssueNode(model.NodeID(name), []string{name}, certificateLifetime)
	c.require(err)
	return &tlsnet.Config{Files: files}
}

func (s security) configure(cfg *client.Config) {
	if s.roots != nil {
		cfg.TLS = &tls.Config{RootCAs: s.roots}
	}
	if s.auth != nil {
		cfg.Token = adminToken
	}
}
