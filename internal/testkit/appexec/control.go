package appexec

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/internal/errtext"
)

const (
	controlHeaderTimeout = 10 * time.Second
	maxControlBytes      = 16 << 20 // fits the largest message, for /explain
)

// control serves the HTTP API of a test. Each call is a POST with form or query parameters, and returns 200 or
// an error with one line of text.
type control struct {
	cluster Cluster
	faults  []string // the kinds for a start that names none
	origin  string   // of the server itself
	server  *http.Server
	cancel  context.CancelFunc

	// closing is held for reading by each call, so that none uses the cluster after close.
	closing sync.RWMutex
	closed  bool
}

func startControl(listener net.Listener, cluster Cluster, faults []string) *control {
	ctx, cancel := context.WithCancel(cluster.Context())
	c := &control{cluster: cluster, faults: faults, origin: "http://" + listener.Addr().String(), cancel: cancel}
	mux := http.NewServeMux()
	mux.Handle("POST /faults/start", c.handler(c.startFaults, "kind"))
	mux.Handle("POST /faults/heal", c.handler(c.heal))
	mux.Handle("POST /kill", c.handler(c.kill, "name"))
	mux.Handle("POST /isolate", c.handler(c.isolate, "name"))
	mux.Handle("POST /wait", c.handler(c.wait, "group", "topic", "subscription", "timeout"))
	mux.Handle("POST /explain", c.handler(c.explain, "topic", "key", "payload"))
	c.server = &http.Server{Handler: http.MaxBytesHandler(mux, maxControlBytes), ReadHeaderTimeout: controlHeaderTimeout,
		BaseContext: func(net.Listener) context.Context { return ctx }}
	go func() { _ = c.server.Serve(listener) }() // it returns when the server is closed
	return c
}

func (c *control) close() {
	c.cancel()
	_ = c.server.Close()
	c.closing.Lock()
	defer c.closing.Unlock()
	c.closed = true
}

// errWaitExpired is the failure of a call that was valid.
var errWaitExpired = errors.New("not finished")

func (c *control) handler(call func(context.Context, url.Values) error, parameters ...string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// A browser sends Origin with every POST, also after DNS rebinding. Other clients send none.
		if origin := r.Header.Get("Origin"); origin != "" && origin != c.origin {
			http.Error(w, "requests from web pages are refused", http.StatusForbidden)
			return
		}
		c.closing.RLock()
		defer c.closing.RUnlock()
		if c.closed {
			http.Error(w, "the run is over", http.StatusServiceUnavailable)
			return
		}
		err := parseForm(r, parameters)
		if err == nil {
			err = call(r.Context(), r.Form)
		}
		switch {
		case errors.Is(err, errWaitExpired):
			http.Error(w, errtext.Escape(err.Error(), ""), http.StatusGatewayTimeout)
		case err != nil:
			http.Error(w, errtext.Escape(err.Error(), ""), http.StatusBadRequest)
		}
	})
}

func parseForm(r *http.Request, parameters []string) error {
	if err := r.ParseForm(); err != nil {
		return err
	}
	// ParseForm has read the body if it is a form. Some clients send an empty JSON object for no parameters.
	ignored, err := io.ReadAll(r.Body)
	if err != nil {
		return err
	}
	if text := strings.TrimSpace(string(ignored)); text != "" && text != "{}" {
		return errors.New("the body is not a form: send parameters in the query, or as application/x-www-form-urlencoded")
	}
	for _, name := range slices.Sorted(maps.Keys(r.Form)) {
		if !slices.Contains(parameters, name) {
			return fmt.Errorf("unknown parameter %.40q: %s takes %q", name, r.URL.Path, parameters)
		}
	}
	return nil
}

func (c *control) startFaults(_ context.Context, form url.Values) error {
	if form.Has("kind") {
		return c.cluster.StartFaults(form["kind"])
	}
	return c.cluster.StartFaults(c.faults)
}

func (c *control) heal(context.Context, url.Values) error {
	c.cluster.Heal()
	return nil
}

func (c *control) kill(ctx context.Context, form url.Values) error {
	return c.cluster.Kill(ctx, form.Get("name"))
}

func (c *control) isolate(_ context.Context, form url.Values) error {
	return c.cluster.Isolate(form.Get("name"))
}

func (c *control) wait(ctx context.Context, form url.Values) error {
	if form.Has("timeout") {
		timeout, err := time.ParseDuration(form.Get("timeout"))
		if err != nil || timeout <= 0 {
			return fmt.Errorf("timeout %.40q is not a duration such as 30s", form.Get("timeout"))
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	group := form.Get("group")
	topic := form.Get("topic")
	subscription := form.Get("subscription")
	var err error
	switch {
	case subscription != "" && group == "" && topic == "":
		err = c.cluster.WaitAcked(ctx, subscription)
	case subscription == "" && group != "" && topic != "":
		err = c.cluster.WaitCommitted(ctx, group, topic)
	default:
		return errors.New("give either group and topic, or subscription as TOPIC/NAME or projects/P/subscriptions/NAME")
	}
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("%w: %w", errWaitExpired, err)
	}
	return err
}

func (c *control) explain(_ context.Context, form url.Values) error {
	if form.Get("topic") == "" || !form.Has("payload") {
		return errors.New("give topic and payload, and key if the message has one")
	}
	return c.cluster.Explain(form.Get("topic"), form.Get("key"), form.Get("payload"))
}
