package clientcmd

import (
	"crypto/tls"
	"os"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/net/tlsnet"
)

const tokenVariable = "TAPEDECK_TOKEN"

// tokenFlags give client commands a token. No flag takes the token itself, because other users of a
// machine can see command lines.
type tokenFlags struct {
	TokenFile           string `help:"File with a bearer token (default: the token in TAPEDECK_TOKEN)." placeholder:"FILE"`
	AllowPlaintextToken bool   `help:"Send the token without TLS, even beyond loopback."`
}

// withToken adds the flags to a client's configuration.
func (f tokenFlags) withToken(cfg client.Config) client.Config {
	if cfg.TokenFile, cfg.AllowPlaintextToken = f.TokenFile, f.AllowPlaintextToken; f.TokenFile == "" {
		cfg.Token = os.Getenv(tokenVariable)
	}
	return cfg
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
	if strings.Contains(message, " responds with an error (") {
		return "" // it is about the connection between two nodes
	}
	for _, h := range []struct{ sign, hint string }{
		{"this node requires TLS", "use --server https://HOST:PORT --tls-ca FILE"},
		{tlsnet.ErrPlaintext.Error(), "remove the --tls flags, or start the node with --tls-cert"},
		{"remote error: tls:", "check that --tls-cert is an unexpired client certificate signed by the node's --tls-ca, " +
			"and that this CA has not expired"},
		{"the CA certificate ", "replace the CA and the certificates that it signed, or check this machine's clock"},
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
