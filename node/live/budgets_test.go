package live

import (
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/api/tapedeck/v1/tapedeckv1connect"
	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// startSmall starts a node with 512 MiB of memory and the fewest client connections.
func startSmall(t *testing.T, h *fakeHost) *Node {
	return startFakeWith(t, h, Config{FS: roomyDisk{}, Memory: 512 << 20, OpenFiles: 50})
}

func TestLargeRequestsLeaveMemoryForSmallOnes(t *testing.T) {
	byHTTPAndFrames(t, func(t *testing.T, dial func(*Node) *connect.Client) {
		h, _ := answering(&call.PublishResult{})
		n := startSmall(t, h)
		fill(n.control.Requests, 28<<20)
		c := tapedeckv1connect.NewPubSubServiceClient(dial(n))
		publish := func(size int) error {
			_, err := c.Publish(t.Context(), &tapedeckv1.PublishRequest{
				Topic: "a", Messages: []*tapedeckv1.Message{{Payload: make([]byte, size)}},
			})
			return err
		}
		if err := publish(100 << 10); err == nil || !strings.Contains(err.Error(), "32 MiB") {
			t.Errorf("a large request: %v", err)
		}
		if err := publish(100); err != nil {
			t.Errorf("a small request: %v", err)
		}
	})
}

func TestClientsCannotUseTheConnectionsOfPeersAndProbes(t *testing.T) {
	arrived := make(chan struct{}, 100)
	n := startSmall(t, &fakeHost{answer: func(r core.Request) (call.ClientResult, *model.Error) {
		if _, ok := r.Call.(*call.ListSnapshots); ok { // the node makes other calls itself
			arrived <- struct{}{}
		}
		return nil, nil
	}})
	list := func(c *connect.Client) error {
		_, err := tapedeckv1connect.NewAdminServiceClient(c).ListSnapshots(t.Context(), &tapedeckv1.ListSnapshotsRequest{})
		return err
	}
	var calls sync.WaitGroup
	t.Cleanup(calls.Wait)
	for range n.control.Budgets.ClientConns / 2 {
		for _, c := range []*connect.Client{n.dial(), n.dialFrames(t)} {
			calls.Go(func() { _ = list(c) })
			<-arrived
		}
	}
	for _, c := range []*connect.Client{n.dial(), n.dial(connecthttp.WithGRPC())} {
		if err := list(c); connect.CodeOf(err) != connect.CodeResourceExhausted {
			t.Errorf("one client too many: %v", err)
		}
	}
	status, body := plainCall(t, n, "POST /v1/topics/a/publish "+strings.Repeat(" ", 4<<20))
	if status != http.StatusTooManyRequests || !strings.Contains(body, "8 client connections") {
		t.Errorf("a plain route: %d %s", status, body)
	}
	if status, body := plainCall(t, n, "GET /healthz"); status != http.StatusOK {
		t.Errorf("health check: %d %s", status, body)
	}
	if _, body := plainCall(t, n, "GET /metrics"); !strings.Contains(body, `connections_refused_total{node="n1"} 3`) {
		t.Error("the metrics do not count three refusals")
	}
	peer, err := net.Dial("tcp", n.cfg.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = peer.Close() }()
	_, _ = io.WriteString(peer, "GET /tapedeck.v1.PeerService/Frames HTTP/1.1\r\nHost: n1\r\n"+
		"Upgrade: tapedeck-frames/1\r\nTapedeck-From: n2\r\nTapedeck-To: n1\r\n\r\n")
	if got, _ := io.ReadAll(io.LimitReader(peer, 12)); string(got) != "HTTP/1.1 101" {
		t.Errorf("a peer got %q", got)
	}
}

func TestOpenStreamsHaveABudget(t *testing.T) {
	h, _ := answering(&call.PublishResult{})
	n := startSmall(t, h)
	publish := func() error {
		_, err := tapedeckv1connect.NewPubSubServiceClient(n.dial(connecthttp.WithGRPC())).Publish(t.Context(),
			&tapedeckv1.PublishRequest{Topic: "a", Messages: []*tapedeckv1.Message{{}}})
		return err
	}
	others := n.control.Streams.Hold(engine.Client{})
	others.Force(n.control.Budgets.Streams * admission.StreamBytes)
	if err := publish(); err != nil {
		t.Errorf("beside a client that has the whole budget: %v", err)
	}
	others.Force(n.control.Budgets.Streams * admission.StreamBytes / 4)
	if err := publish(); err == nil || !strings.Contains(err.Error(), "2048 open HTTP/2 requests") {
		t.Errorf("without room: %v", err)
	}
}
