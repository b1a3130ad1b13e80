package pusher

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/push"
)

var message = &push.Message{PartitionOffset: call.PartitionOffset{Partition: 1, Offset: 7},
	AppendTime: 1e18, Attempt: 2,
	Message: batch.Message{Key: []byte("k"), Payload: []byte("hi"), EventTime: 2e18, Attributes: []batch.Attribute{
		{Name: "Authorization", Value: "forged"}, {Name: "bad name", Value: "x"}, {Name: "color", Value: "red"},
		{Name: "webhook_signature", Value: "forged"}}}}

// send posts the message with a new sender.
func send(t *testing.T, format model.PushFormat, timeout time.Duration, handler http.HandlerFunc) push.Outcome {
	t.Helper()
	return newSender(t, format, timeout, handler).Send(t.Context(), message)
}

// newSender starts a loopback server, to which the sender's dialer connects whatever the URL says.
// Without a handler, the dialer fails.
func newSender(t *testing.T, format model.PushFormat, timeout time.Duration, handler http.HandlerFunc) *webhookSender {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	sub := &model.Subscription{TopicName: "t", Name: "s", Settings: model.SubscriptionSettings{Push: model.Push{
		URL: "http://ann:hidden1@endpoint.test/in/hidden2?token=hidden%2F3", Format: format}}}
	s, err := newWebhookSender(webhookConfig{Subscription: sub, Timeout: timeout, Connections: 1,
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			if handler == nil || address != "endpoint.test:80" {
				return nil, errors.New("refused")
			}
			return new(net.Dialer).DialContext(ctx, network, server.Listener.Addr().String())
		}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

func TestARequestIsNotRepeatedWhenItsConnectionBreaks(t *testing.T) {
	for _, payload := range []string{"", "hi"} {
		var requests atomic.Int32
		s := newSender(t, model.PushRaw, time.Minute, func(http.ResponseWriter, *http.Request) {
			if requests.Add(1) == 2 {
				panic(http.ErrAbortHandler)
			}
		})
		m := &push.Message{Message: batch.Message{Payload: []byte(payload)}}
		s.Send(t.Context(), m) // net/http repeats requests only on reused connections
		o := s.Send(t.Context(), m)
		if o.Result != push.Ambiguous || !o.Broken || requests.Load() != 2 {
			t.Errorf("payload %q: %d requests for two posts, and the outcome %+v", payload, requests.Load(), o)
		}
	}
}

func TestAnIdempotencyKeyArrivesInOneRequest(t *testing.T) {
	for _, name := range []string{"Idempotency-Key", "x-idempotency-key"} {
		var requests atomic.Int32
		s := newSender(t, model.PushPubSubMetadata, time.Minute, func(_ http.ResponseWriter, r *http.Request) {
			if r.Header.Get(name) != "7" {
				t.Errorf("the headers are %v", r.Header)
			}
			if requests.Add(1) == 2 {
				panic(http.ErrAbortHandler)
			}
		})
		m := &push.Message{Message: batch.Message{Attributes: []batch.Attribute{{Name: name, Value: "7"}}}}
		s.Send(t.Context(), m)
		if o := s.Send(t.Context(), m); !o.Broken || requests.Load() != 2 {
			t.Errorf("%s: %d requests for two posts, and the outcome %+v", name, requests.Load(), o)
		}
	}
}

func TestAnIsolatedMessageGetsANewConnection(t *testing.T) {
	clients := make(chan string, 3)
	s := newSender(t, model.PushRaw, time.Minute, func(_ http.ResponseWriter, r *http.Request) {
		clients <- r.RemoteAddr
	})
	for _, isolated := range []bool{false, true, true} {
		s.Send(t.Context(), &push.Message{Isolated: isolated})
	}
	if a, b, c := <-clients, <-clients, <-clients; a == b || b == c {
		t.Errorf("the requests came from %s, %s and %s", a, b, c)
	}
}

func TestStatusDecidesTheResult(t *testing.T) {
	t.Setenv("HTTP_PROXY", "http://proxy.test:1")
	for status, want := range map[int]push.Result{200: push.Accepted, 204: push.Accepted, 307: push.Rejected,
		400: push.Rejected, 404: push.Rejected, 429: push.Unavailable, 500: push.Rejected, 503: push.Unavailable} {
		o := send(t, model.PushRaw, time.Minute, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/moved" {
				t.Error("a redirect was followed")
			}
			w.Header().Set("Location", "/moved")
			w.Header().Set("Retry-After", "3")
			w.WriteHeader(status)
		})
		if o.Result != want || (o.RetryAfter == 3*time.Second) != (status == 429 || status == 503) {
			t.Errorf("status %d: %+v", status, o)
		}
	}
}

func TestRetryAfterIsSecondsOrADate(t *testing.T) {
	const date = "Sun, 06 Nov 1994 08:49:00 GMT"
	for _, c := range []struct {
		value, date string
		least, most time.Duration
	}{
		{"40", date, 40 * time.Second, 40 * time.Second},
		{"99999999999999999999", date, time.Hour, math.MaxInt64},
		{"Sun, 06 Nov 1994 08:49:40 GMT", date, 40 * time.Second, 40 * time.Second},
		{"Sunday, 06-Nov-94 08:49:40 GMT", date, 40 * time.Second, 40 * time.Second},
		{time.Now().Add(time.Hour).UTC().Format(http.TimeFormat), "", 50 * time.Minute, time.Hour},
		{"Sun, 06 Nov 1994 08:48:00 GMT", date, 0, 0},
		{"-1", date, 0, 0},
		{"soon", date, 0, 0},
	} {
		o := send(t, model.PushRaw, time.Minute, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Date", c.date)
			w.Header().Set("Retry-After", c.value)
			w.WriteHeader(http.StatusTooManyRequests)
		})
		if o.RetryAfter < c.least || o.RetryAfter > c.most {
			t.Errorf("Retry-After %q with Date %q: got %v", c.value, c.date, o.RetryAfter)
		}
	}
}

// Google takes 102 for an ack. Here an endpoint that fails after it must get the message again.
func TestTheStatusAfter102DecidesTheResult(t *testing.T) {
	for status, want := range map[int]push.Result{206: push.Accepted, 500: push.Rejected} {
		o := send(t, model.PushPubSub, time.Minute, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusProcessing)
			w.WriteHeader(status)
		})
		if o.Result != want {
			t.Errorf("status 102, then %d: %+v", status, o)
		}
	}
}

func TestResponsesAreBounded(t *testing.T) {
	o := send(t, model.PushRaw, time.Minute, nil)
	if o.Result != push.Unavailable || o.Error != "cannot connect: refused" {
		t.Errorf("no connection: %+v", o)
	}
	o = send(t, model.PushRaw, 100*time.Millisecond, func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.ReadAll(r.Body)
		<-r.Context().Done()
	})
	if o.Result != push.Ambiguous && o.Result != push.Unavailable { // a busy machine may not even connect in time
		t.Errorf("no response: %+v", o)
	}
	o = send(t, model.PushRaw, time.Hour, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusBadRequest)
		for err := error(nil); err == nil; {
			_, err = io.WriteString(w, "endless\x1b\n")
		}
	})
	if o.Result != push.Rejected || len(o.Detail) > 2*maxErrorBytes || strings.ContainsAny(o.Detail, "\x1b\n") {
		t.Errorf("endless body: %+v", o)
	}
}

func TestEchoedCredentialsAreRemoved(t *testing.T) {
	o := send(t, model.PushRaw, time.Minute, func(w http.ResponseWriter, r *http.Request) {
		_, password, _ := r.BasicAuth()
		if password != "hidden1" {
			t.Errorf("password %q", password)
		}
		http.Error(w, fmt.Sprintln("cannot POST", r.RequestURI, r.URL.Path, r.URL.Query().Get("token"), password,
			r.Header.Get("Authorization")), http.StatusInternalServerError)
	})
	if want := "cannot POST REDACTED /in/REDACTED REDACTED REDACTED Basic REDACTED"; o.Detail != want {
		t.Errorf("got %q, want %q", o.Detail, want)
	}
}

func TestJSONBodyIsThePushMessageOfTheAPI(t *testing.T) {
	var got tapedeckv1.PushMessage
	err := errors.New("no request")
	send(t, model.PushJSON, time.Minute, func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		err = protojson.Unmarshal(body, &got)
	})
	text := fmt.Sprintln(got.GetSubscription(), got.GetPartition(), got.GetOffset(), got.GetAttempt(),
		string(got.GetKey()), string(got.GetPayload()), got.GetAttributes()["color"], got.GetAppendTime().GetSeconds(),
		got.GetEventTime().GetSeconds())
	if err != nil || text != "t/s 1 7 2 k hi red 1000000000 2000000000\n" {
		t.Errorf("got %q, %v", text, err)
	}
}

func TestHeadersOmitTheLongPartsOfAKafkaRecord(t *testing.T) {
	m := &push.Message{Message: batch.Message{Key: bytes.Repeat([]byte("k"), model.MaxKeyBytes+1),
		Attributes: []batch.Attribute{{Name: "tapedeck.kafka.1", Value: strings.Repeat("A", 1<<15)}}}}
	var size int
	measure := func(_ http.ResponseWriter, r *http.Request) { size = len(fmt.Sprint(r.Header)) }
	newSender(t, model.PushPubSubMetadata, time.Minute, measure).Send(t.Context(), m)
	if size == 0 || size > 1000 {
		t.Errorf("the headers have %d bytes", size)
	}
}

func TestAttributesCannotSetReservedHeaders(t *testing.T) {
	var header http.Header
	send(t, model.PushPubSubMetadata, time.Minute, func(_ http.ResponseWriter, r *http.Request) { header = r.Header })
	if header.Get("Color") != "red" || header.Get("X-Goog-Pubsub-Ordering-Key") != "k" ||
		strings.Contains(fmt.Sprint(header), "forged") {
		t.Errorf("headers %v", header)
	}
}

func TestAPayloadHasTheSubscriptionsContentType(t *testing.T) {
	for stated, want := range map[string]string{"": "application/octet-stream", "text/csv": "text/csv"} {
		for _, format := range []model.PushFormat{model.PushRaw, model.PushPubSubMetadata} {
			s := newSender(t, format, time.Minute, func(_ http.ResponseWriter, r *http.Request) {
				if got := r.Header.Get("Content-Type"); got != want {
					t.Errorf("format %d has the type %q, want %q", format, got, want)
				}
			})
			s.cfg.Subscription.Settings.PushContentType = stated
			if o := s.Send(t.Context(), message); o.Result != push.Accepted {
				t.Errorf("got %+v", o)
			}
		}
	}
}
