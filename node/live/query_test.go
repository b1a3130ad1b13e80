package live

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// plainCall sends "METHOD /path [body]" with optional pairs of header name and value.
func plainCall(t *testing.T, n *Node, line string, header ...string) (int, string) {
	t.Helper()
	parts := append(strings.SplitN(line, " ", 3), "")
	req, err := http.NewRequestWithContext(t.Context(), parts[0], n.URL()+parts[1], strings.NewReader(parts[2]))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	for pair := range slices.Chunk(header, 2) {
		req.Header.Set(pair[0], pair[1])
	}
	return do(t, req)
}

// startEcho starts a node that fails every call with NOT_FOUND and the call's fields as the message.
func startEcho(t *testing.T) *Node {
	return startFake(t, &fakeHost{answer: func(r core.Request) (call.ClientResult, *model.Error) {
		text, _ := json.Marshal(r.Call)
		return nil, model.Errorf(model.NotFound, "%s", strings.ReplaceAll(string(text), `"`, ""))
	}})
}

func TestPlainRoutesBindQueryParameters(t *testing.T) {
	n := startEcho(t)
	for _, c := range []struct {
		line   string
		status int
		want   string
	}{
		{"GET /v1/subscriptions?topic=a", 404, "Topic:a"},
		{"GET /v1/subscriptions?topic=a&_=1700000000", 404, "Topic:a"},
		{`POST /v1/subscriptions/a/b/seek?partitoins=1 {"latest":{}}`, 400, "unknown parameter"},
		{"DELETE /v1/topics/a?force=true", 404, "Force:true"},
		{"DELETE /v1/topics/a?force=false&topic=a", 404, "Force:false"},
		{"POST /v1/subscriptions/a/b/pull?max_messages=7 {}", 404, "MaxMessages:7"},
		{"POST /v1/subscriptions/a/b/pull?maxMessages=7&wait=2s", 404, "Wait:2000000000"},
		{`POST /v1/subscriptions/a/b/pull?maxMessages=7 {"maxMessages":8}`, 400, "conflicts"},
		{"POST /v1/subscriptions/a/b/pull?maxMessages=-1", 400, "not a valid uint32"},
		{"POST /v1/subscriptions/a/b/pull?wait.seconds=2", 400, "in the body"},
		{`POST /v1/subscriptions/a/b/seek?time=2026-01-01T00:00:00Z {"earliest":{}}`, 400, "combined with earliest"},
		{"DELETE /v1/topics/a?topic=b", 400, "conflicts"},
		{"DELETE /v1/topics/a?force=maybe", 400, "not a valid bool"},
		{"DELETE /v1/topics/a?force=true&force=false", 400, "2 times"},
		{"GET /v1/subscriptions?topic=%zz", 400, "query"},
		{"GET /v1/subscriptions?topic=%ff", 400, "not a valid string"},
	} {
		if status, body := plainCall(t, n, c.line); status != c.status || !strings.Contains(body, c.want) {
			t.Errorf("%s: got %d %.200s, want %d with %q", c.line, status, body, c.status, c.want)
		}
	}
}

func TestPlainRoutesHonorTheTimeoutHeader(t *testing.T) {
	waits := make(chan time.Duration, 8)
	n := startFake(t, &fakeHost{answer: func(r core.Request) (call.ClientResult, *model.Error) {
		if pull, ok := r.Call.(*call.Pull); ok {
			waits <- pull.Wait
			return &call.PullResult{}, nil
		}
		return nil, nil
	}})
	const pull = `POST /v1/subscriptions/a/b/pull {"wait":"200s"}`
	if status, body := plainCall(t, n, pull, "Connect-Timeout-Ms", "60000"); status != http.StatusOK {
		t.Fatalf("%d %s", status, body)
	}
	if wait := <-waits; wait >= time.Minute {
		t.Fatalf("a pull with a timeout of 1m waits for %v", wait)
	}
	for _, bad := range []string{"soon", "-1", "12345678901"} {
		if status, body := plainCall(t, n, pull, "Connect-Timeout-Ms", bad); status != http.StatusBadRequest {
			t.Errorf("timeout %q: %d %s", bad, status, body)
		}
	}
	status, body := plainCall(t, n, "GET /v1/topics", "Connect-Timeout-Ms", "5")
	if status != http.StatusGatewayTimeout || !strings.Contains(body, "deadline_exceeded") {
		t.Errorf("an unanswered call: %d %s", status, body)
	}
}

func TestHealthCheckOfAnUnknownService(t *testing.T) {
	status, body := plainCall(t, startEcho(t), `POST /grpc.health.v1.Health/Check {"service":"other"}`)
	if status != http.StatusNotFound || !strings.Contains(body, `"not_found"`) {
		t.Errorf("%d %s", status, body)
	}
}
