package nodecmd

import (
	"bytes"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk/journal"
	"github.com/tapedeck/tapedeck/node/live"
	"github.com/tapedeck/tapedeck/node/livetest"
)

func TestAuthenticationRestrictsPprofToLoopback(t *testing.T) {
	for address, allowed := range map[string]bool{"": true, "localhost:0": true, "[::1]:0": true, ":0": false} {
		c := ServeCmd{Pprof: address, serverAuthFlags: serverAuthFlags{AdminTokenFile: "file"}}
		if err := c.validateAuth(); (err == nil) != allowed {
			t.Errorf("--pprof %q: %v", address, err)
		}
	}
}

func TestPlaintextWarning(t *testing.T) {
	for _, c := range []struct {
		flags serverTLSFlags
		ip    string
		warns bool
	}{
		{serverTLSFlags{}, "127.0.0.1", false},
		{serverTLSFlags{}, "::", true},
		{serverTLSFlags{}, "10.0.0.1", true},
		{serverTLSFlags{TLSCert: "x"}, "::", false},
		{serverTLSFlags{TLSCert: "x", TLSAllowPlaintext: true}, "::1", true},
	} {
		var out bytes.Buffer
		c.flags.warnOfPlaintext(slog.New(slog.NewTextHandler(&out, nil)), &net.TCPAddr{IP: net.ParseIP(c.ip)})
		if strings.Contains(out.String(), "WARN") != c.warns {
			t.Errorf("%+v logged %q", c, &out)
		}
	}
}

func TestAddressesThatContradictEachOther(t *testing.T) {
	for _, c := range []struct {
		listen, peers string
		doubt         bool
	}{
		{"10.0.0.1:7070", "10.0.0.1:7070", false},
		{"10.0.0.1:7070", "10.0.0.1:7071", true},
		{"10.0.0.1:7070", "10.0.0.2:7070", true},
		{"127.0.0.1:7070", "10.0.0.1:7070", true}, // the default of --listen
		{"127.0.0.1:7070", "node1:7070", true},
		{"127.0.0.1:7070", "localhost:7070", false},
		{"localhost:7070", "node1:7070", true},
		{"localhost:7070", "127.0.0.1:7070", false},
		{"0.0.0.0:7070", "10.0.0.1:7070", false},
		{"[::]:7070", "node1:7070", false},
		{":7070", "node1:7070", false},
		{":7070", "node1:7071", true},
		{"node1:7070", "10.0.0.1:7070", false}, // a name may be anything
		{"127.0.0.1:0", "127.0.0.1:7070", false},
	} {
		got := elsewhere(c.listen, c.peers)
		if (got != "") != c.doubt || c.doubt && !strings.Contains(got, c.listen) {
			t.Errorf("--listen %s, --peers %s: %q", c.listen, c.peers, got)
		}
	}
}

func TestAFailedNodeEndsTheWaitForAll(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	peers := []model.Node{{ID: "n1", Address: l.Addr().String()}, {ID: "n2", Address: "127.0.0.1:1"}}
	n, err := StartNode(live.Config{ID: "n1", Peers: peers, Listener: l, Log: slog.New(slog.DiscardHandler)},
		t.TempDir(), journal.Own)
	if err != nil {
		t.Fatal(err)
	}
	defer n.Kill()
	c := &Cluster{Nodes: []*LocalNode{n}, failed: make(chan *LocalNode, 1)}
	c.failed <- n // as the other one would, for which this one waits
	if err := c.WaitReady(t.Context()); err == nil || !strings.Contains(err.Error(), "n1 stopped") {
		t.Fatal(err)
	}
}

func TestTemporaryFoldersAreRemovedOnce(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	var f folders
	a, err := f.make("a-")
	if err != nil {
		t.Fatal(err)
	}
	b, err := f.make("b-")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(b, "file"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := f.remove(a); err != nil || len(f.paths) != 1 {
		t.Errorf("%v, left are %v", err, f.paths)
	}
	f.removeAll()
	for _, dir := range []string{a, b} {
		if _, err := os.Stat(dir); err == nil {
			t.Errorf("%s is still there", dir)
		}
	}
}

func TestPubsubRequestsNameTheMissingFlag(t *testing.T) {
	t.Parallel()
	cluster := livetest.StartWith(t, 1, livetest.Options{Configure: func(cfg *live.Config) {
		cfg.Adapter = new(pubsubFlags).adapter()
	}})
	for _, path := range []string{"/v1/projects/shop/topics/orders:publish", "/google.pubsub.v1.Publisher/Publish"} {
		resp, err := http.Post("http://"+cluster.Addresses()[0]+path, "application/json", strings.NewReader("{}"))
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if err != nil || resp.StatusCode != http.StatusNotImplemented || !strings.Contains(string(body), "--pubsub") {
			t.Errorf("%s: got %d %.100s, %v; want 501 with --pubsub", path, resp.StatusCode, body, err)
		}
	}
}

func TestPeerListFindsTheNode(t *testing.T) {
	var l peerList
	for _, part := range []string{"n1=a:1", "n2=b:1"} {
		if err := l.add(part); err != nil {
			t.Fatal(err)
		}
	}
	if n, err := l.find("n2"); err != nil || n != (model.Node{ID: "n2", Address: "b:1"}) {
		t.Errorf("found %v, %v", n, err)
	}
	if _, err := l.find("n3"); err == nil || !strings.Contains(err.Error(), "lists n1, n2 but not --id n3") {
		t.Errorf("%v", err)
	}
}

func TestDevNamesTheNodesThatItLeavesOut(t *testing.T) {
	dir := t.TempDir()
	c, err := StartCluster([]string{"127.0.0.1:0", "127.0.0.1:0"}, ClusterData{Dir: dir, Journal: journal.Own}, nil,
		slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Stop(10 * time.Second); err != nil {
		t.Fatal(err)
	}
	if left := (&DevCmd{Data: dir, Nodes: 1}).leftOut(); strings.Join(left, " ") != "n2" {
		t.Errorf("left out are %v", left)
	}
	if left := (&DevCmd{Data: dir, Nodes: 3}).leftOut(); len(left) != 0 {
		t.Errorf("left out are %v", left)
	}
}
