// Package connectnet carries packets between nodes: in frames over connections
// upgraded at a node's one listener (see frames.go), or over Connect streams to a
// peer that does not take those.
//
// It owns one long-lived connection per direction, and two more for control
// packets and heartbeats (see control.go): the sender dials. Each connection
// has a bounded send queue; what waits there goes out together, up to frameBytes
// at a time, a larger packet by itself. A full queue drops the
// packet, and so does a peer that cannot be reached: whoever sends must be able
// to lose packets. Queue bounds are in bytes, times are on the host's clock.
//
// Invariants:
//   - packets of one stream arrive in the order sent; a packet is never changed
//     nor repeated by this package;
//   - whenever packets to or from a peer may have been lost, Down is called for
//     it, after the last packet delivered before the loss. The exception is data that
//     does not fit into the queue: the peer is slow, and Down would start elections.
package connectnet

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"connectrpc.com/connect/v2/connectproto"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/api/tapedeck/v1/tapedeckv1connect"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/net/tlsnet"
	"github.com/tapedeck/tapedeck/net/transport"
)

// Bounds of the transport.
const (
	// frameBytes is how much a frame gathers, and the HTTP/2 frame size.
	frameBytes = 1 << 20
	// queueBytes is what may wait for one peer, but for one packet that is longer than half of it.
	queueBytes = 32 << 20
	// readMaxBytes is the largest frame taken: one packet of a full raft message and its envelope.
	readMaxBytes = 64 << 20

	// largePacketBytes is more than the core sends at once, unless a single batch or snapshot is large.
	largePacketBytes = 5 << 20

	packetOverhead = 256 // counted for each queued packet: small ones take more than their bytes
	backoffMin     = 20 * time.Millisecond
	backoffMax     = time.Second
	pingAfter      = 2 * time.Second
	pingTimeout    = 3 * time.Second
)

// HTTP2 is the protocol tuning of both ends of a peer stream.
func HTTP2() *http.HTTP2Config {
	return &http.HTTP2Config{
		MaxReadFrameSize:              frameBytes,
		MaxReceiveBufferPerConnection: 4<<20 - 1,
		MaxReceiveBufferPerStream:     4<<20 - 1,
		SendPingTimeout:               pingAfter,
		PingTimeout:                   pingTimeout,
	}
}

// Config is what a transport needs.
type Config struct {
	Self  model.NodeID
	Peers []model.Node // this node may be among them
	// Deliver takes a packet; it must not block for long. The packet is the receiver's.
	Deliver func(from model.NodeID, packet []byte)
	// Down says that packets from or to the peer may have been lost.
	Down func(peer model.NodeID)
	// Responds, if set, is called when the way in which a peer's addresses respond changes. sign completes the
	// sentence "this node finds that ...", and is empty if nothing accepts connections there.
	Responds func(peer model.NodeID, sign string)
	Log      *slog.Logger
	// Advertise is the client address announced to peers; it may be empty.
	Advertise string
	// Dial opens the connections to peers. The default is TCP.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// TLS authenticates peers in both directions; nil means plaintext. The server must use its listener.
	TLS *tlsnet.Credentials
	// ClusterID, if set, returns the node's cluster id, or "" while it has none.
	ClusterID func(context.Context) string
	// IsMember, if set, reports whether the node's cluster lists a peer at an address.
	// Claimed, if set, is called when a node of another cluster says that of this node.
	IsMember func(ctx context.Context, peer model.NodeID, address string) bool
	Claimed  func(by model.NodeID, cluster string)
	// ClientAuth, if set, is called for each handshake. While it returns AuthMissing, PeerRequiresAuth
	// must be set, and is called for each peer that declares AuthRequired.
	ClientAuth       func() ClientAuth
	PeerRequiresAuth func(peer model.NodeID)
}

// Net is a running transport.
type Net struct {
	cfg    Config
	ctx    context.Context // ends at Close
	cancel context.CancelFunc
	done   sync.WaitGroup

	dropped atomic.Uint64

	mu         sync.RWMutex
	peers      map[model.NodeID]*peer
	advertised map[model.NodeID]string
}

var _ transport.Transport = (*Net)(nil)

// New starts a sender per peer. Nodes that join later are told by SetPeer; what
// they send is taken before that, too.
func New(cfg Config) *Net {
	n := &Net{
		cfg:   cfg,
		peers: map[model.NodeID]*peer{},

		advertised: map[model.NodeID]string{},
	}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	for _, p := range cfg.Peers {
		n.SetPeer(p)
	}
	return n
}

// SetPeer says where a node serves: one that joined, or that moved. Without an
// address it is forgotten, or nodes that come and go would be dialed for ever.
func (n *Net) SetPeer(p model.Node) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if p.ID == n.cfg.Self || n.ctx.Err() != nil {
		return
	}
	old := n.peers[p.ID]
	switch {
	case p.Address == "" && old != nil:
		delete(n.peers, p.ID)
		old.end()
		return
	case p.Address == "":
		return
	case old != nil:
		old.move(p.Address)
		return
	}
	q := &peer{net: n, id: p.ID, wake: make(chan struct{}, 1), address: p.Address, primary: p.Address}
	q.ctx, q.end = context.WithCancel(n.ctx)
	q.client = q.newStreamClient()
	q.signs = &signs{peer: q, byAddress: map[string]string{}}
	q.control, q.heartbeats = q.newExtra(), q.newExtra()
	n.peers[p.ID] = q
	n.done.Go(q.run)
}

// Peers lists the nodes that packets can be sent to, in no order.
func (n *Net) Peers() []model.NodeID {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return slices.Collect(maps.Keys(n.peers))
}

func (n *Net) peer(id model.NodeID) *peer {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.peers[id]
}

// Mount serves the receiving side.
func (n *Net) Mount(mux *http.ServeMux) {
	mux.Handle(framesPath, receiver{n})
	n.mountStream(mux)
}

func (n *Net) mountStream(mux *http.ServeMux) {
	server := connect.NewServer()
	tapedeckv1connect.RegisterPeerServiceHandler(server, receiver{n})
	connecthttp.Mount(largeReads{nodesOnly{CutReads(n.ctx, mux), n}}, server,
		connecthttp.WithCodecs(boundedCodec{connectproto.NewBinaryCodec()}),
		connecthttp.WithCompressors(), connecthttp.WithReadMaxBytes(readMaxBytes))
}

// Send queues a packet. It never blocks; nobody may change the packet from now on.
func (n *Net) Send(to model.NodeID, packet [][]byte) {
	if p := n.peer(to); p != nil {
		p.push(packet)
	}
}

// SendNow is Send for a packet that nothing else is sent with: a small one is written on
// the caller's thread, if the system takes it at once, and wakes no other.
func (n *Net) SendNow(to model.NodeID, packet [][]byte) {
	if p := n.peer(to); p != nil && !p.writeNow(packet) {
		p.push(packet)
	}
}

// Queued is the number of bytes waiting for a peer.
func (n *Net) Queued(to model.NodeID) int {
	p := n.peer(to)
	if p == nil {
		return 0
	}
	return p.queued() + p.control.queued()
}

// Dropped returns the number of packets that did not fit into a send queue.
func (n *Net) Dropped() uint64 { return n.dropped.Load() }

// Close ends all streams, both ways, and waits for the senders.
func (n *Net) Close() {
	n.mu.Lock()
	n.cancel()
	n.mu.Unlock()
	n.done.Wait()
}

// peer is the sending side of one peer.
type peer struct {
	net  *Net
	id   model.NodeID
	ctx  context.Context // ends when the peer is forgotten, and at Close
	end  context.CancelFunc
	wake chan struct{} // has one element while the queue may hold something

	client *http.Client

	signs               *signs      // nil in the senders of the additional connections
	control, heartbeats *peer       // those senders; nil in themselves
	open                atomic.Bool // of such a sender: it is connected

	mu       sync.Mutex
	address  string             // of the current attempt: primary or alternate
	cut      context.CancelFunc // ends the stream there is; nil: there is none
	queue    [][][]byte         // packets in parts
	bytes    int                // of queue, overheads included
	dropping bool               // the last push found the queue full
	now      direct

	primary, alternate string
	reached            string // the last address that worked
}

// move makes the next stream go to another address, and ends the one there is.
func (p *peer) move(address string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.primary == address {
		return
	}
	p.address, p.primary, p.reached = address, address, ""
	if p.cut != nil {
		p.cut()
	}
}

// dial makes a client for the peer's address; cut ends the stream it is for.
func (p *peer) dial(cut context.CancelFunc) *connect.Client {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cut = cut
	return connect.NewClient(connecthttp.NewTransport(p.client, "http://"+p.address,
		connecthttp.WithCompressors(), connecthttp.WithSendMaxBytes(readMaxBytes)))
}

func (p *peer) push(packet [][]byte) {
	p.mu.Lock()
	size := length(packet) + packetOverhead
	// A few large batches fill the queue of a healthy peer. Down would start elections.
	if size > largePacketBytes && size < queueBytes/2 && p.bytes+size > queueBytes-frameBytes {
		p.net.dropped.Add(1)
		p.mu.Unlock()
		p.net.cfg.Log.Debug("a large packet does not fit into the send queue", "peer", p.id, "bytes", size)
		return
	}
	// A packet may be longer than the queue, and nothing else replaces it. It needs half
	// of the queue free, not all: where others wait all the time it would never go.
	// One that the peer does not take would end the connection, for everybody.
	if p.bytes+min(size, queueBytes/2) > queueBytes || length(packet) > readMaxBytes {
		p.net.dropped.Add(1)
		first := !p.dropping
		p.dropping = true
		p.mu.Unlock()
		if first {
			p.net.cfg.Log.Warn("send queue is full: packets are dropped", "peer", p.id, "bytes", queueBytes)
		}
		if first && p.sharesQueue() {
			p.net.cfg.Down(p.id)
		}
		return
	}
	p.dropping = false
	p.queue = append(p.queue, packet)
	p.bytes += size
	p.mu.Unlock()
	p.rouse()
}

func (p *peer) rouse() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// take removes up to a frame's worth from the queue's front. What is left of an earlier
// frame has to go before that. Who gets nothing has stopped writing.
func (p *peer) take() (rest []byte, packets [][][]byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	n, size := 0, 0
	for n < len(p.queue) {
		next := length(p.queue[n])
		if n > 0 && size+next > frameBytes {
			break
		}
		size += next
		n++
	}
	if n > 0 {
		packets = p.queue[:n:n]
		if p.queue = p.queue[n:]; len(p.queue) == 0 {
			p.queue = nil
		}
		p.bytes -= size + n*packetOverhead
	}
	rest, p.now.rest = p.now.rest, nil
	p.now.held = rest != nil || packets != nil
	return rest, packets
}

func (p *peer) clear() {
	p.mu.Lock()
	p.queue, p.bytes = nil, 0
	p.mu.Unlock()
}

// run keeps a stream open until the peer is forgotten or the transport closed. What is
// queued while there is none is dropped at the next attempt: it would arrive out of date.
func (p *peer) run() {
	defer p.client.CloseIdleConnections()
	backoff, there, told := backoffMin, false, ""
	var warnedTLS, warnedLookup time.Time
	for p.ctx.Err() == nil {
		began, up, stopControl := time.Now(), false, func() {}
		opened := func() {
			up = true
			address := p.markConnected()
			p.signs.connected()
			stopControl = p.startControl(address)
			if !there {
				there = true
				p.net.cfg.Log.Info("connected to a peer", "peer", p.id, "address", address)
			}
		}
		p.signs.begin()
		err := p.send(opened)
		stopControl()
		lasted := up && time.Since(began) > backoffMax
		p.signs.end(err, lasted)
		if p.ctx.Err() != nil {
			return
		}
		p.reportAuthRefusal(err)
		p.chooseAddress(!lasted)
		if lasted {
			// A stream that is refused looks up for a moment, too: it resets nothing.
			backoff = backoffMin
		}
		_, lookupFailed := errors.AsType[*net.DNSError](err)
		switch {
		case refused(err) && err.Error() != told: // nothing else tells it from one that is down
			told = err.Error()
			p.net.cfg.Log.Warn("a peer rejected this node", "peer", p.id, "cause", err)
		case tlsnet.Rejected(err) && time.Since(warnedTLS) > time.Minute:
			warnedTLS = time.Now()
			p.net.cfg.Log.Warn("TLS with a peer failed", "peer", p.id, "cause", err)
		case there && !up: // the connection broke, and there is no new one
			there = false
			p.net.cfg.Log.Info("a peer cannot be reached", "peer", p.id, "cause", err)
		case lookupFailed && time.Since(warnedLookup) > time.Minute:
			warnedLookup = time.Now()
			p.net.cfg.Log.Warn("a peer's name does not resolve", "peer", p.id, "cause", err)
		default:
			p.net.cfg.Log.Debug("stream to peer is down", "peer", p.id, "cause", err)
		}
		p.clear()
		p.net.cfg.Down(p.id)
		pause := backoff/2 + rand.N(backoff)
		backoff = min(2*backoff, backoffMax)
		select {
		case <-p.ctx.Done():
		case <-time.After(pause):
		}
	}
}

// refused says that who answers at a peer's address does not take this node for what it
// says it is, or is not that peer: their configurations differ.
func refused(err error) bool {
	code := connect.CodeOf(err)
	return code == connect.CodeFailedPrecondition || code == connect.CodePermissionDenied
}

var streamSpec = connect.Spec{
	StreamType: connect.StreamTypeClient,
	Procedure:  tapedeckv1connect.PeerServiceStreamProcedure,
	Schema:     tapedeckv1.File_tapedeck_v1_peer_proto.Services().ByName("PeerService").Methods().ByName("Stream"),
}

// connect opens a stream and sends until it breaks. opened is called once the
// peer has let the stream in.
func (p *peer) connect(opened func()) error {
	ctx, cancel := context.WithCancel(p.ctx)
	defer cancel()
	ctx, info := connect.NewClientContext(ctx)
	info.RequestHeader().Set(clientAuthHeader, string(p.net.clientAuth()))
	s, err := p.dial(cancel).CallClientStream(ctx, streamSpec)
	if err != nil {
		return fmt.Errorf("open stream: %w", err)
	}
	defer s.Close()
	hello := &tapedeckv1.StreamRequest{From: string(p.net.cfg.Self), To: string(p.id), Advertise: p.net.cfg.Advertise}
	if err := s.Send(hello); err != nil {
		return fmt.Errorf("handshake: %w", p.verdict(s, err))
	}
	// The answer comes only when the peer ends the stream.
	ended := make(chan error, 1)
	go func() {
		var res tapedeckv1.StreamResponse
		ended <- s.Receive(&res)
	}()
	opened()
	for {
		for _, frame := p.take(); frame != nil; _, frame = p.take() {
			if err := s.Send(&tapedeckv1.StreamRequest{Packets: joined(frame)}); err != nil {
				cancel()
				if end := <-ended; end != nil && connect.CodeOf(end) != connect.CodeCanceled {
					err = end
				}
				return fmt.Errorf("send: %w", err)
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case err := <-ended:
			if err == nil {
				err = fmt.Errorf("the peer ended the stream")
			}
			return err
		case <-p.wake:
		}
	}
}

// joined makes packets whole, and lets go of their parts as writeFrames does.
func joined(packets [][][]byte) [][]byte {
	defer clear(packets)
	whole := make([][]byte, len(packets))
	for i, p := range packets {
		whole[i] = slices.Concat(p...)
	}
	return whole
}

// verdict prefers what the peer said to the mere fact that sending failed.
func (p *peer) verdict(s connect.ClientStream, sendErr error) error {
	var res tapedeckv1.StreamResponse
	if err := s.Receive(&res); err != nil {
		return err
	}
	return sendErr
}
