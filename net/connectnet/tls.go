package connectnet

import (
	"context"
	"net"
	"net/http"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/net/tlsnet"
)

// dialer opens connections that, with TLS, can only lead to this peer.
func (p *peer) dialer(protocol string) tlsnet.DialFunc {
	dial := p.net.cfg.Dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	observed := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err == nil && p.signs != nil {
			p.signs.accepted()
		}
		return conn, err
	}
	return p.net.cfg.TLS.DialPeer(observed, p.id, protocol)
}

// newStreamClient returns the client for Connect streams. Each peer needs its own, because
// net/http pools connections by address, and an address can pass to another node.
func (p *peer) newStreamClient() *http.Client {
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true) // the dialer encrypts
	return &http.Client{Transport: wholeEnvelopes{&http.Transport{
		DialContext: p.dialer(tlsnet.HTTP2), Protocols: protocols, HTTP2: HTTP2(),
	}}}
}

// certifiedNode returns the node in the caller's certificate, or "" for allowed plaintext.
func (n *Net) certifiedNode(ctx context.Context) (model.NodeID, error) {
	caller := tlsnet.IdentityOf(ctx)
	if caller.Node != "" || !caller.Encrypted && n.cfg.TLS.AllowsPlaintext() {
		return caller.Node, nil
	}
	return "", connect.Errorf(connect.CodePermissionDenied,
		"node %s requires TLS with a node certificate from its peers", n.cfg.Self)
}

// authenticate returns the node to which every packet on the connection is attributed.
// Packets do not name their sender themselves.
func (r receiver) authenticate(ctx context.Context, sender, receiver string) (model.NodeID, error) {
	certified, err := r.net.certifiedNode(ctx)
	if err != nil {
		return "", err
	}
	if certified != "" && string(certified) != sender {
		return "", connect.Errorf(connect.CodePermissionDenied,
			"the certificate belongs to node %s, not to %.128q", certified, sender)
	}
	return r.admit(sender, receiver)
}

// nodesOnly refuses other callers before their first message, which could be large or never come.
type nodesOnly struct {
	connecthttp.ServeMux
	net *Net
}

// Handle implements connecthttp.ServeMux.
func (m nodesOnly) Handle(pattern string, h http.Handler) {
	m.ServeMux.Handle(pattern, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, err := m.net.certifiedNode(r.Context())
		if err == nil {
			err = m.net.checkClientAuth(r)
		}
		if err != nil {
			_ = http.NewResponseController(w).SetReadDeadline(time.Now()) // net/http would wait for the body
			w.Header().Set("Connection", "close")
			_ = connecthttp.NewErrorWriter().Write(w, r, err)
			return
		}
		h.ServeHTTP(w, r)
	}))
}
