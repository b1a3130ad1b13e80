package pusher_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/testkit/memnet"
	"github.com/tapedeck/tapedeck/node/live"
	"github.com/tapedeck/tapedeck/node/live/pubsub"
	"github.com/tapedeck/tapedeck/node/livetest"
)

const (
	googleTopic        = "projects/shop/topics/orders"
	googleDeadLetters  = "projects/shop/topics/dead"
	googleSubscription = "projects/shop/subscriptions/hook"

	// These addresses exist only in the test's in-memory network.
	nodeAddress = "127.0.0.1:1"
	endpointURL = "http://127.0.0.1:2/hook?token=credential"
)

// post is a request that the endpoint has received.
type post struct {
	at     time.Time
	body   string
	signed bool
	status int
}

// incident is a node and an endpoint in virtual time. It has the topics shop.orders and shop.dead.
type incident struct {
	*client.Client
	t          *testing.T
	backend    live.Backend
	publisher  pubsubpb.PublisherClient
	subscriber pubsubpb.SubscriberClient
	rest       *http.Client
	ref        string // of the subscription

	mu      sync.Mutex
	respond func(body string) int
	posts   []post
	pulls   int
}

func inVirtualTime(t *testing.T, test func(*incident)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		process := memnet.New(func() time.Duration { return 0 }).Process("127.0.0.1")
		t.Cleanup(process.Kill)
		in := &incident{t: t}
		in.answer(http.StatusOK)
		endpoint := &http.Server{Handler: in}
		t.Cleanup(func() { _ = endpoint.Close() })
		listener := process.Listen("2")
		go func() { _ = endpoint.Serve(listener) }()

		livetest.StartWith(t, 1, livetest.Options{Configure: func(cfg *live.Config) {
			cfg.Peers[0].Address = nodeAddress
			cfg.Listener = process.Listen("1")
			cfg.Dial = process.Dial
			cfg.Push = live.PushConfig{Allow: []string{"loopback"}, Dial: process.Dial}
			cfg.Intercept = in.countPulls
			cfg.Adapter = func(b live.Backend) live.Adapter {
				in.backend = b
				return pubsub.Config{Partitions: 2}.Adapter(b)
			}
		}})
		in.Client = must(client.New(client.Config{Addresses: []string{nodeAddress}, Dial: process.Dial}))
		t.Cleanup(in.Close)
		conn := must(grpc.NewClient("passthrough:///"+nodeAddress, grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
				return process.Dial(ctx, "tcp", address)
			})))
		t.Cleanup(func() { _ = conn.Close() })
		in.rest = &http.Client{Transport: &http.Transport{DialContext: process.Dial}}
		t.Cleanup(in.rest.CloseIdleConnections)
		in.publisher, in.subscriber = pubsubpb.NewPublisherClient(conn), pubsubpb.NewSubscriberClient(conn)
		for _, name := range []string{googleTopic, googleDeadLetters} {
			must(in.publisher.CreateTopic(t.Context(), &pubsubpb.Topic{Name: name}))
		}
		test(in)
	})
}

func (in *incident) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	time.Sleep(5 * time.Millisecond)
	in.mu.Lock()
	defer in.mu.Unlock()
	status := in.respond(string(body))
	in.posts = append(in.posts, post{time.Now(), string(body), r.Header.Get("Webhook-Signature") != "", status})
	w.WriteHeader(status)
	_, _ = io.WriteString(w, r.URL.String()) // as error pages do
}

func (in *incident) countPulls(c call.Client, handle func() (call.ClientResult, *model.Error),
) (call.ClientResult, *model.Error) {
	if _, isPull := c.(*call.Pull); isPull {
		in.mu.Lock()
		in.pulls++
		in.mu.Unlock()
	}
	return handle()
}

func (in *incident) answer(status int) { in.answerBy(func(string) int { return status }) }

func (in *incident) answerBy(respond func(body string) int) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.respond = respond
}

// watch lets time pass, and returns the requests and the number of pulls since the last call.
func (in *incident) watch(d time.Duration) (posts []post, pulls int) {
	time.Sleep(d)
	in.mu.Lock()
	defer in.mu.Unlock()
	posts, in.posts = in.posts, nil
	pulls, in.pulls = in.pulls, 0
	return posts, pulls
}

func (in *incident) createNative(req *tapedeckv1.CreateSubscriptionRequest) {
	req.Topic, req.Name, req.Mode = "shop.orders", "hook", tapedeckv1.Mode_MODE_SHARED
	req.Push = &tapedeckv1.PushConfig{Url: new(endpointURL)}
	must(in.CreateSubscription(in.t.Context(), req))
	in.ref = "shop.orders/hook"
	time.Sleep(time.Second) // the worker starts
}

func (in *incident) publish(count int) {
	req := &pubsubpb.PublishRequest{Topic: googleTopic}
	for i := range count {
		req.Messages = append(req.Messages, &pubsubpb.PubsubMessage{Data: fmt.Append(nil, "m", i)})
	}
	must(in.publisher.Publish(in.t.Context(), req))
}

func (in *incident) get() *tapedeckv1.GetSubscriptionResponse {
	return must(in.GetSubscription(in.t.Context(), &tapedeckv1.GetSubscriptionRequest{Subscription: in.ref}))
}

func (in *incident) call(c call.Client) call.ClientResult {
	in.t.Helper()
	result, err := in.backend.Call(in.t.Context(), c, 0)
	if err != nil {
		in.t.Fatal(err)
	}
	return result
}

func (in *incident) deadLetters() uint64 {
	result := in.call(&call.GetSubscription{Subscription: in.ref}).(*call.GetSubscriptionResult)
	return result.Description.Health.DeadLetters
}

// expect checks the diagnosis and the push state.
func (in *incident) expect(cause tapedeckv1.DiagnosisCause, state tapedeckv1.PushState,
) *tapedeckv1.GetSubscriptionResponse {
	in.t.Helper()
	s := in.get()
	if s.GetDiagnosis().GetCause() != cause || s.GetPushStatus().GetState() != state {
		in.t.Errorf("want %v and %v, got %v and %v", cause, state, s.GetDiagnosis(), s.GetPushStatus())
	}
	return s
}

func (in *incident) expectDrained(mostDeadLetters uint64) {
	in.t.Helper()
	s := in.expect(tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_OK, tapedeckv1.PushState_PUSH_STATE_ACTIVE)
	if dead := in.deadLetters(); s.GetLag() > 0 || dead > mostDeadLetters {
		in.t.Errorf("the lag is %d, and there are %d dead letters", s.GetLag(), dead)
	}
}

func TestEndpointOutageIsDiagnosedAsFailing(t *testing.T) {
	inVirtualTime(t, func(in *incident) {
		in.createNative(&tapedeckv1.CreateSubscriptionRequest{MaxDeliveryAttempts: 2, DeadLetterTopic: "shop.dead"})
		for _, outage := range []struct {
			status      int
			state       tapedeckv1.PushState
			deadLetters uint64
		}{
			{http.StatusTooManyRequests, tapedeckv1.PushState_PUSH_STATE_PAUSED, 0},
			{http.StatusBadGateway, tapedeckv1.PushState_PUSH_STATE_PAUSED, call.BreakerBudget},
		} {
			status := outage.status
			in.answer(status)
			in.publish(20)
			for range 8 {
				time.Sleep(11 * time.Second)
				d := in.expect(tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_FAILING, outage.state).GetDiagnosis()
				want := fmt.Sprintf("HTTP %d %s", status, http.StatusText(status))
				if !strings.HasPrefix(d.GetLastError(), want) {
					in.t.Errorf("the diagnosis is %v, want the error %q", d, want)
				}
			}
			in.answer(http.StatusOK)
			time.Sleep(time.Minute)
			in.expectDrained(outage.deadLetters)
		}
	})
}

func TestCircuitBreakerSavesMessagesFromRejections(t *testing.T) {
	inVirtualTime(t, func(in *incident) {
		in.createNative(&tapedeckv1.CreateSubscriptionRequest{MaxDeliveryAttempts: 5, DeadLetterTopic: "shop.dead"})
		in.answer(http.StatusInternalServerError)
		in.publish(100)
		in.watch(10 * time.Second)
		if posts, pulls := in.watch(time.Minute); len(posts) == 0 || len(posts) > 61 || pulls > 3*60 {
			in.t.Errorf("%d requests and %d pulls in a minute with an open breaker", len(posts), pulls)
		}
		s := in.expect(tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_FAILING, tapedeckv1.PushState_PUSH_STATE_PAUSED)
		if reason := s.GetPushStatus().GetReason(); reason != "the circuit breaker is open" {
			in.t.Errorf("the reason is %q", reason)
		}
		text := s.GetDiagnosis().GetSummary()
		if !strings.Contains(text, "HTTP 500") || strings.Contains(text, "credential") {
			in.t.Errorf("the summary lacks the status, or quotes the URL: %s", text)
		}
		in.answer(http.StatusOK)
		time.Sleep(time.Minute)
		in.expectDrained(10)
	})
}

func TestPauseStopsRequestsWithoutPolling(t *testing.T) {
	inVirtualTime(t, func(in *incident) {
		in.createNative(&tapedeckv1.CreateSubscriptionRequest{})
		in.watch(5 * time.Second)
		if _, pulls := in.watch(time.Minute); pulls > 4 {
			in.t.Errorf("%d pulls in an idle minute", pulls)
		}
		in.call(&call.PauseSubscription{Subscription: in.ref})
		in.publish(20)
		// A peek that began before the pause can end once.
		if posts, pulls := in.watch(time.Minute); len(posts) > 0 || pulls > 6 {
			in.t.Errorf("%d requests and %d pulls in a paused minute", len(posts), pulls)
		}
		want := &tapedeckv1.PushStatus{Node: "n1", State: tapedeckv1.PushState_PUSH_STATE_BLOCKED,
			Reason: "the subscription is paused"}
		if got := in.get().GetPushStatus(); !proto.Equal(got, want) {
			in.t.Errorf("the status is %v", got)
		}
		in.call(&call.PauseSubscription{Subscription: in.ref, Resume: true})
		if posts, _ := in.watch(1500 * time.Millisecond); len(posts) != 20 {
			in.t.Errorf("%d requests after the pause", len(posts))
		}
		in.expectDrained(0)
	})
}
