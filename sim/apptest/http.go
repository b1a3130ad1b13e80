package apptest

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// Serve runs an HTTP service at http://NAME/ until the end of the test. It stands for a service outside the
// application, such as a payment provider, so no fault kills it. The handler can sleep to imitate a slow service.
func (c *Cluster) Serve(name string, handler http.Handler) {
	c.t.Helper()
	c.checkNewName(name)
	c.servers = append(c.servers, name)
	listener := c.process(name).Listen("80")
	server := &http.Server{Handler: handler, ReadHeaderTimeout: time.Minute}
	go func() { _ = server.Serve(listener) }() // it returns when the server is closed
	go func() {
		<-c.over
		_ = server.Close()
	}()
}

// HTTPClient returns a client for the test's own calls to programs and services. No fault targets the client, but
// a call fails while its program is down.
func (c *Cluster) HTTPClient() *http.Client {
	return &http.Client{Transport: newTransport(c.process("admin").Dial)}
}

// HTTPClient returns a client for the services of Cluster.Serve and the listeners of programs. Faults kill the
// process before and after its calls, make calls fail, and lose their responses. It has no timeout.
func (p *Process) HTTPClient() *http.Client {
	return &http.Client{Transport: faultyTransport{p, newTransport(p.dial)}}
}

// Listen accepts connections at a port of the program's host, such as port 80 for http://NAME/.
// The listener is closed when the process's context ends.
func (p *Process) Listen(port int) net.Listener {
	listener := p.network.Listen(strconv.Itoa(port))
	context.AfterFunc(p.ctx, func() { _ = listener.Close() })
	return listener
}

// newTransport keeps no idle connections. On those, net/http would repeat some failed requests by itself.
func newTransport(dial func(context.Context, string, string) (net.Conn, error)) *http.Transport {
	return &http.Transport{DialContext: dial, DisableKeepAlives: true}
}

// faultyTransport has the points of a process's HTTP calls.
type faultyTransport struct {
	process *Process
	next    http.RoundTripper
}

// pathBeforeID matches a path up to its first digit, except that of a version such as /v1.
var pathBeforeID = regexp.MustCompile(`^(/v\d+\b|\D)*`)

// RoundTrip implements http.RoundTripper.
func (t faultyTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	p := t.process
	name := fmt.Sprint(request.Method, " ", request.URL.Host, pathBeforeID.FindString(request.URL.Path))
	if response, err := t.intercept(request, name); response != nil || err != nil {
		if request.Body != nil {
			_ = request.Body.Close()
		}
		return response, err
	}
	response, err := t.next.RoundTrip(request)
	if err != nil {
		_ = p.stopIfDead() // the call fails either way
		return nil, err
	}
	err = p.crashAt(CrashAfterCall, name)
	if err == nil {
		err = networkError("read", p.failAt(LostCallResponse, name), syscall.ECONNRESET)
	}
	if err != nil {
		_ = response.Body.Close()
		return nil, err
	}
	return response, nil
}

// intercept returns the outcome of a call that a fault keeps from the service, or nil and nil.
func (t faultyTransport) intercept(request *http.Request, name string) (*http.Response, error) {
	p := t.process
	if err := p.crashAt(CrashBeforeCall, name); err != nil {
		return nil, err
	}
	if err := p.failAt(RefusedCall, name); err != nil {
		return nil, networkError("dial", err, syscall.ECONNREFUSED)
	}
	injected := p.failAt(UnavailableService, name)
	if injected == nil {
		return nil, nil
	}
	return &http.Response{
		Status:        "503 Service Unavailable",
		StatusCode:    http.StatusServiceUnavailable,
		Proto:         "HTTP/1.1",
		ProtoMajor:    1,
		ProtoMinor:    1,
		Header:        http.Header{},
		Body:          io.NopCloser(strings.NewReader(injected.Error())),
		ContentLength: -1,
		Request:       request,
	}, nil
}

// networkError gives an injected error, unless it is nil, the types by which clients decide whether to retry.
func networkError(op string, injected error, errno syscall.Errno) error {
	if injected == nil {
		return nil
	}
	return &net.OpError{Op: op, Net: "tcp", Err: fmt.Errorf("%w: %w", injected, errno)}
}
