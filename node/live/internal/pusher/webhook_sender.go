package pusher

import (
	"bytes"
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/push"
)

// The code in webhook*.go posts the messages of a push subscription over HTTP, signs them by the Standard
// Webhooks convention and classifies the responses. It uses no proxy and follows no redirect.
// No text that it returns contains a signing secret, or the user, path or query of the URL.

const (
	maxHeaderBytes = 16 << 10
	maxBodyBytes   = 16 << 10 // read of a response; a longer one costs the connection
	maxErrorBytes  = 200
	tlsTimeout     = 10 * time.Second
	idleTimeout    = 30 * time.Second
)

// webhookConfig describes a Sender.
type webhookConfig struct {
	Subscription *model.Subscription
	ClusterID    string
	Timeout      time.Duration // of a request, including its connection and response
	Connections  int           // open at most
	Dial         func(ctx context.Context, network, address string) (net.Conn, error)
}

// webhookSender posts to one endpoint. It is safe for concurrent use.
type webhookSender struct {
	cfg       webhookConfig
	url       *url.URL
	keys      [][]byte
	transport *http.Transport
	oneShot   *http.Transport // reuses no connection
	scrubber  scrubber
}

// parseURL parses an endpoint. Its error does not quote it.
func parseURL(endpoint model.PushURL) (*url.URL, error) {
	u, err := url.Parse(string(endpoint))
	if err != nil || u.Hostname() == "" {
		return nil, errors.New("is not a valid URL; percent-encode special characters")
	}
	return u, nil
}

// newWebhookSender returns a sender, which the caller must close.
func newWebhookSender(cfg webhookConfig) (*webhookSender, error) {
	settings := cfg.Subscription.Settings.Push
	u, err := parseURL(settings.URL)
	if err != nil {
		return nil, fmt.Errorf("the endpoint %w", err)
	}
	// A Transport, unlike a Client, follows no redirects and keeps the URL out of its errors.
	transport := &http.Transport{DialContext: cfg.Dial, DisableCompression: true, TLSHandshakeTimeout: tlsTimeout,
		MaxConnsPerHost: cfg.Connections, MaxIdleConnsPerHost: cfg.Connections, IdleConnTimeout: idleTimeout,
		MaxResponseHeaderBytes: maxHeaderBytes}
	oneShot := &http.Transport{DialContext: cfg.Dial, DisableCompression: true, TLSHandshakeTimeout: tlsTimeout,
		DisableKeepAlives: true, MaxResponseHeaderBytes: maxHeaderBytes}
	return &webhookSender{cfg, u, settings.Secret.Keys(), transport, oneShot, newScrubber(u, settings.Secret)}, nil
}

// Close closes the idle connections. A later Send opens new ones.
func (s *webhookSender) Close() { s.transport.CloseIdleConnections() }

// Send posts a message in at most one request. If ctx ends first, the result is push.Unavailable.
func (s *webhookSender) Send(ctx context.Context, m *push.Message) push.Outcome {
	limited, cancel := context.WithTimeout(ctx, s.cfg.Timeout)
	defer cancel()
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{GetConn: func(string) { connected.Store(false) },
		GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	transport := s.transport
	if m.Isolated {
		s.transport.CloseIdleConnections() // makes room for the new connection
		transport = s.oneShot
	}
	resp, err := transport.RoundTrip(s.request(m).WithContext(httptrace.WithClientTrace(limited, trace)))
	switch {
	case err == nil:
		defer func() { _ = resp.Body.Close() }()
		return s.classify(resp)
	case ctx.Err() != nil:
		return push.Outcome{Result: push.Unavailable, Error: "the worker stopped during the request"}
	case !connected.Load():
		return push.Outcome{Result: push.Unavailable, Unreachable: true, Error: s.describeConnectError(err)}
	case limited.Err() != nil:
		return push.Outcome{Result: push.Ambiguous, Error: fmt.Sprintf("no response within %v", s.cfg.Timeout)}
	}
	return push.Outcome{Result: push.Ambiguous, Broken: true,
		Error: "no valid response: " + s.scrubber.clean(err.Error())}
}

func (s *webhookSender) describeConnectError(err error) string {
	text := "cannot connect: " + s.scrubber.clean(err.Error())
	if _, isUnknown := errors.AsType[x509.UnknownAuthorityError](err); isUnknown {
		text += " (set SSL_CERT_FILE on every node for a private certificate authority)"
	}
	return text
}

func (s *webhookSender) request(m *push.Message) *http.Request {
	header := http.Header{"User-Agent": {"Tapedeck"}}
	body := encode(s.cfg.Subscription, m, header)
	id := fmt.Sprintf("msg_%s_%d_%d_%d", s.cfg.ClusterID, s.cfg.Subscription.ID, m.Partition, m.Offset)
	timestamp := strconv.FormatInt(time.Now().Unix(), 10)
	header.Set("Webhook-Id", id)
	header.Set("Webhook-Timestamp", timestamp)
	if len(s.keys) > 0 {
		header.Set("Webhook-Signature", sign(s.keys, id, timestamp, body))
	}
	req := &http.Request{Method: http.MethodPost, URL: s.url, Header: header, ContentLength: int64(len(body)),
		Body: http.NoBody}
	// The transport repeats a failed POST that has such a header, and hides the failure. It looks only for the
	// canonical names.
	for _, name := range []string{"Idempotency-Key", "X-Idempotency-Key"} {
		if values, isSet := header[name]; isSet {
			delete(header, name)
			header[strings.ToLower(name)] = values
		}
	}
	if len(body) > 0 {
		// With GetBody, the transport repeats a POST of which it has written nothing.
		req.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(body)), nil }
		req.Body = io.NopCloser(bytes.NewReader(body))
	}
	if user := s.url.User; user != nil {
		password, _ := user.Password()
		req.SetBasicAuth(user.Username(), password)
	}
	return req
}

func sign(keys [][]byte, id, timestamp string, body []byte) string {
	signatures := make([]string, len(keys))
	for i, key := range keys {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(id + "." + timestamp + "."))
		mac.Write(body)
		signatures[i] = "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
	}
	return strings.Join(signatures, " ")
}

func (s *webhookSender) classify(resp *http.Response) push.Outcome {
	var body []byte
	code := resp.StatusCode
	if code >= http.StatusOK { // the body of a protocol switch has no timeout
		body, _ = io.ReadAll(io.LimitReader(resp.Body, maxBodyBytes)) // the status alone decides
	}
	if code/100 == 2 {
		return push.Outcome{Result: push.Accepted}
	}
	o := push.Outcome{Result: push.Rejected}
	o.Error = fmt.Sprintf("HTTP %d %s", code, cmp.Or(http.StatusText(code), "(unknown status)"))
	o.Detail = s.scrubber.clean(string(body))
	if code == http.StatusTooManyRequests || code == http.StatusServiceUnavailable {
		o.RetryAfter = retryAfter(resp.Header)
	}
	if code == http.StatusTooManyRequests || o.RetryAfter > 0 {
		o.Result = push.Unavailable
	}
	return o
}

// retryAfter returns the delay that a response asks for, or 0.
func retryAfter(header http.Header) time.Duration {
	value := header.Get("Retry-After")
	seconds, err := strconv.ParseUint(value, 10, 32)
	if err == nil || errors.Is(err, strconv.ErrRange) { // ParseUint then returns its maximum
		return time.Duration(seconds) * time.Second
	}
	until, err := http.ParseTime(value)
	if err != nil {
		return 0
	}
	// The date is by the endpoint's clock, which can differ from this node's.
	now, err := http.ParseTime(header.Get("Date"))
	if err != nil {
		now = time.Now()
	}
	return max(0, until.Sub(now))
}
