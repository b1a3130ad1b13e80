package tlsnet

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tapedeck/tapedeck/core/expiry"
	"github.com/tapedeck/tapedeck/core/model"
)

// pollInterval is how often Watch reads the files. Polling also sees replaced symbolic links,
// which is how Kubernetes updates a Secret.
const pollInterval = 500 * time.Millisecond

// Config is a node's TLS configuration. It needs all three files.
type Config struct {
	Files
	// AllowPlaintext lets the node serve plaintext too, and use it with peers that have no TLS yet.
	// Anyone can then act as a peer, so it is only for moving a running cluster to TLS.
	AllowPlaintext bool
	// PublicCert and PublicKey optionally name a second certificate, from any authority. Clients that
	// dial one of its host names get it instead of the node certificate. Peers never do.
	PublicCert, PublicKey string
}

// Credentials are a node's certificate and CA bundle. Methods that say so accept a nil
// receiver, which stands for a node without TLS.
type Credentials struct {
	cfg     Config
	self    model.NodeID
	log     *slog.Logger
	current atomic.Pointer[nodeMaterial]

	reloadFailing     atomic.Bool
	handshakeFailures atomic.Uint64
	plaintextConns    atomic.Int64

	// Used by Watch only.
	lastRead                 nodeContents
	logged                   bool // the failure to load lastRead
	warnedAt, publicWarnedAt time.Time

	mu      sync.Mutex
	remotes map[*Conn]*remote

	expiring expiry.Recent[expiringCertificate] // guarded by mu
}

type nodeMaterial struct {
	material
	verified
	public material
}

// nodeContents are the texts of all files of a Config.
type nodeContents struct{ node, public contents }

func (c Config) readAll() (text nodeContents, err error) {
	if text.node, err = c.read(); err == nil {
		text.public, err = c.publicFiles().read()
	}
	return text, err
}

// remote is the certificate at the other end of an open connection.
type remote struct {
	verified
	chain []*x509.Certificate
	roots *x509.CertPool // that last verified it
}

// Load reads a node's files and checks that they form valid credentials of that node.
func Load(cfg Config, self model.NodeID, log *slog.Logger) (*Credentials, error) {
	if cfg.CA == "" || cfg.Cert == "" || cfg.Key == "" {
		return nil, errors.New("a node needs a certificate, a key and a CA bundle")
	}
	c := &Credentials{cfg: cfg, self: self, log: log, remotes: map[*Conn]*remote{}}
	text, err := cfg.readAll()
	if err == nil {
		err = c.install(text)
	}
	if err != nil {
		return nil, err
	}
	return c, nil
}

func (c *Credentials) install(text nodeContents) error {
	m, err := c.cfg.parse(text.node)
	if err != nil {
		return err
	}
	if err := checkNodeFields(m.chain[0], c.self); err != nil {
		return fmt.Errorf("%s: %w; issue a node certificate with tapedeck certs create or your own CA, "+
			"and pass a certificate that is only for clients as --tls-public-cert", c.cfg.Cert, err)
	}
	v, err := verifyNode(m.chain, m.roots, c.self)
	if err != nil {
		return fmt.Errorf("verify %s with %s: %w", c.cfg.Cert, c.cfg.CA, err)
	}
	public, err := c.cfg.parsePublic(text.public)
	if err != nil {
		return err
	}
	c.current.Store(&nodeMaterial{m, v, public})
	return nil
}

// AllowsPlaintext reports whether unencrypted requests may be served. It accepts a nil receiver.
func (c *Credentials) AllowsPlaintext() bool { return c == nil || c.cfg.AllowPlaintext }

// Stats describes Credentials for monitoring.
type Stats struct {
	// Expiry is the node certificate's, and CAExpiry is the earliest among its issuers.
	Expiry, CAExpiry time.Time
	// ReloadFailing means that the files are unusable, and their earlier contents are in use.
	ReloadFailing bool
	// HandshakeFailures and PlaintextConns count incoming connections, the latter only open ones.
	HandshakeFailures uint64
	PlaintextConns    int64
	// PublicExpiry is zero without a public certificate.
	PublicExpiry time.Time
}

// Stats returns the current values.
func (c *Credentials) Stats() Stats {
	m := c.current.Load()
	s := Stats{Expiry: m.expiry, CAExpiry: m.caExpiry, ReloadFailing: c.reloadFailing.Load(),
		HandshakeFailures: c.handshakeFailures.Load(), PlaintextConns: c.plaintextConns.Load()}
	if m.public.pair != nil {
		s.PublicExpiry = m.public.chain[0].NotAfter
	}
	return s
}

// Watch reloads changed files and closes connections that are no longer trusted, until ctx ends.
func (c *Credentials) Watch(ctx context.Context) {
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			c.poll()
		}
	}
}

func (c *Credentials) poll() {
	c.reload()
	c.closeUntrusted()
	c.warnOfExpiry()
}

func (c *Credentials) reload() {
	text, err := c.cfg.readAll()
	if text != c.lastRead {
		c.lastRead, c.logged = text, false
		return // the files may still be being written
	}
	if m := c.current.Load(); err == nil && text != (nodeContents{m.source, m.public.source}) {
		if err = c.install(text); err == nil {
			c.log.Info("reloaded the TLS files", "expires", c.current.Load().expiry)
		}
	}
	c.reloadFailing.Store(err != nil)
	if err != nil && !c.logged {
		c.logged = true
		c.log.Error("cannot reload the TLS files; their previous contents stay in use", "error", err)
	}
}

// track subjects a connection to closeUntrusted. It must be called before the connection is shared.
func (c *Credentials) track(conn *Conn, r *remote) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.remotes[conn] = r
	c.noteExpiring(r, time.Now())
	conn.onClose = func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.remotes, conn)
	}
}

func (c *Credentials) closeUntrusted() {
	roots, now := c.current.Load().roots, time.Now()
	c.mu.Lock()
	open := maps.Clone(c.remotes)
	for _, r := range open {
		c.noteExpiring(r, now)
	}
	c.mu.Unlock()
	closed, cause := 0, error(nil)
	for conn, r := range open {
		if r.roots == roots && !r.expired(now) {
			continue
		}
		v, err := verify(r.chain, roots)
		if r.verified, r.roots = v, roots; err != nil {
			closed, cause = closed+1, err
			_ = conn.Close()
		}
	}
	if closed > 0 {
		c.log.Info("closed connections whose certificates are no longer valid", "connections", closed, "cause", cause)
	}
}

// warnOfExpiry logs hourly during the last tenth of a certificate's lifetime.
func (c *Credentials) warnOfExpiry() {
	m := c.current.Load()
	margin := m.expiry.Sub(m.chain[0].NotBefore) / 10
	if now := time.Now(); m.expired(now.Add(margin)) && now.Sub(c.warnedAt) >= time.Hour {
		c.warnedAt = now
		c.log.Warn("renew the TLS certificate: peers and clients reject this node once it or its CA expires",
			"file", c.cfg.Cert, "expires", m.expiry, "ca_expires", m.caExpiry)
	}
	if m.public.pair == nil || time.Since(c.publicWarnedAt) < time.Hour {
		return
	}
	if leaf := m.public.chain[0]; time.Until(leaf.NotAfter) < leaf.NotAfter.Sub(leaf.NotBefore)/10 {
		c.publicWarnedAt = time.Now()
		c.log.Warn("renew the public TLS certificate: clients reject this node once it expires",
			"file", c.cfg.PublicCert, "expires", leaf.NotAfter)
	}
}
