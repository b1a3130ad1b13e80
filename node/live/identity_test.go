package live

import (
	"net/http"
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

func TestEveryProtocolChecksTheClusterID(t *testing.T) {
	const own, other = "00000000000000aa", "00000000000000bb"
	var executed atomic.Int64
	n := startFake(t, &fakeHost{answer: func(core.Request) (call.ClientResult, *model.Error) {
		executed.Add(1)
		return nil, model.Errorf(model.NotFound, "reached the shard")
	}})
	callEveryProtocol(t, n, own, connect.CodeUnavailable) // the node has no cluster yet
	n.cluster.Store(new(own))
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

func TestRelayRecognizesAnotherCluster(t *testing.T) {
	view := func(id string, disk uint64) *tapedeckv1.GetClusterResponse {
		return &tapedeckv1.GetClusterResponse{
			ClusterId: id, Nodes: []*tapedeckv1.NodeInfo{{Disk: disk}}, Groups: []*tapedeckv1.GroupInfo{{}},
		}
	}
	for peer, want := range map[*tapedeckv1.GetClusterResponse]bool{
		view("a", 2): false, view("b", 1): true, view("", 1): false, view("", 2): true, {}: false,
	} {
		if got := differentClusters(view("a", 1), peer); got != want {
			t.Errorf("%v: got %v, want %v", peer, got, want)
		}
	}
}
