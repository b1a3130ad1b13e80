package client

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect/v2"

	"github.com/tapedeck/tapedeck/core/model"
)

// behindProxy returns a client of a proxy that forwards to address unless responds has written a response.
func behindProxy(t *testing.T, address string, responds func(http.ResponseWriter, *http.Request) bool) *Client {
	t.Helper()
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !responds(w, r) {
			forward.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(proxy.Close)
	c, err := New(Config{Addresses: []string{proxy.URL}, NoDirect: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func TestAProxysNotFoundIsRetried(t *testing.T) {
	for kind, body := range map[string]string{"text/html": "<h1>404</h1>", "application/json": `{"code":404}`} {
		var failures atomic.Int32
		c := behindProxy(t, startFake(t).address, func(w http.ResponseWriter, _ *http.Request) bool {
			if failures.Add(-1) < 0 {
				return false
			}
			w.Header().Set("Content-Type", kind)
			w.WriteHeader(http.StatusNotFound)
			_, _ = io.WriteString(w, body)
			return true
		})
		failures.Store(3)
		p, err := c.NewProducer(t.Context(), "orders")
		if err != nil {
			t.Fatalf("%s: %v", kind, err)
		}
		failures.Store(2)
		if _, err := p.Publish(t.Context(), &Message{}); err != nil {
			t.Errorf("%s: %v", kind, err)
		}
		_ = p.Close(t.Context())

		// A call that is not safe to repeat reports the proxy, and not a node that lacks the service.
		failures.Store(1)
		e := wrap(c.DeleteGroup(t.Context(), "g"))
		if e == nil || !e.Retryable() || !e.Maybe || !strings.HasPrefix(e.Message, "HTTP 404 Not Found from a proxy") {
			t.Errorf("%s: got %#v", kind, e)
		}
	}
}

func TestABatchTooLargeForAProxyFailsAlone(t *testing.T) {
	var refused atomic.Int32
	c := behindProxy(t, startFake(t).address, func(w http.ResponseWriter, r *http.Request) bool {
		if r.ContentLength < 4096 {
			return false
		}
		refused.Add(1)
		http.Error(w, "too large", http.StatusRequestEntityTooLarge)
		return true
	})
	p, err := c.NewProducer(t.Context(), "orders", WithDeliveryTimeout(5*time.Second))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = p.Close(t.Context()) }()
	_, err = p.Publish(t.Context(), &Message{Payload: make([]byte, 4096)})
	e := wrap(err)
	if e == nil || e.Code != connect.CodeInvalidArgument || e.Maybe || !strings.Contains(e.Message, "413") {
		t.Errorf("got %#v", e)
	}
	if _, err := p.Publish(t.Context(), &Message{}); err != nil || refused.Load() != 1 {
		t.Errorf("the next message: %v; the large one was sent %d times", err, refused.Load())
	}
}

func TestOnlyANodesWholeErrorRulesOutAnEffect(t *testing.T) {
	const refusal = `{"code":"unavailable","message":"not now"}`
	refuse := func(w http.ResponseWriter, body string) {
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Content-Length", strconv.Itoa(len(refusal)))
		w.Header().Set(model.ClusterIDHeader, "c")
		w.WriteHeader(http.StatusServiceUnavailable)
		_, _ = io.WriteString(w, body)
	}
	for name, c := range map[string]struct {
		respond func(http.ResponseWriter)
		maybe   bool
	}{
		"a whole error":    {func(w http.ResponseWriter) { refuse(w, refusal) }, false},
		"half of an error": {func(w http.ResponseWriter) { refuse(w, refusal[:20]) }, true},
		"no response":      {func(http.ResponseWriter) { panic(http.ErrAbortHandler) }, true},
		"a proxy's page":   {func(w http.ResponseWriter) { _, _ = io.WriteString(w, "<html>Back soon</html>") }, true},
	} {
		t.Run(name, func(t *testing.T) {
			client := behindProxy(t, startFake(t).address, func(w http.ResponseWriter, r *http.Request) bool {
				isDeletion := strings.HasSuffix(r.URL.Path, "/DeleteGroup")
				if isDeletion {
					c.respond(w)
				}
				return isDeletion
			})
			e := wrap(client.DeleteGroup(t.Context(), "g"))
			if e == nil || e.Code != connect.CodeUnavailable || e.Maybe != c.maybe {
				t.Errorf("got %#v, want Unavailable with Maybe %v", e, c.maybe)
			}
		})
	}
}
