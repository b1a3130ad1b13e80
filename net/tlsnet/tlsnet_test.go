package tlsnet_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/net/tlsnet"
)

var (
	quiet = slog.New(slog.DiscardHandler)
	tcp   = new(net.Dialer).DialContext
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newCA(t *testing.T) *tlsnet.Authority { return must(tlsnet.OpenAuthority(t.TempDir())) }

func newNode(ca *tlsnet.Authority, id model.NodeID) (*tlsnet.Credentials, tlsnet.Files) {
	files := must(ca.IssueNode(id, nil, time.Hour))
	return must(tlsnet.Load(tlsnet.Config{Files: files}, id, quiet)), files
}

func read(path string) string { return string(must(os.ReadFile(path))) }

func write(path, text string) string { return must(path, os.WriteFile(path, []byte(text), 0o600)) }

// link is both ends of a connection.
type link struct {
	client, server net.Conn
	caller         tlsnet.Identity
}

// connect dials a new listener of server and exchanges a byte. It returns the client's error.
func connect(t *testing.T, server *tlsnet.Credentials, dial tlsnet.DialFunc) (link, error) {
	l := server.Listen(must(net.Listen("tcp", "127.0.0.1:0")))
	defer func() { _ = l.Close() }()
	return connectTo(t, l, l.Addr().String(), dial)
}

func connectTo(t testing.TB, l net.Listener, address string, dial tlsnet.DialFunc) (k link, err error) {
	accepted := make(chan net.Conn, 1)
	go func() {
		conn := must(l.Accept())
		_, _ = io.CopyN(conn, conn, 1)
		accepted <- conn
	}()
	if k.client, err = dial(t.Context(), "tcp", address); err == nil {
		t.Cleanup(func() { _ = k.client.Close() })
		must(k.client.Write([]byte("x")))
		if _, err = k.client.Read(make([]byte, 1)); err != nil {
			_ = k.client.Close()
		}
	}
	k.server = <-accepted
	t.Cleanup(func() { _ = k.server.Close() })
	k.caller = tlsnet.IdentityOf(tlsnet.ConnContext(t.Context(), k.server))
	return k, err
}

func (k link) open() bool {
	_, err := k.server.Write([]byte("x"))
	return err == nil
}

func TestHandshakeIdentifiesBothSides(t *testing.T) {
	ca, otherCA := newCA(t), newCA(t)
	n1, files := newNode(ca, "n1")
	n2, _ := newNode(ca, "n2")
	foreign, foreignFiles := newNode(otherCA, "n2")
	client := func(f tlsnet.Files, err error) tlsnet.DialFunc {
		f.CA = files.CA
		return must(tlsnet.DialClient(tcp, nil, must(f, err)))
	}
	for name, c := range map[string]struct {
		dial    tlsnet.DialFunc
		want    tlsnet.Identity
		failure string
	}{
		"plaintext":        {dial: tcp},
		"anonymous":        {client(tlsnet.Files{}, nil), tlsnet.Identity{Encrypted: true}, ""},
		"client named n2":  {client(ca.IssueClient("n2", time.Hour)), tlsnet.Identity{Encrypted: true, Principal: "n2"}, ""},
		"node":             {n2.DialPeer(tcp, "n1", tlsnet.HTTP1), tlsnet.Identity{Encrypted: true, Node: "n2"}, ""},
		"wrong node":       {dial: n2.DialPeer(tcp, "n3", tlsnet.HTTP1), failure: "belongs to node n1, not to node n3"},
		"untrusted server": {dial: foreign.DialPeer(tcp, "n1", tlsnet.HTTP1), failure: "unknown authority"},
		"untrusted caller": {dial: client(foreignFiles, nil), failure: "unknown certificate authority"},
		"expired client":   {dial: client(ca.IssueClient("old", -time.Minute)), failure: "expired"},
	} {
		k, err := connect(t, n1, c.dial)
		if k.caller != c.want || tlsnet.Rejected(err) != (c.failure != "") ||
			err != nil && (c.failure == "" || !strings.Contains(err.Error(), c.failure)) {
			t.Errorf("%s: got %+v, %v; want %+v, %q", name, k.caller, err, c.want, c.failure)
		}
	}
	if s := n1.Stats(); s.HandshakeFailures != 4 || s.PlaintextConns != 1 {
		t.Errorf("stats are %+v", s)
	}
}

func TestLoadExplainsUnusableFiles(t *testing.T) {
	ca := newCA(t)
	_, good := newNode(ca, "n1")
	_, n2 := newNode(ca, "n2")
	_, foreign := newNode(newCA(t), "n1")
	truncated := write(filepath.Join(t.TempDir(), "ca"), read(good.CA)+read(foreign.CA)[:200])
	for want, files := range map[string]tlsnet.Files{
		"belongs to node n2":     n2,
		"URI:tapedeck://node/n1": must(ca.IssueClient("n1", time.Hour)),
		"expired":                must(newCA(t).IssueNode("n1", nil, -time.Minute)),
		"is not the key of":      {CA: good.CA, Cert: good.Cert, Key: n2.Key},
		"unknown authority":      {CA: foreign.CA, Cert: good.Cert, Key: good.Key},
		"no certificate":         {CA: good.CA, Cert: good.Key, Key: good.Cert},
		"truncated":              {CA: truncated, Cert: good.Cert, Key: good.Key},
		"got PEM text":           {CA: good.CA, Cert: good.Cert, Key: read(good.Key)},
		"a CA bundle":            {Cert: good.Cert, Key: good.Key},
	} {
		if _, err := tlsnet.Load(tlsnet.Config{Files: files}, "n1", quiet); err == nil ||
			!strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestReloadReplacesTheAuthority(t *testing.T) {
	oldCA, nextCA := newCA(t), newCA(t)
	n1, files := newNode(oldCA, "n1")
	next := must(nextCA.IssueNode("n1", nil, 48*time.Hour))
	alice, nextAlice := must(oldCA.IssueClient("alice", time.Hour)), must(nextCA.IssueClient("alice", time.Hour))
	dial := must(tlsnet.DialClient(tcp, nil, alice))
	old := must(connect(t, n1, dial))
	change := func(path, text string, failing bool) link {
		t.Helper()
		write(path, text)
		n1.Poll()
		n1.Poll()
		k, err := connect(t, n1, dial)
		if err != nil || k.caller.Principal != "alice" || n1.Stats().ReloadFailing != failing {
			t.Fatalf("after changing %s: %v, %+v, %+v", path, err, k.caller, n1.Stats())
		}
		return k
	}
	change(files.CA, read(files.CA)+read(next.CA), false)
	change(files.Key, read(next.Key), true)
	change(files.Cert, read(next.Cert), false)
	change(alice.Key, read(nextAlice.Key), false)
	renewed := change(alice.Cert, read(nextAlice.Cert), false)
	if !old.open() || time.Until(n1.Stats().Expiry) < 47*time.Hour {
		t.Fatalf("the renewal closed a connection or had no effect: %+v", n1.Stats())
	}
	change(files.CA, "", true)
	change(files.CA, read(next.CA), false)
	if old.open() || !renewed.open() {
		t.Errorf("after removing the old CA: old is open: %v, renewed is open: %v", old.open(), renewed.open())
	}
}

type pipeListener struct {
	net.Listener
	conn net.Conn
}

func (l pipeListener) Accept() (net.Conn, error) { return l.conn, nil }

func TestExpiryClosesConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca, began := newCA(t), time.Now()
		n1, _ := newNode(ca, "n1")
		go n1.Watch(t.Context())
		here, there := net.Pipe()
		dial := must(tlsnet.DialClient(func(context.Context, string, string) (net.Conn, error) { return here, nil },
			nil, must(ca.IssueClient("alice", time.Minute))))
		k := must(connectTo(t, n1.Listen(pipeListener{conn: there}), "localhost:1", dial))
		_ = k.client.SetReadDeadline(began.Add(61 * time.Second))
		if _, err := k.client.Read(make([]byte, 1)); !errors.Is(err, io.EOF) || time.Since(began) < time.Minute {
			t.Errorf("the connection ended after %v: %v", time.Since(began), err)
		}
	})
}

type countedConn struct {
	*net.TCPConn
	writes, bytes atomic.Int64
}

func (c *countedConn) Write(p []byte) (int, error) {
	c.writes.Add(1)
	c.bytes.Add(int64(len(p)))
	return c.TCPConn.Write(p)
}

func peerLink(t *testing.T) (*tlsnet.Conn, *countedConn, net.Conn) {
	n1, _ := newNode(newCA(t), "n1")
	counted := new(countedConn)
	k := must(connect(t, n1, n1.DialPeer(func(ctx context.Context, network, address string) (net.Conn, error) {
		counted.TCPConn, _ = must(tcp(ctx, network, address)).(*net.TCPConn)
		return counted, nil
	}, "n1", tlsnet.HTTP1)))
	conn, _ := k.client.(*tlsnet.Conn)
	return conn, counted, k.server
}

func expectDelivery(t *testing.T, from *tlsnet.Conn, parts [][]byte, to net.Conn, want []byte) {
	t.Helper()
	sent := make(chan error)
	go func() { sent <- errors.Join(from.WriteBuffers(parts), from.Close()) }()
	got, err := io.ReadAll(to)
	if err = errors.Join(err, <-sent); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("received %d bytes that differ from the %d sent: %v", len(got), len(want), err)
	}
}

func TestWritesAreBatched(t *testing.T) {
	conn, counted, server := peerLink(t)
	var parts [][]byte
	for i := range 10_000 {
		size := i % 200
		if i%500 == 0 {
			size = 30 * i
		}
		parts = append(parts, bytes.Repeat([]byte{byte(i)}, size))
	}
	want := bytes.Join(parts, nil)
	expectDelivery(t, conn, parts, server, want)
	if size := int64(len(want)); counted.writes.Load() > size/100_000 || counted.bytes.Load() > size+size/100 {
		t.Errorf("%d bytes took %d writes and %d bytes on the wire", size, counted.writes.Load(), counted.bytes.Load())
	}
}

func TestTryWriteKeepsTheRest(t *testing.T) {
	conn, _, server := peerLink(t)
	var want []byte
	for i, sent := 0, true; sent; i++ { // until the socket is full
		frame := bytes.Repeat([]byte{byte(i)}, 30_001)
		want, sent = append(want, frame...), conn.TryWrite(frame)
	}
	expectDelivery(t, conn, nil, server, want)
}
