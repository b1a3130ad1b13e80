package live

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
)

func TestAnEmptyNameInAPathIsRefused(t *testing.T) {
	h, _ := answering(&call.PullResult{})
	n := startFake(t, h)
	for path, name := range map[string]string{
		"/v1/topics//publish": "topic", "/v1/subscriptions//m/pull": "topic", "/v1/subscriptions/o//pull": "name",
		"/v1/producers//open": "name",
	} {
		if status, body := post(t, n.URL()+path, `{}`); status != http.StatusBadRequest ||
			!strings.Contains(body, name+" is empty") {
			t.Errorf("%s: %d %s", path, status, body)
		}
	}
}

// TestARequestThatIsTooLongHearsSo sends all of it before it looks for an answer, as
// many clients do, by plain paths and by procedures.
func TestARequestThatIsTooLongHearsSo(t *testing.T) {
	h, _ := answering(&call.PullResult{})
	n := startFake(t, h)
	body := `{"messages":[{"payload":"` + strings.Repeat("AAAA", 10<<20) + `"}]}`
	for _, path := range []string{"/v1/topics/o/publish", "/tapedeck.v1.PubSubService/Publish"} {
		c, err := net.Dial("tcp", strings.TrimPrefix(n.URL(), "http://"))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := fmt.Fprintf(c, "POST %s HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\n"+
			"Content-Length: %d\r\n\r\n%s", path, len(body), body); err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		res, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		said, err := io.ReadAll(res.Body)
		if err != nil || res.StatusCode != http.StatusBadRequest || !strings.Contains(string(said), "send it in parts") {
			t.Errorf("%s: %d %s %v", path, res.StatusCode, said, err)
		}
	}
}

// half begins a request and sends less than its body. The server asks for that as the
// handler reads it, so that the handler is there.
func half(t *testing.T, n *Node, path, kind string, length int, body []byte) (net.Conn, *bufio.Reader) {
	t.Helper()
	c, err := net.Dial("tcp", strings.TrimPrefix(n.URL(), "http://"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	fmt.Fprintf(c, "POST %s HTTP/1.1\r\nHost: x\r\nContent-Type: %s\r\nContent-Length: %d\r\n"+
		"Expect: 100-continue\r\n\r\n", path, kind, length)
	r := bufio.NewReader(c)
	if res, err := http.ReadResponse(r, nil); err != nil || res.StatusCode != http.StatusContinue {
		t.Fatalf("%v %v", res, err)
	}
	if _, err := c.Write(body); err != nil {
		t.Fatal(err)
	}
	return c, r
}

// TestABodyThatNeverComesDoesNotHoldAStopUp: nobody waits for what a caller has
// not sent, and what was read already has no deadline any more.
func TestABodyThatNeverComesDoesNotHoldAStopUp(t *testing.T) {
	for path, kind := range map[string]string{
		"/v1/subscriptions/o/m/pull":            "application/json",
		"/tapedeck.v1.PubSubService/Pull":       "application/json",
		"/tapedeck.v1.PubSubService/StreamPull": "application/connect+json",
	} {
		h, _ := answering(&call.PullResult{})
		n := startFake(t, h)
		_, r := half(t, n, path, kind, 100, []byte(`{"memb`))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		began := time.Now()
		if err := n.Stop(ctx); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took > 20*time.Second {
			t.Errorf("%s: the stop took %v", path, took)
		}
		res, err := http.ReadResponse(r, nil)
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		if said, _ := io.ReadAll(res.Body); !strings.Contains(string(said), `"unavailable"`) {
			t.Errorf("%s: %d %s", path, res.StatusCode, said)
		}
	}
}

// A thousand callers that send eight megabytes each, slowly, must not take the memory.
func TestRequestsThatAreStillComingCount(t *testing.T) {
	h, _ := answering(&call.PublishResult{})
	n := startFake(t, h)
	const used = admission.MaxRequestBytes - 1<<20
	release := fill(n.control.Requests, used)
	for _, path := range []string{"/v1/topics/o/publish", "/tapedeck.v1.PubSubService/Publish"} {
		// The last byte exceeds the budget. Writing more would race with the refusal, which closes the connection.
		c, r := half(t, n, path, "application/json", 8<<20, bytes.Repeat([]byte(" "), admission.SmallRequestBytes+1))
		_ = c.SetReadDeadline(time.Now().Add(20 * time.Second))
		res, err := http.ReadResponse(r, nil)
		if err != nil {
			t.Errorf("%s: %v", path, err)
			continue
		}
		if said, _ := io.ReadAll(res.Body); !strings.Contains(string(said), "512 MiB of requests") {
			t.Errorf("%s: %d %s", path, res.StatusCode, said)
		}
	}
	if err := n.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	release()
	if left := n.control.Requests.Load(); left != 0 {
		t.Errorf("%d bytes are still counted after all calls", left)
	}
}
