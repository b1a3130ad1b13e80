package main

import (
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/net/tlsnet"
)

// serverTLSFlags are the TLS flags of serve.
type serverTLSFlags struct {
	TLSCert           string `help:"This node's certificate; turns on TLS. Changed files are reloaded." placeholder:"FILE"`
	TLSKey            string `help:"Private key of --tls-cert." placeholder:"FILE"`
	TLSCA             string `name:"tls-ca" help:"Authorities that sign node and client certificates." placeholder:"FILE"`
	TLSPublicCert     string `help:"Certificate from any CA, for clients that dial its host names." placeholder:"FILE"`
	TLSPublicKey      string `help:"Private key of --tls-public-cert." placeholder:"FILE"`
	TLSAllowPlaintext bool   `help:"Also allow plaintext clients and peers, while a running cluster moves to TLS."`
}

func (f serverTLSFlags) validateTLS() error {
	if f.tlsConfig() != nil && (f.TLSCert == "" || f.TLSKey == "" || f.TLSCA == "") {
		return errors.New("TLS needs --tls-cert, --tls-key and --tls-ca; create the files with: tapedeck certs create")
	}
	if (f.TLSPublicCert == "") != (f.TLSPublicKey == "") {
		return errors.New("--tls-public-cert and --tls-public-key must be given together")
	}
	return nil
}

// tlsConfig returns nil if no TLS flag is set.
func (f serverTLSFlags) tlsConfig() *tlsnet.Config {
	if f == (serverTLSFlags{}) {
		return nil
	}
	files := tlsnet.Files{CA: f.TLSCA, Cert: f.TLSCert, Key: f.TLSKey}
	return &tlsnet.Config{Files: files, AllowPlaintext: f.TLSAllowPlaintext,
		PublicCert: f.TLSPublicCert, PublicKey: f.TLSPublicKey}
}

func (f serverTLSFlags) warnOfPlaintext(log *slog.Logger, listen net.Addr) {
	const risk = "anyone who can reach this port can act as a peer, and so read or delete any topic"
	switch at, ok := listen.(*net.TCPAddr); {
	case f.TLSAllowPlaintext:
		log.Warn("--tls-allow-plaintext is set: "+risk+"; remove it once all nodes and clients use TLS", "listen", listen)
	case f.tlsConfig() == nil && ok && !at.IP.IsLoopback():
		log.Warn("listening beyond loopback without TLS: "+risk+"; see tapedeck certs create --help", "listen", listen)
	}
}

// clientTLSFlags are the TLS flags of client commands. Each of them turns on TLS.
type clientTLSFlags struct {
	TLSCA         string `name:"tls-ca" help:"Use TLS and trust these certificate authorities." placeholder:"FILE"`
	TLSCert       string `help:"Client certificate; a token takes precedence." placeholder:"FILE"`
	TLSKey        string `help:"Private key of --tls-cert." placeholder:"FILE"`
	TLSServerName string `help:"Name to expect in node certificates (default: the host dialed)." placeholder:"HOST"`
}

// withTLS adds the flags to a client's configuration.
func (f clientTLSFlags) withTLS(cfg client.Config) client.Config {
	if f == (clientTLSFlags{}) {
		return cfg
	}
	cfg.TLS = &tls.Config{ServerName: f.TLSServerName}
	cfg.TLSFiles = client.TLSFiles{CA: f.TLSCA, Cert: f.TLSCert, Key: f.TLSKey}
	if slices.Equal(cfg.Addresses, []string{"http://127.0.0.1:7070"}) { // the default of --server
		cfg.Addresses = []string{"https://127.0.0.1:7070"}
	}
	return cfg
}

// tlsHint returns advice for an error message about TLS, or "".
func tlsHint(message string) string {
	for _, h := range []struct{ sign, hint string }{
		{"this node requires TLS", "use --server https://HOST:PORT --tls-ca FILE"},
		{tlsnet.ErrPlaintext.Error(), "remove the --tls flags, or start the node with --tls-cert"},
		{"remote error: tls:", "check that --tls-cert is an unexpired client certificate signed by the node's --tls-ca"},
		{"x509: certificate signed by unknown", "give the cluster's CA certificate with --tls-ca FILE"},
		{"x509: certificate has expired", "renew the node's certificate, or check this machine's clock"},
		{"x509: ", "connect to a host that the node's certificate names, or give that name with --tls-server-name"},
	} {
		if strings.Contains(message, h.sign) {
			return h.hint
		}
	}
	return ""
}
