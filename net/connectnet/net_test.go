package connectnet

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"testing"
	"weak"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/net/tlsnet"
)

// end is one node's transport with its listener.
type end struct {
	net     *Net
	server  *http.Server
	packets chan []byte
	downs   chan model.NodeID
	said    lines // what an operator sees
}

// lines are a log's.
type lines chan string

// Write implements io.Writer.
func (l lines) Write(line []byte) (int, error) {
	l <- string(line)
	return len(line), nil
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// both runs a test over frames, and over Connect's streams with peers that take
// no frames.
func both(t *testing.T, test func(*testing.T, *world)) {
	t.Run("frames", func(t *testing.T) { test(t, &world{mount: (*Net).Mount}) })
	t.Run("streams", func(t *testing.T) { test(t, &world{mount: (*Net).mountStream}) })
}

// world is how the nodes of a test are served.
type world struct {
	mount     func(*Net, *http.ServeMux)
	configure func(*Config) // may be nil
}

func (w *world) start(t *testing.T, self model.NodeID, l net.Listener, peers []model.Node) *end {
	t.Helper()
	e := &end{
		packets: make(chan []byte, 10_000), downs: make(chan model.NodeID, 10_000), said: make(lines, 10_000),
	}
	cfg := Config{
		Self: self, Peers: peers, Log: slog.New(slog.NewTextHandler(e.said, nil)),
		Deliver: func(_ model.NodeID, packet []byte) { e.packets <- packet },
		Down: func(peer model.NodeID) {
			select {
			case e.downs <- peer:
			default:
			}
		},
	}
	if w.configure != nil {
		w.configure(&cfg)
	}
	e.net = New(cfg)
	mux := http.NewServeMux()
	w.mount(e.net, mux)
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	protocols.SetUnencryptedHTTP2(true)
	e.server = &http.Server{Handler: mux, Protocols: protocols, HTTP2: HTTP2(), ConnContext: tlsnet.ConnContext}
	var done sync.WaitGroup
	done.Go(func() { _ = e.server.Serve(cfg.TLS.Listen(l)) })
	t.Cleanup(func() { e.stop(); done.Wait() })
	return e
}

func (e *end) stop() {
	e.net.Close()
	_ = e.server.Close()
}

func (w *world) pair(t *testing.T) (a, b *end, nodes []model.Node) {
	la, lb := listen(t), listen(t)
	nodes = []model.Node{{ID: "n1", Address: la.Addr().String()}, {ID: "n2", Address: lb.Addr().String()}}
	return w.start(t, "n1", la, nodes), w.start(t, "n2", lb, nodes), nodes
}

// sendUntil repeats a probe until it arrives: what is sent before the stream is
// up may be dropped. What else arrives is skipped.
func sendUntil(t *testing.T, from, to *end, id model.NodeID, probe string) {
	t.Helper()
	for {
		from.net.Send(id, [][]byte{[]byte(probe)})
		select {
		case got := <-to.packets:
			if string(got) == probe {
				return
			}
		case <-from.downs:
		case <-t.Context().Done():
			t.Fatal("the probe never arrived")
		}
	}
}

func TestPacketsArriveInOrderBothWays(t *testing.T) { both(t, packetsArrive) }

func packetsArrive(t *testing.T, w *world) {
	a, b, _ := w.pair(t)
	sendUntil(t, a, b, "n2", "up")
	sendUntil(t, b, a, "n1", "up")
	big := bytes.Repeat([]byte("x"), 3*frameBytes)
	const count = 500
	for i := range count {
		a.net.Send("n2", [][]byte{[]byte("#"), fmt.Append(nil, i)})
		b.net.Send("n1", [][]byte{[]byte("#"), fmt.Append(nil, i)})
	}
	a.net.Send("n2", [][]byte{big[:10], nil, big[10:]})
	a.net.Send("n2", [][]byte{})
	for _, e := range []*end{a, b} {
		for i := range count {
			got := <-e.packets
			for string(got) == "up" {
				got = <-e.packets
			}
			if want := fmt.Sprint("#", i); string(got) != want {
				t.Fatalf("packet %d is %.20q, not %q", i, got, want)
			}
		}
	}
	if got := <-b.packets; !bytes.Equal(got, big) {
		t.Fatalf("the packet of %d bytes arrived with %d", len(big), len(got))
	}
	if got := <-b.packets; len(got) != 0 {
		t.Fatalf("the empty packet arrived with %d bytes", len(got))
	}
}

func TestALostPeerIsReportedAndReconnected(t *testing.T) { both(t, lostPeer) }

func lostPeer(t *testing.T, w *world) {
	a, b, nodes := w.pair(t)
	sendUntil(t, a, b, "n2", "up")
	sendUntil(t, b, a, "n1", "up")
	for len(a.downs) > 0 {
		<-a.downs
	}
	b.stop()
	if got := <-a.downs; got != "n2" {
		t.Fatalf("down names %q", got)
	}
	for _, want := range []string{"connected to a peer", "a peer cannot be reached"} {
		if got := <-a.said; !strings.Contains(got, want) || !strings.Contains(got, "peer=n2") {
			t.Errorf("the log has %q, not %q", got, want)
		}
	}
	l, err := net.Listen("tcp", nodes[1].Address)
	if err != nil {
		t.Fatal(err)
	}
	b = w.start(t, "n2", l, nodes)
	sendUntil(t, a, b, "n2", "again")
	sendUntil(t, b, a, "n1", "again")
}

func TestAStrangerIsHeardAndAnsweredOnceItsAddressIsKnown(t *testing.T) { both(t, stranger) }

func stranger(t *testing.T, w *world) {
	la, lb := listen(t), listen(t)
	a := w.start(t, "n1", la, nil)
	b := w.start(t, "n2", lb, []model.Node{{ID: "n1", Address: la.Addr().String()}})
	sendUntil(t, b, a, "n1", "may I join?")
	a.net.Send("n2", [][]byte{[]byte("lost: nobody knows where n2 is")})
	a.net.SetPeer(model.Node{ID: "n1", Address: la.Addr().String()}) // itself is no peer
	a.net.SetPeer(model.Node{ID: "n2"})                              // without an address there is nothing to send to
	if got := a.net.Peers(); len(got) != 0 {
		t.Fatalf("peers without an address: %v", got)
	}
	a.net.SetPeer(model.Node{ID: "n2", Address: lb.Addr().String()})
	sendUntil(t, a, b, "n2", "yes")
}

func TestAPeerThatMovedIsFoundAtItsNewAddress(t *testing.T) { both(t, moved) }

func moved(t *testing.T, w *world) {
	a, b, _ := w.pair(t)
	sendUntil(t, a, b, "n2", "up")
	l := listen(t)
	moved := w.start(t, "n2", l, []model.Node{{ID: "n1", Address: "127.0.0.1:1"}})
	a.net.SetPeer(model.Node{ID: "n2", Address: l.Addr().String()})
	sendUntil(t, a, moved, "n2", "here")
}

// Machines that come and go under other names would be dialed for ever.
func TestAForgottenPeerIsNotDialed(t *testing.T) { both(t, forgotten) }

func forgotten(t *testing.T, w *world) {
	a, b, nodes := w.pair(t)
	sendUntil(t, a, b, "n2", "up")
	a.net.SetPeer(model.Node{ID: "n2"})
	if got := a.net.Peers(); len(got) != 0 {
		t.Fatalf("it still has %v", got)
	}
	a.net.done.Wait() // nobody dials any more
	a.net.SetPeer(nodes[1])
	sendUntil(t, a, b, "n2", "again")
}

// Two addresses that were mixed up look like nodes that are down, unless it is said.
func TestARefusalIsSaidOnce(t *testing.T) { both(t, refusal) }

func refusal(t *testing.T, w *world) {
	l := listen(t)
	w.start(t, "n3", l, nil)
	a := w.start(t, "n1", listen(t), []model.Node{{ID: "n2", Address: l.Addr().String()}})
	for range 5 {
		<-a.downs
	}
	a.stop()
	close(a.said)
	times := 0
	for got := range a.said {
		if strings.Contains(got, "level=WARN") && strings.Contains(got, "check --peers on both") {
			times++
		}
	}
	if times != 1 {
		t.Errorf("it is said %d times", times)
	}
}

func TestANodeWithoutAProperNameIsRefused(t *testing.T) {
	w := &world{mount: (*Net).Mount}
	l := listen(t)
	a := w.start(t, "n1", l, nil)
	for _, name := range []string{"n1", "", "N 2"} {
		if _, err := (receiver{a.net}).admit(name, "n1"); err == nil {
			t.Errorf("%q was let in", name)
		}
	}
	for _, c := range []struct {
		name, from, to, upgrade string
		status                  int
	}{
		{"another node's peer", "n2", "n3", framesProtocol, http.StatusConflict},
		{"a name that cannot be", "N 2", "n1", framesProtocol, http.StatusForbidden},
		{"somebody's browser", "", "", "", http.StatusUpgradeRequired},
	} {
		url := "http://" + l.Addr().String() + framesPath
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Connection", "Upgrade")
		req.Header.Set("Upgrade", c.upgrade)
		req.Header.Set(fromHeader, c.from)
		req.Header.Set(toHeader, c.to)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if resp.StatusCode != c.status {
			t.Errorf("%s is answered %s, not %d", c.name, resp.Status, c.status)
		}
	}
}

// Neither more than a frame may hold, nor words before the acceptance, are taken.
// upgraded is a connection to node n1, which listens at l, as node n2 makes it.
func upgraded(t *testing.T, l net.Listener) (net.Conn, *bufio.Reader) {
	t.Helper()
	p := &peer{id: "n1", address: l.Addr().String(), net: &Net{cfg: Config{Self: "n2"}}}
	conn, r, err := p.upgrade(t.Context(), func() {})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn, r
}

func TestWhatIsNoFrameEndsTheConnection(t *testing.T) {
	w := &world{mount: (*Net).Mount}
	l := listen(t)
	a := w.start(t, "n1", l, nil)
	for name, bytes := range map[string][]byte{"too long": {0, 0, 0, 0x7f}, "cut short": {9, 0, 0, 0, 1}} {
		conn, r := upgraded(t, l)
		if _, err := conn.Write(bytes); err != nil {
			t.Fatal(err)
		}
		if name == "cut short" {
			if err := conn.(*net.TCPConn).CloseWrite(); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := r.ReadByte(); err == nil {
			t.Errorf("a frame that is %s is answered", name)
		}
		if got := <-a.downs; got != "n2" {
			t.Errorf("down names %q", got)
		}
	}
	if len(a.packets) > 0 {
		t.Errorf("%d packets were made of it", len(a.packets))
	}
}

func TestAPingIsAnswered(t *testing.T) {
	w := &world{mount: (*Net).Mount}
	l := listen(t)
	w.start(t, "n1", l, nil)
	conn, r := upgraded(t, l)
	for range 3 {
		if err := (&peer{}).ping(conn); err != nil {
			t.Fatal(err)
		}
		if _, err := r.ReadByte(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestAFullQueueDropsAndSaysSoOnce(t *testing.T) {
	var downs int
	p := &peer{id: "n2", wake: make(chan struct{}, 1), net: &Net{cfg: Config{
		Log: slog.New(slog.DiscardHandler), Down: func(model.NodeID) { downs++ }}}}
	packet := make([]byte, 1<<20)
	for range queueBytes/len(packet) + 5 {
		p.push([][]byte{packet})
	}
	if p.bytes > queueBytes || len(p.queue) != queueBytes/len(packet)-1 {
		t.Fatalf("%d packets of %d bytes in all are queued", len(p.queue), p.bytes)
	}
	if downs != 1 {
		t.Fatalf("%d times down for one overflow", downs)
	}
	queued := len(p.queue)
	for _, frame := p.take(); frame != nil; _, frame = p.take() {
		queued -= len(frame)
	}
	if queued != 0 || p.bytes != 0 {
		t.Fatalf("after taking all, %d packets and %d bytes are missing", queued, p.bytes)
	}
}

// A coordinator's state has 32 MiB and more when it is full, and goes in one packet.
func TestThePacketLongestTakenIsSentBesideOthers(t *testing.T) {
	p := &peer{id: "n2", wake: make(chan struct{}, 1), net: &Net{cfg: Config{
		Log: slog.New(slog.DiscardHandler), Down: func(model.NodeID) { t.Error("a packet was dropped") }}}}
	p.push([][]byte{make([]byte, 1<<20)})
	p.push([][]byte{make([]byte, readMaxBytes)})
	if len(p.queue) != 2 {
		t.Fatalf("%d packets are queued", len(p.queue))
	}
}

// drain is a connection that takes everything.
type drain struct{ net.Conn }

func (drain) Write(b []byte) (int, error) { return len(b), nil }

// A queue that never empties, as to a node that catches up, keeps its list for a long time.
func TestWhatWasSentIsLetGo(t *testing.T) {
	for name, send := range map[string]func([][][]byte) error{
		"frames":  func(packets [][][]byte) error { return writeFrames(drain{}, nil, packets) },
		"streams": func(packets [][][]byte) error { joined(packets); return nil },
	} {
		p := &peer{id: "n2", wake: make(chan struct{}, 1), net: &Net{}}
		sent := func() weak.Pointer[byte] {
			packet := make([]byte, frameBytes)
			p.push([][]byte{packet})
			return weak.Make(&packet[0])
		}()
		p.push([][]byte{[]byte("it waits")})
		_, packets := p.take()
		if err := send(packets); err != nil {
			t.Fatal(err)
		}
		runtime.GC()
		if sent.Value() != nil {
			t.Errorf("%s: a packet that was sent is still in memory", name)
		}
		if p.bytes == 0 {
			t.Error("nothing waits any more: the test shows nothing")
		}
	}
}

// Over a slow link a long packet takes far longer than a silence may last.
func TestEachPieceOfALongPacketIsAnswered(t *testing.T) {
	w := &world{mount: (*Net).Mount}
	l := listen(t)
	a := w.start(t, "n1", l, nil)
	conn, r := upgraded(t, l)
	const pieces = 3
	frame := binary.LittleEndian.AppendUint32(nil, pieces*pieceBytes)
	for i := range pieces {
		if _, err := conn.Write(append(frame, make([]byte, pieceBytes)...)); err != nil {
			t.Fatal(err)
		}
		frame = nil
		if i == pieces-1 {
			break
		}
		if _, err := r.ReadByte(); err != nil {
			t.Fatal(err)
		}
	}
	if got := len(<-a.packets); got != pieces*pieceBytes {
		t.Fatalf("%d bytes arrived", got)
	}
}

// Nor are there pings while short packets fill a slow link.
func TestPacketsWithoutAPauseAreAnswered(t *testing.T) {
	w := &world{mount: (*Net).Mount}
	l := listen(t)
	w.start(t, "n1", l, nil)
	conn, r := upgraded(t, l)
	const short = pieceBytes / 8
	frame := append(binary.LittleEndian.AppendUint32(nil, short), make([]byte, short)...)
	for range 2 {
		for range 8 {
			if _, err := conn.Write(frame); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := r.ReadByte(); err != nil {
			t.Fatal(err)
		}
	}
}
