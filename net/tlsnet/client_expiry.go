package tlsnet

import (
	"crypto/x509"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/expiry"
	"github.com/tapedeck/tapedeck/core/model"
)

// expiringCertificate is a client's certificate, or one of its issuers, in its notice period.
type expiringCertificate struct {
	name     string
	isIssuer bool
	expires  model.Wall
}

// noteExpiring records the use of a client's certificates that expire soon. The caller holds c.mu.
// Each node reports its own certificate, so peers are left out.
func (c *Credentials) noteExpiring(r *remote, now time.Time) {
	if r.Node != "" || r.firstIssuer == nil {
		return
	}
	note := func(cert *x509.Certificate, isIssuer bool) {
		if expiry.IsNear(cert.NotAfter.Sub(cert.NotBefore), cert.NotAfter.Sub(now)) {
			// The name becomes a metric's label, which must be valid UTF-8.
			name := strings.ToValidUTF8(cert.Subject.CommonName, "?")
			c.expiring.Note(expiringCertificate{name, isIssuer, wallOf(cert.NotAfter)}, wallOf(now))
		}
	}
	note(r.chain[0], false)
	note(r.firstIssuer, true)
}

func wallOf(t time.Time) model.Wall { return model.Wall(t.UnixNano()) }

// Expiring lists the certificates that clients have used in the last hour and that expire soon, and such issuers.
// It is for the node's metrics.
func Expiring(c *Credentials) (clients, issuers expiry.Notices) {
	now := wallOf(time.Now())
	c.mu.Lock()
	defer c.mu.Unlock()
	c.expiring.Each(now, func(cert expiringCertificate) {
		switch left := time.Duration(cert.expires - now); {
		case left <= 0:
		case cert.isIssuer:
			issuers.Add(cert.name, left)
		default:
			clients.Add(cert.name, left)
		}
	})
	return clients, issuers
}
