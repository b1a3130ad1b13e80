package client

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"

	"connectrpc.com/connect/v2"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/clientinfo"
	"github.com/tapedeck/tapedeck/internal/release"
)

// The code in identity*.go keeps a client's requests within one cluster.
//
// A [Cluster] holds what the client knows about its cluster, and an [Endpoint]
// guards one address. There are two checks:
//
//  1. Before the first request on a connection, the client asks the node for its
//     identity.
//  2. Every request carries the cluster id, and the node rejects a mismatch. This
//     also covers proxies that route one connection to several nodes.
//
// Requests also carry the last recovery that the client has seen; see [model.RecoveryHeader].
//
// Invariants:
//   - Only the configuration or a configured address decides which cluster is
//     meant, never an address that a response named.
//   - Once decided, the cluster does not change.
//   - A request that fails with an [*Error] had no effect.

const (
	// recheckAfter is the idle time after which an address is probed again, if the
	// endpoint does not open the connections itself.
	recheckAfter = 5 * time.Second
	// handshakeTimeout limits a probe during a dial, which net/http continues
	// after the request is canceled.
	handshakeTimeout = time.Minute
)

// clientVersion is shown in the member list of a subscription.
const clientVersion = "tapedeck-go/" + release.Number

// identityEndpoint guards the requests to one address. It is safe for concurrent use.
type identityEndpoint struct {
	cluster    *clusterIdentity
	base, host string
	configured bool
	http       *http.Client
	// dial is nil if the endpoint does not open the connections itself.
	dial func(ctx context.Context, network, address string) (net.Conn, error)

	authorization func() string

	mu           sync.Mutex
	refusal      *identityError // the result of the last check
	unjoined     bool           // the node had no cluster at the last check
	lastResponse time.Time
}

// identityOptions configure an Endpoint.
type identityOptions struct {
	// Configured means that the user gave the address.
	Configured bool
	// HTTP sends the requests.
	HTTP *http.Client
	// OwnTransport means that HTTP has an *http.Transport that dials nodes directly
	// and may be cloned. Each connection is then checked when it opens; https needs DialTLSContext for that.
	OwnTransport bool
	// Authorization, if set, returns the Authorization header of each request.
	Authorization func() string
}

// Endpoint returns a guard for the node at a base URL.
func (c *clusterIdentity) Endpoint(base string, o identityOptions) *identityEndpoint {
	e := &identityEndpoint{cluster: c, base: base, configured: o.Configured, http: o.HTTP, authorization: o.Authorization}
	u, err := url.Parse(base)
	if err != nil {
		return e // every request reports the error
	}
	e.host = u.Host
	t, ok := o.HTTP.Transport.(*http.Transport)
	if ok && o.OwnTransport && (u.Scheme == "http" || t.DialTLSContext != nil) {
		t = t.Clone()
		if u.Scheme == "http" {
			e.dial, t.DialContext = t.DialContext, e.Dial
		} else {
			e.dial, t.DialTLSContext = t.DialTLSContext, e.Dial
		}
		e.http = &http.Client{Transport: t}
	}
	if e.authorization != nil { // a redirect could take the token to a plaintext URL
		e.http = new(*e.http)
		e.http.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	}
	return e
}

// Header returns the headers that authenticate a request and make a node check the cluster id.
func (e *identityEndpoint) Header() http.Header {
	header := http.Header{clientinfo.Header: {clientVersion}}
	if id := e.cluster.ID(); id != "" {
		header.Set(model.ClusterIDHeader, id)
	}
	e.cluster.requireRecovery(header)
	e.authorize(header)
	return header
}

func (e *identityEndpoint) authorize(header http.Header) {
	if e.authorization != nil {
		header.Set("Authorization", e.authorization())
	}
}

// Dials reports whether the endpoint opens its connections itself.
func (e *identityEndpoint) Dials() bool { return e.dial != nil }

// Dial opens an HTTP/1.1 connection and checks the node on that same connection.
// It requires Dials.
func (e *identityEndpoint) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := e.dial(ctx, network, address)
	if err != nil {
		_ = e.record(report{opaque: true}, nil) // an earlier refusal is out of date
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	single := &singleConn{conn: conn}
	err = e.probe(ctx, &http.Client{
		Transport: single, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	})
	if !stop() {
		return nil, ctx.Err()
	}
	if err == nil && !single.closing {
		return conn, nil
	}
	_ = conn.Close()
	if err != nil {
		return nil, err
	}
	return e.dial(ctx, network, address) // a proxy without keep-alive
}

// Do sends a request with the cluster id. It implements connecthttp.HTTPClient.
func (e *identityEndpoint) Do(req *http.Request) (*http.Response, error) {
	want := e.cluster.ID()
	if want != "" {
		req.Header.Set(model.ClusterIDHeader, want)
	}
	e.cluster.requireRecovery(req.Header)
	e.authorize(req.Header)
	req.Header.Set(clientinfo.Header, clientVersion)
	res, err := e.http.Do(req)
	e.mu.Lock()
	if e.lastResponse = time.Now(); err != nil {
		e.lastResponse = time.Time{}
	}
	e.mu.Unlock()
	if err != nil {
		return nil, err
	}
	if r := (report{id: res.Header.Get(model.ClusterIDHeader)}); r.id != "" && r.id != want {
		// Only a rejected request may fail with an *Error. Otherwise the next one does.
		err := e.record(r, e.cluster.admit(e.host, e.configured, r))
		if err != nil && want != "" && res.StatusCode == http.StatusBadRequest {
			_ = res.Body.Close()
			return nil, err
		}
	}
	e.cluster.noteRecovery(res.Header)
	return res, nil
}

// record stores the result of a check and returns it.
func (e *identityEndpoint) record(r report, refusal *identityError) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.refusal, e.unjoined, e.lastResponse = refusal, r.empty() && !r.opaque, time.Now()
	if refusal == nil {
		return nil
	}
	return refusal
}

// Mismatch returns the last check's error if it found another cluster, or else nil.
func (e *identityEndpoint) Mismatch() *identityError {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.refusal == nil || !e.refusal.Mismatch {
		return nil
	}
	return e.refusal
}

// CloseIdleConnections closes the HTTP connections that have no request.
func (e *identityEndpoint) CloseIdleConnections() { e.http.CloseIdleConnections() }

// Guard returns a transport that probes the node before a call whenever the check
// in Dial is not enough. next must use Do or Dial.
func (e *identityEndpoint) Guard(next connect.Transport) connect.Transport { return guard{e, next} }

type guard struct {
	endpoint *identityEndpoint
	next     connect.Transport
}

// NewClientStream implements connect.Transport.
func (g guard) NewClientStream(ctx context.Context, spec connect.Spec) (connect.ClientStream, error) {
	e := g.endpoint
	e.mu.Lock()
	due := e.refusal != nil || e.unjoined || e.dial == nil && time.Since(e.lastResponse) > recheckAfter
	e.mu.Unlock()
	if due {
		if err := e.probe(ctx, e.http); ctx.Err() != nil {
			return nil, ctx.Err()
		} else if err != nil {
			return nil, connect.NewError(connect.CodeUnavailable, err.Error()).WithCause(err)
		}
	}
	return g.next.NewClientStream(ctx, spec)
}
