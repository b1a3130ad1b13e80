//go:build integration

package pubsubtest

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2"
	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

const (
	pushSecret = "whsec_c2lnbmluZyBzZWNyZXQgZm9yIHRlc3Rz"
	pushKeys   = 100
)

type pushRequest struct {
	header http.Header
	body   []byte
}

// recordPushes starts an endpoint. The returned function waits for its next request.
func recordPushes(t *testing.T, code int, response string) (url string, next func() pushRequest) {
	requests := make(chan pushRequest, 100)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		requests <- pushRequest{r.Header, body}
		http.Error(w, response, code)
	}))
	t.Cleanup(server.Close)
	return server.URL, func() (r pushRequest) {
		select {
		case r = <-requests:
		case <-time.After(stepTimeout):
			t.Fatal("no push request")
		}
		return r
	}
}

func TestIntegrationPushConfig(t *testing.T) {
	t.Parallel()
	n := startDev(t)
	c, ctx := googleClient(t, n), stepContext(t)
	admin, publisher := c.SubscriptionAdminClient, createTopic(t, c, "orders")
	url, next := recordPushes(t, http.StatusOK, "")
	billing := subscription("billing", "orders")
	billing.PushConfig = &pubsubpb.PushConfig{PushEndpoint: url + "/push?token=1",
		AuthenticationMethod: &pubsubpb.PushConfig_OidcToken_{OidcToken: &pubsubpb.PushConfig_OidcToken{}}}
	_, err := admin.CreateSubscription(ctx, billing)
	if status.Code(err) != codes.Unimplemented || !strings.Contains(err.Error(), "oidc_token") {
		t.Fatalf("oidc_token: %v", err)
	}
	billing.PushConfig.AuthenticationMethod = nil
	subscriber := createSubscription(t, c, billing)
	message := func() *pubsub.Message {
		return &pubsub.Message{Data: []byte("lamp"), OrderingKey: "k", Attributes: map[string]string{"region": "eu"}}
	}
	id, err := publisher.Publish(ctx, message()).Get(ctx)
	check(t, err)
	var envelope struct {
		Message struct {
			Data                   []byte
			Attributes             map[string]string
			MessageID, OrderingKey string
			PublishTime            time.Time
		}
		Subscription string
	}
	check(t, json.Unmarshal(next().body, &envelope))
	if m := envelope.Message; string(m.Data) != "lamp" || m.Attributes["region"] != "eu" || m.MessageID != id ||
		m.OrderingKey != "k" || m.PublishTime.IsZero() || envelope.Subscription != billing.GetName() {
		t.Errorf("envelope %+v", envelope)
	}

	native := nativeClient(t, n)
	awaitAcknowledged(t, native)
	modify := &pubsubpb.ModifyPushConfigRequest{Subscription: billing.GetName(), PushConfig: billing.GetPushConfig()}
	modify.PushConfig.Wrapper = &pubsubpb.PushConfig_NoWrapper_{
		NoWrapper: &pubsubpb.PushConfig_NoWrapper{WriteMetadata: true}}
	check(t, admin.ModifyPushConfig(ctx, modify))
	got, err := admin.GetSubscription(ctx, &pubsubpb.GetSubscriptionRequest{Subscription: billing.GetName()})
	check(t, err)
	if p := got.GetPushConfig(); p.GetPushEndpoint() != url+"/push?token=1" || !p.GetNoWrapper().GetWriteMetadata() {
		t.Errorf("push_config %v", p)
	}
	awaitPushState(t, native, nativeBilling, tapedeckv1.PushState_PUSH_STATE_ACTIVE)
	publish(t, publisher, message())
	if r := next(); string(r.body) != "lamp" || r.header.Get("Region") != "eu" ||
		r.header.Get("X-Goog-Pubsub-Subscription-Name") != billing.GetName() {
		t.Errorf("unwrapped request: %v %s", r.header, r.body)
	}

	awaitAcknowledged(t, native)
	check(t, admin.ModifyPushConfig(ctx, &pubsubpb.ModifyPushConfigRequest{Subscription: billing.GetName()}))
	eventually(t, func(ctx context.Context) error { // the worker stops shortly after the change
		_, err := publisher.Publish(ctx, message()).Get(ctx)
		check(t, err)
		pulled, err := admin.Pull(ctx, &pubsubpb.PullRequest{Subscription: subscriber.String(), MaxMessages: 1,
			ReturnImmediately: true}) //nolint:staticcheck // Waiting would only slow the test.
		if err == nil && len(pulled.GetReceivedMessages()) == 0 {
			return io.EOF
		}
		return err
	})
}

func awaitPushState(t testing.TB, c *client.Client, ref string, want tapedeckv1.PushState,
) (got *tapedeckv1.PushStatus) {
	t.Helper()
	eventually(t, func(ctx context.Context) error {
		s, err := c.GetSubscription(ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: ref})
		if got = s.GetPushStatus(); err == nil && got.GetState() != want {
			return fmt.Errorf("the status is %v, not %v", got, want)
		}
		return err
	})
	return got
}

func TestIntegrationPushSignaturesAndDeadLetters(t *testing.T) {
	t.Parallel()
	n := startDev(t)
	run := func(command string) string {
		return output(t, nil, tapedeck, append(strings.Fields(command), "--server", n.endpoint(t))...)
	}
	const nextSecret = "whsec_dGhlIG5leHQgc2VjcmV0IGZvciB0ZXN0"
	file := filepath.Join(t.TempDir(), "secret")
	check(t, os.WriteFile(file, []byte(pushSecret+"\n"+nextSecret+"\n"), 0o600))
	url, next := recordPushes(t, http.StatusUnprocessableEntity, "unknown customer")
	run("topic create orders")
	run("topic create dead")
	run("subscription create orders/hook --mode shared --max-attempts 2 --dead-letter-topic dead " +
		"--push-url " + url + "/hook?token=hidden --push-secret-file " + file)
	native, ctx := nativeClient(t, n), stepContext(t)
	publishNumbered(t, native, 0, 1)
	first, second := next(), next()
	for _, secret := range []string{pushSecret, nextSecret} {
		verifier, err := standardwebhooks.NewWebhook(secret)
		check(t, err)
		check(t, verifier.Verify(first.body, first.header))
		if verifier.Verify(second.body, first.header) == nil {
			t.Error("the signature also fits another body")
		}
	}
	if first.header.Get("Webhook-Id") != second.header.Get("Webhook-Id") {
		t.Error("a retry has another ID")
	}
	dead, err := native.Fetch(ctx, client.FetchRequest{Topic: "dead", Wait: time.Minute})
	check(t, err)
	const want = "HTTP 422 Unprocessable Entity: unknown customer"
	if len(dead.Messages) != 1 || dead.Messages[0].Attributes["tapedeck.dead-letter.error"] != want {
		t.Errorf("dead letters: %+v", dead.Messages)
	}
	text := run("subscription get orders/hook")
	if t.Log(text); !strings.Contains(text, "HTTP 422") || !strings.Contains(text, "failing") ||
		strings.Contains(text, "hidden") {
		t.Error("the status lacks the error, or shows the token")
	}
}

// publishNumbered publishes the numbers [from, to) to the topic "orders", with keys in turn.
func publishNumbered(t testing.TB, c *client.Client, from, to int) {
	t.Helper()
	ctx := stepContext(t)
	producer, err := c.NewProducer(ctx, "orders")
	check(t, err)
	var messages []*client.Message
	for i := from; i < to; i++ {
		messages = append(messages, &client.Message{Key: fmt.Append(nil, i%pushKeys), Payload: fmt.Appendf(nil, "%0100d", i)})
	}
	_, err = producer.PublishBatch(ctx, messages)
	check(t, err)
	check(t, producer.Close(ctx))
}

func createPushSubscription(t testing.TB, c *client.Client, request *tapedeckv1.CreateSubscriptionRequest, url string) {
	t.Helper()
	request.Topic, request.Name, request.Mode, request.KeyOrdered = "orders", "hook", tapedeckv1.Mode_MODE_SHARED, true
	request.Push = &tapedeckv1.PushConfig{Url: &url, SigningSecret: new(pushSecret)}
	_, err := c.CreateSubscription(stepContext(t), request)
	check(t, err)
}

// flakyEndpoint accepts numbered messages unless a fault is set. A number may repeat. If it arrives before
// the lower numbers of its key were accepted, those must be dead letters.
type flakyEndpoint struct {
	t     *testing.T
	fault atomic.Pointer[http.HandlerFunc]

	mu                   sync.Mutex
	next                 [pushKeys]int
	accepted, duplicates int
	passedOver           []int
}

func (e *flakyEndpoint) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var m tapedeckv1.PushMessage
	body, err := io.ReadAll(r.Body)
	if err != nil || protojson.Unmarshal(body, &m) != nil {
		panic(http.ErrAbortHandler) // the sender was killed
	}
	if fault := e.fault.Load(); fault != nil {
		(*fault)(w, r)
		return
	}
	number, _ := strconv.Atoi(string(m.GetPayload()))
	e.mu.Lock()
	defer e.mu.Unlock()
	next := &e.next[number%pushKeys]
	for ; *next < number/pushKeys; *next++ {
		e.passedOver = append(e.passedOver, *next*pushKeys+number%pushKeys)
	}
	switch {
	case number/pushKeys < *next:
		e.duplicates++
	case number%97 == 0 && m.GetAttempt() == 1:
		w.WriteHeader(http.StatusInternalServerError)
	default:
		*next++
		e.accepted++
	}
}

func (e *flakyEndpoint) await(count int) {
	e.t.Helper()
	eventually(e.t, func(context.Context) error {
		e.mu.Lock()
		defer e.mu.Unlock()
		if e.accepted+len(e.passedOver) < count {
			return fmt.Errorf("%d of %d messages were accepted", e.accepted, count)
		}
		return nil
	})
}

// TestIntegrationPushFailover kills the worker's node during delivery and during an outage of the
// endpoint. Each of the three outages may make ten dead letters.
func TestIntegrationPushFailover(t *testing.T) {
	t.Parallel()
	const perPhase = 3000
	nodes := startCluster(t, 3, "--push-allow=loopback")
	native, endpoint := nativeClient(t, nodes...), &flakyEndpoint{t: t}
	server := httptest.NewServer(endpoint)
	t.Cleanup(server.Close)
	for _, topic := range []string{"orders", "dead"} {
		_, err := native.CreateTopic(stepContext(t), &tapedeckv1.CreateTopicRequest{Name: topic, Partitions: 3})
		check(t, err)
	}
	createPushSubscription(t, native, &tapedeckv1.CreateSubscriptionRequest{AckDeadline: durationpb.New(time.Second),
		MaxDeliveryAttempts: 5, DeadLetterTopic: "dead"}, server.URL)
	killWorker := func(s *tapedeckv1.PushStatus) *node {
		victim := nodes[s.GetNode()[1]-'1']
		victim.kill()
		return victim
	}
	published := 0
	for _, phase := range []struct {
		fault http.HandlerFunc
		kill  bool
	}{
		{func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }, false},
		{func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, false},
		{func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }, true},
	} {
		endpoint.fault.Store(&phase.fault)
		publishNumbered(t, native, published, published+perPhase)
		published += perPhase
		paused := awaitPushState(t, native, "orders/hook", tapedeckv1.PushState_PUSH_STATE_PAUSED)
		t.Logf("paused on %s: %s", paused.GetNode(), paused.GetLastError())
		if phase.kill {
			victim := killWorker(paused)
			paused = awaitPushState(t, native, "orders/hook", tapedeckv1.PushState_PUSH_STATE_PAUSED)
			victim.start(t)
			victim.awaitReady(t)
		}
		endpoint.fault.Store(nil)
		if endpoint.await(published - perPhase + 1); phase.kill {
			killWorker(paused)
		} else {
			endpoint.await(published)
		}
	}
	publishNumbered(t, native, published, published+perPhase)
	endpoint.await(published + perPhase)
	endpoint.mu.Lock()
	defer endpoint.mu.Unlock()
	dead := deadNumbers(t, native)
	if slices.Sort(endpoint.passedOver); len(dead) > 30 || !slices.Equal(endpoint.passedOver, dead) {
		t.Errorf("later messages of their keys came without %v, and the dead letters are %v", endpoint.passedOver, dead)
	}
	t.Logf("accepted %d messages in key order, and %d duplicates", endpoint.accepted, endpoint.duplicates)
}

// deadNumbers returns the messages in the topic dead, sorted.
func deadNumbers(t *testing.T, native *client.Client) (numbers []int) {
	for p := range uint32(3) {
		fetched, err := native.Fetch(stepContext(t), client.FetchRequest{Topic: "dead", Partition: p})
		check(t, err)
		for _, m := range fetched.Messages {
			number, err := strconv.Atoi(string(m.Payload))
			check(t, err)
			numbers = append(numbers, number)
		}
	}
	slices.Sort(numbers)
	return numbers
}

// BenchmarkPush drains a backlog of 100-byte messages with 100 ordered keys from three processes
// to an endpoint that responds at once, with signatures and the default concurrency.
func BenchmarkPush(b *testing.B) {
	native := nativeClient(b, startCluster(b, 3, "--push-allow=loopback")...)
	_, err := native.CreateTopic(stepContext(b), &tapedeckv1.CreateTopicRequest{Name: "orders", Partitions: 4})
	check(b, err)
	publishNumbered(b, native, 0, b.N)
	var requests atomic.Int64
	done := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if _, _ = io.Copy(io.Discard, r.Body); requests.Add(1) == int64(b.N) {
			close(done)
		}
	}))
	b.Cleanup(server.Close)
	b.ResetTimer()
	createPushSubscription(b, native, &tapedeckv1.CreateSubscriptionRequest{}, server.URL)
	select {
	case <-done:
	case <-time.After(stepTimeout):
		b.Fatalf("%d of %d requests arrived", requests.Load(), b.N)
	}
	eventually(b, func(ctx context.Context) error { // repeated requests must not pass for progress
		s, err := native.GetSubscription(ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: "orders/hook"})
		if err == nil && s.GetLag() > 0 {
			return fmt.Errorf("the lag is %d", s.GetLag())
		}
		return err
	})
	b.StopTimer()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "requests/s")
}
