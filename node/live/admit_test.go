package live

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect/v2"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/api/tapedeck/v1/tapedeckv1connect"
	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func allocatedBy(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

func gzipped(t *testing.T, data []byte) []byte {
	t.Helper()
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	if _, err := w.Write(data); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// serveDirectly passes a request to the node's handler and returns the response as text.
func serveDirectly(t *testing.T, n *Node, path, contentType, encoding string, body io.Reader) string {
	t.Helper()
	req := httptest.NewRequestWithContext(t.Context(), http.MethodPost, path, body)
	req.Header.Set("Content-Type", contentType)
	req.Header.Set("Content-Encoding", encoding)
	w := httptest.NewRecorder()
	n.server.Handler.ServeHTTP(w, req)
	return fmt.Sprintf("%v %.300s", w.Header(), w.Body)
}

// zeroReader is an endless body that counts how much of it was read.
type zeroReader struct{ read int }

func (z *zeroReader) Read(p []byte) (int, error) {
	clear(p)
	z.read += len(p)
	return len(p), nil
}

func TestHealthCheckRefusesLargeBodies(t *testing.T) {
	const path = "/grpc.health.v1.Health/Check"
	n := startFake(t, &fakeHost{})
	for _, c := range []struct{ contentType, prefix, want string }{
		{"application/proto", "", "resource_exhausted"},
		{"application/json", "", "resource_exhausted"},
		{"application/grpc", "\x00\x0b\xeb\xc2\x00", "too large"},
		{"application/grpc-web", "\x00\x0b\xeb\xc2\x00", "too large"},
	} {
		var zeros zeroReader
		var got string
		allocated := allocatedBy(func() {
			got = serveDirectly(t, n, path, c.contentType, "",
				io.MultiReader(strings.NewReader(c.prefix), io.LimitReader(&zeros, 200e6)))
		})
		if zeros.read > 64<<10 || allocated > 4<<20 || !strings.Contains(got, c.want) {
			t.Errorf("%s: read %d bytes, allocated %d, response %q", c.contentType, zeros.read, allocated, got)
		}
	}
	got := serveDirectly(t, n, path, "application/proto", "gzip", bytes.NewReader(gzipped(t, make([]byte, 2<<20))))
	if !strings.Contains(got, "resource_exhausted") {
		t.Errorf("gzip: %q", got)
	}
}

func abortingHost(seen func()) *fakeHost {
	return &fakeHost{answer: func(core.Request) (call.ClientResult, *model.Error) {
		seen()
		return nil, model.Errorf(model.Aborted, "reached the core")
	}}
}

func TestLongListsAreRefusedBeforeDecoding(t *testing.T) {
	const publish, ack = "/tapedeck.v1.PubSubService/Publish", "/tapedeck.v1.PubSubService/Ack"
	n := startFake(t, abortingHost(func() {}))
	binary := bytes.Repeat([]byte{0x12, 0}, 1e6)
	text := []byte(`{"messages":[{"attributes":{"a\"":"\\"}},` + strings.Repeat("{},", 1e6) + "{}]}")
	for _, c := range []struct {
		path, contentType, encoding string
		body                        []byte
	}{
		{publish, "application/proto", "", binary},
		{publish, "application/proto", "gzip", gzipped(t, binary)},
		{publish, "application/grpc-web", "", append([]byte("\x00\x00\x1e\x84\x80"), binary...)},
		{publish, "application/json", "", text},
		{"/v1/topics/orders/publish", "application/json", "", text},
		{ack, "application/json", "", []byte(`{"offsets":[{"offsets":[` + strings.Repeat("1,", 1e6) + "1]}]}")},
	} {
		var got string
		allocated := allocatedBy(func() {
			got = serveDirectly(t, n, c.path, c.contentType, c.encoding, bytes.NewReader(c.body))
		})
		if !strings.Contains(got, "list entries") || allocated > 32<<20 || n.control.Requests.Load() != 0 {
			t.Errorf("%s %s %s: allocated %d bytes, %d still charged, response %q",
				c.path, c.contentType, c.encoding, allocated, n.control.Requests.Load(), got)
		}
	}
	// Punctuation inside a string is no list.
	got := serveDirectly(t, n, publish, "application/json", "",
		strings.NewReader(`{"messages":[{"attributes":{"a":"\"[`+strings.Repeat(",", 1e6)+`"}}]}`))
	if !strings.Contains(got, "reached the core") {
		t.Error(got)
	}
}

func TestRequestsAreChargedByDecodedSize(t *testing.T) {
	byHTTPAndFrames(t, func(t *testing.T, dial func(*Node) *connect.Client) {
		var node atomic.Pointer[Node]
		var charged atomic.Int64
		node.Store(startFake(t, abortingHost(func() { charged.Store(node.Load().control.Requests.Load()) })))
		c := tapedeckv1connect.NewPubSubServiceClient(dial(node.Load()))
		ack := func(subscription string, offsets int) connect.Code {
			_, err := c.Ack(t.Context(), &tapedeckv1.AckRequest{Subscription: subscription,
				Offsets: []*tapedeckv1.AckOffsets{{Offsets: make([]uint64, offsets)}}})
			return connect.CodeOf(err)
		}
		if code := ack("a/b", 100_000); code != connect.CodeAborted || charged.Load() < 100_000*16 {
			t.Errorf("100,000 offsets: %v, %d bytes charged", code, charged.Load())
		}
		if code := ack("a/b", 1e6); code != connect.CodeInvalidArgument {
			t.Errorf("a million offsets: %v", code)
		}
		if code := ack(strings.Repeat("a", 1e6), 1); code != connect.CodeInvalidArgument {
			t.Errorf("a name of 1 MB: %v", code)
		}
		if ack("a/b", 1); charged.Load() > 2e6 {
			t.Errorf("%d bytes remain charged", charged.Load())
		}
	})
}
