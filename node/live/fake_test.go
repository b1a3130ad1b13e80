package live

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/net/callnet"
	"github.com/tapedeck/tapedeck/node"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// fakeHost answers requests by a function, on the loop's goroutine.
type fakeHost struct {
	env    node.Env
	answer func(core.Request) (call.ClientResult, *model.Error) // (nil, nil): never
	events chan core.Event                                      // all but requests; may be nil
	cutOff atomic.Bool                                          // it knows no leader of the cluster
}

func (h *fakeHost) Start(env node.Env) { h.env = env }
func (h *fakeHost) Close() error       { return nil }
func (h *fakeHost) Shard() *core.Shard { return core.New(core.Config{Self: "n1"}) }

func (h *fakeHost) DoJournal([]*node.JournalWork) func() { return nil }

func (h *fakeHost) Step(ev core.Event) {
	r, ok := ev.(core.Request)
	if !ok {
		if h.events != nil {
			h.events <- ev
		}
		return
	}
	if _, ok := r.Call.(*call.GetCluster); ok {
		leader := model.NodeID("n1")
		if h.cutOff.Load() {
			leader = ""
		}
		h.env.Reply(r.ID, &call.GetClusterResult{ClusterVersion: compat.Floor, Self: "n1", Nodes: []call.NodeStatus{
			{Node: testPeers[0]}, {Node: testPeers[1]}, // as configured
		}, Groups: []call.GroupStatus{
			{Group: model.Group{ID: model.MetaGroup, Kind: model.GroupMeta}, Leader: leader},
		}}, nil)
		return
	}
	if _, ok := r.Call.(*call.GetRouting); ok { // a node checks at startup whether it had a Kafka listener
		h.env.Reply(r.ID, &call.GetRoutingResult{}, nil)
		return
	}
	if _, ok := r.Call.(*call.GetPolicy); ok { // and whether the cluster has a policy that it does not enforce
		h.env.Reply(r.ID, &auth.Policy{}, nil)
		return
	}
	if h.answer == nil {
		return
	}
	if result, err := h.answer(r); result != nil || err != nil {
		h.env.Reply(r.ID, result, err)
	}
}

// fill makes other clients hold so much of a budget that a further one has room for the limit minus bytes.
func fill(b *admission.Budget, bytes int64) (release func()) {
	hold := b.Hold(engine.Principal("others"))
	hold.Force(int(bytes + bytes/4))
	return hold.Release
}

// roomyDisk is a data folder nobody touches.
type roomyDisk struct{ disk.FS }

func (roomyDisk) Free() (uint64, error) { return 1 << 40, nil }

var testPeers = []model.Node{{ID: "n1", Address: "127.0.0.1:1"}, {ID: "n2", Address: "127.0.0.1:2"}}

// startFake serves a node around a fake host.
func startFake(t *testing.T, h *fakeHost) *Node {
	t.Helper()
	return startFakeWith(t, h, Config{Peers: testPeers, FS: roomyDisk{},
		AllowedOrigins: []string{"localhost", "https://console.example"}})
}

// startFakeWith completes cfg for the node n1. Without Peers, the node has none.
func startFakeWith(t *testing.T, h *fakeHost, cfg Config) *Node {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	cfg.ID, cfg.Listener, cfg.Log = "n1", l, slog.New(slog.DiscardHandler)
	if cfg.Peers == nil {
		cfg.Peers = []model.Node{{ID: "n1", Address: l.Addr().String()}}
	}
	n, err := newNode(cfg)
	if err != nil {
		t.Fatal(err)
	}
	n.start(h)
	t.Cleanup(n.Kill)
	if err := n.WaitReady(t.Context()); err != nil {
		t.Fatal(err)
	}
	return n
}

func (n *Node) dial(options ...connecthttp.Option) *connect.Client {
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	client := &http.Client{Transport: &http.Transport{Protocols: protocols}}
	return connect.NewClient(connecthttp.NewTransport(client, n.URL(), options...))
}

// dialFrames is dial for calls that have connections of their own.
func (n *Node) dialFrames(t *testing.T) *connect.Client {
	frames := &callnet.Transport{Address: strings.TrimPrefix(n.URL(), "http://"), MaxBytes: 1 << 20, Other: noTransport{t}}
	t.Cleanup(frames.CloseIdleConnections)
	return connect.NewClient(frames)
}

// noTransport sees that no call takes another way.
type noTransport struct{ t *testing.T }

func (n noTransport) NewClientStream(_ context.Context, spec connect.Spec) (connect.ClientStream, error) {
	n.t.Errorf("%s is not called by frames", spec.Procedure)
	return nil, io.EOF
}

// byHTTPAndFrames tests what holds for each call, however it comes.
func byHTTPAndFrames(t *testing.T, test func(*testing.T, func(*Node) *connect.Client)) {
	t.Run("http", func(t *testing.T) { test(t, func(n *Node) *connect.Client { return n.dial() }) })
	t.Run("frames", func(t *testing.T) { test(t, func(n *Node) *connect.Client { return n.dialFrames(t) }) })
}

// post sends JSON the way curl does and returns status and body.
func post(t *testing.T, url, body string) (int, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	return do(t, req)
}

func do(t *testing.T, req *http.Request) (int, string) {
	t.Helper()
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return res.StatusCode, string(body)
}
