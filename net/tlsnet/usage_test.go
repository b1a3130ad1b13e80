package tlsnet

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"net/url"
	"testing"
	"time"
)

func TestANodeCertificateNamesBothUsages(t *testing.T) {
	public, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	const server, client = x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth
	for _, usages := range [][]x509.ExtKeyUsage{nil, {x509.ExtKeyUsageAny}, {server}, {client}, {server, client}} {
		template := &x509.Certificate{URIs: []*url.URL{NodeURI("n1")}, ExtKeyUsage: usages,
			NotAfter: time.Now().Add(time.Hour)}
		der, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
		if err != nil {
			t.Fatal(err)
		}
		cert, err := x509.ParseCertificate(der)
		if err != nil {
			t.Fatal(err)
		}
		chain := []*x509.Certificate{cert}
		if _, err := verify(chain, newPool(chain)); (err == nil) != (len(usages) == 2) {
			t.Errorf("usages %v: got error %v", usages, err)
		}
	}
}
