package tlsnet

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
)

// peerProtocol is an application protocol (ALPN) that peers offer and no node selects. It asks for the node
// certificate, whichever host name the peer dialed.
const peerProtocol = "tapedeck-peer"

func (c Config) publicFiles() Files { return Files{Cert: c.PublicCert, Key: c.PublicKey} }

// parsePublic does not verify the chain, because only clients know its authority. It accepts an expired
// certificate, which must not keep a node from its peers.
func (c Config) parsePublic(text contents) (material, error) {
	m, err := c.publicFiles().parse(text)
	if err != nil || m.pair == nil {
		return m, err
	}
	switch leaf := m.chain[0]; {
	case len(leaf.DNSNames) == 0:
		return m, fmt.Errorf("%s names no host: a public certificate needs a DNS subject alternative name", c.PublicCert)
	case len(leaf.ExtKeyUsage) > 0 && !slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageServerAuth) &&
		!slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageAny):
		return m, fmt.Errorf("%s: its extended key usage lacks serverAuth", c.PublicCert)
	}
	return m, nil
}

// certificateFor returns the public certificate to a client that asks for one of its host names.
func (m *nodeMaterial) certificateFor(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	if m.public.pair != nil && !slices.Contains(hello.SupportedProtos, peerProtocol) &&
		m.public.chain[0].VerifyHostname(hello.ServerName) == nil {
		return m.public.pair, nil
	}
	return m.pair, nil
}
