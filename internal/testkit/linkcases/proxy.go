package linkcases

import (
	"context"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"connectrpc.com/connect/v2/connectproto"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
)

// Proxy is a handler that forwards requests to a node, or fails them.
type Proxy struct {
	forward   *httputil.ReverseProxy
	transport *http.Transport

	mu      sync.Mutex
	fault   *Fault // nil: none
	repeats int
	failed  map[string]int // requests by path
}

// NewProxy returns a proxy for the node at host:port. dial may be nil.
func NewProxy(address string, dial func(context.Context, string, string) (net.Conn, error)) *Proxy {
	p := &Proxy{
		forward:   httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address}),
		transport: &http.Transport{DialContext: dial},
		failed:    map[string]int{},
	}
	p.forward.Transport = p.transport
	p.forward.ErrorLog = log.New(io.Discard, "", 0)
	return p
}

// Close closes the connections to the node.
func (p *Proxy) Close() { p.transport.CloseIdleConnections() }

// Inject makes the next requests of each procedure fail. A frozen node never responds again.
func (p *Proxy) Inject(fault Fault, repeats int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.fault = &fault
	p.repeats = repeats
}

// HasFailed reports whether any request got the fault.
func (p *Proxy) HasFailed() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.failed) > 0
}

func (p *Proxy) faultFor(path string) *Fault {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.fault == nil || (p.failed[path] >= p.repeats && p.fault.Connection != "frozen") {
		return nil
	}
	// A node answers the checks of its health and identity even while it fails calls.
	if p.fault.Code != 0 && (path == "/healthz" || strings.HasSuffix(path, "/GetCluster")) {
		return nil
	}
	p.failed[path]++
	return p.fault
}

// ServeHTTP implements http.Handler.
func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	fault := p.faultFor(r.URL.Path)
	if fault == nil {
		p.forward.ServeHTTP(w, r)
		return
	}
	_, _ = io.Copy(io.Discard, r.Body)
	switch {
	case fault.Code != 0:
		_ = connecthttp.NewErrorWriter().Write(w, r, nodeError(fault))
	case fault.Status != 0:
		w.Header().Set("Content-Type", "text/html")
		w.WriteHeader(fault.Status)
		_, _ = io.WriteString(w, "<h1>A proxy's page</h1>")
	case fault.Connection == "frozen":
		<-r.Context().Done()
	case fault.Connection == "cut":
		w.Header().Set("Content-Type", r.Header.Get("Content-Type"))
		_, _ = w.Write([]byte{0, 0, 0, 1, 0, 8}) // in a stream, the start of a message of 256 bytes
		_ = http.NewResponseController(w).Flush()
		panic(http.ErrAbortHandler)
	default:
		panic(http.ErrAbortHandler)
	}
}

func nodeError(fault *Fault) error {
	err := connect.NewError(fault.Code, "an injected error")
	if fault.Reason == "" {
		return err
	}
	detail, bad := connectproto.NewErrorDetail(&errdetails.ErrorInfo{Domain: "tapedeck", Reason: fault.Reason})
	if bad != nil {
		panic(bad) // the message is valid
	}
	return err.WithDetail(detail)
}
