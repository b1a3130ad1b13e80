package live

import (
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/api/tapedeck/v1/tapedeckv1connect"
	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk/journal"
	"github.com/tapedeck/tapedeck/disk/osdisk"
	"github.com/tapedeck/tapedeck/net/callnet"
)

// expectingClient sends a cluster id with every request.
type expectingClient struct {
	*http.Client
	id string
}

func (c expectingClient) Do(req *http.Request) (*http.Response, error) {
	req.Header.Set(model.ClusterIDHeader, c.id)
	return c.Client.Do(req)
}

// callEveryProtocol makes nine calls that expect a cluster id and must fail with a code.
func callEveryProtocol(t *testing.T, n *Node, id string, want connect.Code) {
	t.Helper()
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	http1 := expectingClient{http.DefaultClient, id}
	http2 := expectingClient{&http.Client{Transport: &http.Transport{Protocols: protocols}}, id}
	header := func() http.Header { return http.Header{model.ClusterIDHeader: {id}} }
	for name, transport := range map[string]connect.Transport{
		"connect":  connecthttp.NewTransport(http1, n.URL()),
		"grpc":     connecthttp.NewTransport(http2, n.URL(), connecthttp.WithGRPC()),
		"grpc-web": connecthttp.NewTransport(http1, n.URL(), connecthttp.WithGRPCWeb()),
		"callnet": &callnet.Transport{Address: n.cfg.Listener.Addr().String(), MaxBytes: 1 << 20, Header: header,
			Other: connecthttp.NewTransport(http1, n.URL())},
	} {
		service := tapedeckv1connect.NewPubSubServiceClient(connect.NewClient(transport))
		_, err := service.OpenProducer(t.Context(), &tapedeckv1.OpenProducerRequest{Name: "p"})
		if connect.CodeOf(err) != want {
			t.Errorf("%s call: got %v, want %v", name, err, want)
		}
		stream, err := service.StreamPull(t.Context(), &tapedeckv1.StreamPullRequest{Subscription: "t/s", Member: "m"})
		if err == nil {
			_, err = stream.Receive()
		}
		if connect.CodeOf(err) != want {
			t.Errorf("%s stream: got %v, want %v", name, err, want)
		}
	}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodDelete, n.URL()+"/v1/topics/t", nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header = header()
	if _, body := do(t, req); !strings.Contains(body, want.String()) {
		t.Errorf("plain route: got %s, want %v", body, want)
	}
}

// startIntercepted starts a real cluster of one node whose client requests call execute.
func startIntercepted(t *testing.T, execute func() (call.ClientResult, *model.Error)) *Node {
	t.Helper()
	dir := t.TempDir()
	files, err := osdisk.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = files.Close() })
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	n, err := Start(Config{ID: "n1", Peers: []model.Node{{ID: "n1", Address: l.Addr().String()}}, Listener: l,
		FS: files, Journal: journal.New(filepath.Join(dir, "journal")), Log: slog.New(slog.DiscardHandler),
		Intercept: func(call.Client, func() (call.ClientResult, *model.Error)) (call.ClientResult, *model.Error) {
			return execute()
		}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.Kill)
	if err := n.WaitReady(t.Context()); err != nil {
		t.Fatal(err)
	}
	return n
}

func TestEveryProtocolChecksTheClusterID(t *testing.T) {
	const other = "00000000000000bb"
	var executed atomic.Int64
	execute := func() (call.ClientResult, *model.Error) {
		executed.Add(1)
		return nil, model.Errorf(model.NotFound, "reached the shard")
	}
	withoutCluster := startFake(t, &fakeHost{answer: func(core.Request) (call.ClientResult, *model.Error) {
		return execute()
	}})
	callEveryProtocol(t, withoutCluster, other, connect.CodeUnavailable)

	n := startIntercepted(t, execute)
	own := n.engine.ClusterID(t.Context())
	callEveryProtocol(t, n, other, connect.CodeFailedPrecondition)
	if executed.Load() != 0 {
		t.Errorf("%d rejected calls reached the shard", executed.Load())
	}
	callEveryProtocol(t, n, own, connect.CodeNotFound)

	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, n.URL()+"/metrics", nil)
	if err != nil {
		t.Fatal(err)
	}
	const sample = `tapedeck_wrong_cluster_requests_total{node="n1"} 10` // nine calls and one upgrade
	if _, page := do(t, req); !strings.Contains(page, sample) {
		t.Errorf("the metrics lack %s", sample)
	}
}
