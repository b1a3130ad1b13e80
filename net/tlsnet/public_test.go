package tlsnet_test

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"log/slog"
	"net"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/net/tlsnet"
)

const publicHost = "broker.example"

// selfSign writes a certificate that is its own authority.
func selfSign(dir string, template x509.Certificate) tlsnet.Files {
	public, key, _ := ed25519.GenerateKey(rand.Reader)
	if template.NotAfter.IsZero() {
		template.NotAfter = time.Now().Add(time.Hour)
	}
	save := func(name, kind string, der []byte) string {
		return write(filepath.Join(dir, name), string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})))
	}
	template.NotBefore = time.Now().Add(-2 * time.Hour)
	cert := save("crt", "CERTIFICATE", must(x509.CreateCertificate(rand.Reader, &template, &template, public, key)))
	return tlsnet.Files{CA: cert, Cert: cert, Key: save("key", "PRIVATE KEY", must(x509.MarshalPKCS8PrivateKey(key)))}
}

func publicTemplate() x509.Certificate {
	return x509.Certificate{DNSNames: []string{publicHost}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}
}

func TestAnUnfitNodeCertificateIsExplained(t *testing.T) {
	uris := []*url.URL{tlsnet.NodeURI("n1")}
	for want, template := range map[string]x509.Certificate{
		"lacks serverAuth and clientAuth": {URIs: uris},
		"lacks clientAuth":                {URIs: uris, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}},
		"URI:tapedeck://node/n1":          publicTemplate(),
	} {
		files := selfSign(t.TempDir(), template)
		_, err := tlsnet.Load(tlsnet.Config{Files: files}, "n1", quiet)
		for _, text := range []string{want, files.Cert, "tapedeck certs create", "--tls-public-cert"} {
			if err == nil || !strings.Contains(err.Error(), text) {
				t.Errorf("got %v, want %q", err, text)
			}
		}
	}
}

func TestPublicCertificate(t *testing.T) {
	ca, dir := newCA(t), t.TempDir()
	public, files := selfSign(dir, publicTemplate()), must(ca.IssueNode("n1", nil, time.Hour))
	var log strings.Builder
	n1 := must(tlsnet.Load(tlsnet.Config{Files: files, PublicCert: public.Cert, PublicKey: public.Key}, "n1",
		slog.New(slog.NewTextHandler(&log, nil))))
	dial := func(host string, f tlsnet.Files) (link, error) {
		return connect(t, n1, must(tlsnet.DialClient(tcp, &tls.Config{ServerName: host}, f)))
	}
	alice := must(ca.IssueClient("alice", time.Hour))
	alice.CA = public.CA
	if k, err := dial(publicHost, alice); err != nil || k.caller.Principal != "alice" {
		t.Errorf("by the public name: %+v, %v", k.caller, err)
	}
	for _, host := range []string{"localhost", ""} {
		must(dial(host, tlsnet.Files{CA: files.CA}))
	}
	publicNode := tlsnet.Files{CA: public.CA, Cert: public.Cert, Key: public.Key}
	if _, err := dial(publicHost, publicNode); err == nil {
		t.Error("the public certificate was accepted as an identity")
	}

	n2, _ := newNode(ca, "n2")
	l := n1.Listen(must(net.Listen("tcp", "127.0.0.1:0")))
	defer func() { _ = l.Close() }()
	loopback := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return tcp(ctx, network, l.Addr().String())
	}
	k, err := connectTo(t, l, publicHost+":7070", n2.DialPeer(loopback, "n1", tlsnet.HTTP1))
	if err != nil || k.caller.Node != "n2" {
		t.Errorf("a peer that dials the public name: %+v, %v", k.caller, err)
	}

	reload := func() bool { n1.Poll(); n1.Poll(); return !n1.Stats().ReloadFailing }
	if write(public.Key, "half written"); reload() {
		t.Error("a broken key was not reported")
	}
	must(dial(publicHost, alice))
	renewed := publicTemplate()
	renewed.NotAfter = time.Now().Add(time.Minute).Truncate(time.Second)
	if selfSign(dir, renewed); !reload() || !n1.Stats().PublicExpiry.Equal(renewed.NotAfter) {
		t.Errorf("after a renewal: %+v", n1.Stats())
	}
	must(dial(publicHost, alice))
	if !strings.Contains(log.String(), "renew the public TLS certificate") {
		t.Errorf("no warning of the expiry in %s", &log)
	}
}

func TestUnusablePublicCertificates(t *testing.T) {
	files := must(newCA(t).IssueNode("n1", nil, time.Hour))
	for want, template := range map[string]x509.Certificate{
		"names no host":    {},
		"lacks serverAuth": {DNSNames: []string{publicHost}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}},
	} {
		public := selfSign(t.TempDir(), template)
		_, err := tlsnet.Load(tlsnet.Config{Files: files, PublicCert: public.Cert, PublicKey: public.Key}, "n1", quiet)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
