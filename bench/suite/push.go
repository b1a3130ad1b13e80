package main

import (
	"context"
	"encoding/json/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"sync/atomic"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/bench/internal/workload"
)

// pushConcurrency is a push subscription's default number of concurrent requests.
const pushConcurrency = 16

type pushBody struct {
	Payload []byte `json:"payload"`
}

func newEndpoint(handle func([]byte)) *httptest.Server {
	return httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body pushBody
		if err := json.UnmarshalRead(r.Body, &body); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		handle(body.Payload)
	}))
}

// servePush makes the subscription push to an endpoint in this process.
func (s *subscription) servePush(ctx, stop context.Context, handle func([]byte)) error {
	endpoint := newEndpoint(handle)
	defer endpoint.Close()
	_, err := s.client.UpdateSubscription(ctx, &tapedeckv1.UpdateSubscriptionRequest{Subscription: s.path,
		Push: &tapedeckv1.PushConfig{Url: &endpoint.URL}})
	if err != nil {
		return err
	}
	<-stop.Done()
	return s.awaitAcks(ctx)
}

// postPlainly is the limit for push. Its client is another process, as a node is.
func postPlainly(ctx context.Context, req *workload.Request, timer workload.Timer) error {
	var received atomic.Int64
	endpoint := newEndpoint(func([]byte) { received.Add(1) })
	defer endpoint.Close()
	self, err := os.Executable()
	if err != nil {
		return err
	}
	body, err := json.Marshal(pushBody{make([]byte, req.Spec.MessageBytes)})
	if err != nil {
		return err
	}
	return timer(func() (int, error) {
		cmd := exec.CommandContext(ctx, self, "post", endpoint.URL, string(body), req.Duration.String())
		cmd.Stderr = os.Stderr
		err := cmd.Run()
		return int(received.Load()), err
	})
}

// postRepeatedly is that process.
func postRepeatedly(url, body, duration string) error {
	d, err := time.ParseDuration(duration)
	if err != nil {
		return err
	}
	return repeat(pushConcurrency, d, func() error {
		_, err := post(context.Background(), url, []byte(body))
		return err
	})
}

// repeat has several callers call f again and again for a time.
func repeat(callers int, d time.Duration, f func() error) error {
	end := time.Now().Add(d)
	return workload.Parallel(callers, func(int) (err error) {
		for err == nil && time.Now().Before(end) {
			err = f()
		}
		return err
	})
}
