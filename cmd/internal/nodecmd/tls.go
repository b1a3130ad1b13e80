package nodecmd

import (
	"errors"
	"log/slog"
	"net"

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
