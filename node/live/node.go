package live

import (
	"context"
	cryptorand "crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect/v2"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/disk/objectstore"
	"github.com/tapedeck/tapedeck/disk/record"
	"github.com/tapedeck/tapedeck/net/connectnet"
	"github.com/tapedeck/tapedeck/net/tlsnet"
	"github.com/tapedeck/tapedeck/node"
	"github.com/tapedeck/tapedeck/node/live/internal/connlimit"
)

// Times of a node's service.
const (
	readHeaderTimeout = 10 * time.Second
	idleTimeout       = 2 * time.Minute
	readyPoll         = 25 * time.Millisecond
	// reserveBytes are kept back on each data folder's disk for when it is full.
	reserveBytes = 16 << 20
	// Free disk space is measured more often the less there is: a disk that writes diskRate
	// bytes per second would not reach the low threshold between two measurements.
	minDiskPoll, maxDiskPoll = 50 * time.Millisecond, time.Second
	diskRate                 = 8 << 30
	// lastWrites is left for answers on their way when the last call has ended.
	lastWrites = 100 * time.Millisecond
)

// Config is what a node needs.
type Config struct {
	// ID is this node's name, one of Peers.
	ID model.NodeID
	// Peers are all nodes of the cluster with the addresses they serve at.
	Peers []model.Node
	// Bootstrap founds the cluster without asking the peers; see core.Config.
	Bootstrap bool
	// AwaitCluster delays the creation of a cluster of one or two nodes; see core.Config.
	AwaitCluster bool
	// Join lists addresses of a running cluster's nodes. Peers then needs only this node, which never
	// creates a cluster. JoinClusterID, if set, is the only cluster to accept.
	Join          []string
	JoinClusterID string
	// FS is the data folder, locked by the caller, who closes it after Stop.
	FS disk.FS
	// Journal is an engine over the folder "journal" in the data folder.
	Journal record.Engine
	// Listener is where clients and peers are served; the node closes it.
	Listener net.Listener
	// Dial opens the connections to peers. The default is TCP.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Auth turns on authentication. With nil, every request is allowed.
	Auth *AuthConfig
	auth *authenticator // made from Auth by Start
	// DisableAuth lets a node run without Auth although its data directory or its peers require it.
	DisableAuth bool
	// AllowedOrigins are web origins whose pages may call: "https://host:port",
	// "localhost" for any port and scheme of this machine, "*" for any.
	AllowedOrigins []string
	// GuardBrowsers refuses requests from web pages of other origins, including by DNS rebinding.
	// Pages can then address the node only by IP address, as localhost or as one of AllowedHosts.
	GuardBrowsers bool
	AllowedHosts  []string
	// TLS secures all connections of clients and peers; nil means plaintext.
	TLS         *tlsnet.Config
	credentials *tlsnet.Credentials // loaded from TLS by Start
	// Log takes what the node has to say; nil: slog.Default.
	Log *slog.Logger
	// Timing and Limits of the shard; zero fields take the defaults.
	Timing core.Timing
	Limits core.Limits
	// Memory is the node's memory limit in bytes. Queues, caches and the defaults of Limits
	// are sized to fit it. With 0 they take their largest sizes.
	Memory int64
	// OpenFiles is the number of file descriptors that the node may use. With 0 it may use
	// all that the process may open.
	OpenFiles int
	// Advertise is the host:port that clients are told to use for this node. The
	// default is its address in Peers.
	Advertise string
	// ObjectStore holds tiered segments and backups; nil: none. A node that has started closes it when it stops.
	ObjectStore objectstore.Store
	// Placement configures repair and balancing. Zero fields mean no rack, 10 minutes and 64 MiB per second.
	Placement core.Placement
	// Adapter, if set, is called once at startup and adds another client API.
	Adapter func(Backend) Adapter
	// Intercept, if set, wraps each decoded client request; handle executes the request.
	// Tests use it to record histories and inject faults. It is called concurrently.
	Intercept func(request call.Client, handle func() (call.ClientResult, *model.Error)) (call.ClientResult, *model.Error)
}

// Node is a running node.
type Node struct {
	cfg     Config
	log     *slog.Logger
	host    host
	loop    *loop
	net     *connectnet.Net
	relay   *http.Client
	server  *http.Server
	client  *connect.Server // PubSubService and AdminService
	served  *served         // what the listener serves
	metrics *metrics
	book    *directory
	gate    gate
	usage   diskUsage
	bodies  bodies
	budgets budgets
	conns   *connlimit.Limiter
	taken   requestBudget // bytes of the requests of calls inside
	answers atomic.Int64  // bytes of large answers that are being written

	auth      *authenticator  // nil: authentication is off
	rpcRoutes map[string]bool // mux patterns whose handlers go through observe
	adapted   map[string]bool // procedures of adapter
	adapter   Adapter

	cluster atomic.Pointer[string] // see clusterID

	alive    context.Context // ends when what still serves must end
	die      context.CancelFunc
	draining chan struct{} // closed when the node begins to stop
	ready    chan struct{} // closed once the leader of meta is known
	failed   chan struct{} // closed when the node cannot go on
	stopped  chan struct{} // closed when all is over
	failure  error         // why failed was closed
	failOnce sync.Once
	lastCall sync.Once // closes draining
	stopOnce sync.Once
	stopErr  error
	helpers  sync.WaitGroup
}

// Start opens the data folder and serves. The error says what to do about it.
func Start(cfg Config) (*Node, error) {
	if cfg.Log == nil {
		cfg.Log = slog.Default()
	}
	self := false
	for _, p := range cfg.Peers {
		if err := model.ValidateName("peers", string(p.ID)); err != nil {
			return nil, err
		}
		self = self || p.ID == cfg.ID
	}
	if !self {
		return nil, fmt.Errorf("node %q is not among the peers: list every node of the cluster, including this one", cfg.ID)
	}
	if err := connectnet.ValidateAdvertise(cfg.Advertise); cfg.Advertise != "" && err != nil {
		return nil, fmt.Errorf("advertised address: %w", err)
	}
	if err := cfg.loadCredentials(); err != nil {
		return nil, err
	}
	if err := cfg.loadAuth(); err != nil {
		return nil, err
	}
	if err := completePlacement(&cfg.Placement); err != nil {
		return nil, err
	}
	marked, err := cfg.checkAuthMarker()
	if err != nil {
		return nil, err
	}
	budgets := newBudgets(cfg)
	if budgets.tooFewFiles {
		cfg.Log.Warn("the open file limit is too low, so the node can run out of file descriptors; raise ulimit -n")
	}
	if files, ok := cfg.FS.(descriptorCache); ok {
		files.SetMaxOpenFiles(budgets.storageFiles)
	}
	meter := newMetrics(cfg.ID)
	book := newDirectory(cfg.Peers)
	h, err := node.Open(node.Config{
		Core: core.Config{
			Self: cfg.ID, Peers: cfg.Peers, Bootstrap: cfg.Bootstrap, Seed: randomID(), Placement: cfg.Placement,
			Timing: cfg.Timing, Limits: budgets.core, Unpack: unpack, Workers: computeWorkers, Join: len(cfg.Join) > 0,
			AwaitCluster: cfg.AwaitCluster,
		},
		FS: meter.files(cfg.FS), Journal: meter.journal(cfg.Journal), NewDisk: model.DiskID(randomID()), Random: randomID(),
		ReserveBytes: reserveBytes,
		ObjectStore:  meter.objects(cfg),
		Peer:         book.set,
		Log:          logNotes(&cfg),
		Together:     together,
	})
	if err != nil {
		return nil, err
	}
	if err := cfg.updateAuthMarker(marked); err != nil {
		return nil, errors.Join(err, h.Close())
	}
	return start(cfg, h, meter, book), nil
}

// start runs a node around a host.
func start(cfg Config, h host, meter *metrics, book *directory) *Node {
	n := &Node{
		cfg: cfg, host: h, metrics: meter, book: book, log: cfg.Log.With("node", cfg.ID), relay: newRelayClient(cfg),
		auth: cfg.auth, rpcRoutes: map[string]bool{}, adapted: map[string]bool{},
		draining: make(chan struct{}), ready: make(chan struct{}),
		failed: make(chan struct{}), stopped: make(chan struct{}),
	}
	n.alive, n.die = context.WithCancel(context.Background())
	n.loop = newLoop(h, n.send, n.fail)
	n.budgets = newBudgets(cfg)
	n.taken.limit, n.loop.packetLimit = n.budgets.requestBytes, n.budgets.packetBytes
	n.conns = connlimit.New(n.budgets.clientConns, n.budgets.reserveConns)
	n.net = connectnet.New(connectnet.Config{
		Self: cfg.ID, Peers: cfg.Peers, Log: n.log, Advertise: cfg.Advertise, Dial: cfg.Dial, TLS: cfg.credentials,
		Deliver: n.loop.deliver, ClusterID: n.clusterID, ClientAuth: n.clientAuth, PeerRequiresAuth: n.peerRequiresAuth,
		IsMember: n.isMember,
		Claimed:  func(by model.NodeID, cluster string) { n.loop.event(core.Claimed{By: by, Cluster: cluster}) },
		Down:     func(peer model.NodeID) { n.loop.event(core.PeerDown{Peer: peer}) },
	})
	book.net = n.net
	meter.watch(n)
	meter.watchBudgets(n)
	meter.watchTiering(n)
	meter.watchRebalancing(n)
	meter.watchAuth(n)
	n.watchCredentials()
	n.server = n.newServer()
	go n.loop.run()
	n.helpers.Go(n.serve)
	n.helpers.Go(n.awaitReady)
	n.helpers.Go(n.discoverPeers)
	n.helpers.Go(n.watchDisk)
	n.helpers.Go(n.runMonitor)
	n.startAuth()
	return n
}

// randomID is a random number that is not 0.
func randomID() uint64 {
	var b [8]byte
	for {
		_, _ = cryptorand.Read(b[:]) // never fails
		if id := binary.LittleEndian.Uint64(b[:]); id != 0 {
			return id
		}
	}
}

func (n *Node) send(out outgoing, now bool) {
	switch {
	case out.control:
		n.net.SendControl(out.to, out.packet, now)
	case now:
		n.net.SendNow(out.to, out.packet)
	default:
		n.net.Send(out.to, out.packet)
	}
}

// fail stops stepping at once; whoever runs the node sees Failed and calls Kill.
func (n *Node) fail(err error) {
	n.failOnce.Do(func() {
		n.failure = err
		close(n.failed)
		n.log.Error("stopping after a fatal error", "error", err)
	})
}

func (n *Node) serve() {
	listener := n.conns.Listen(n.cfg.credentials.Listen(n.cfg.Listener))
	if err := n.server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		n.fail(fmt.Errorf("serve at %s: %w", n.cfg.Listener.Addr(), err))
	}
}

// ends says whether the node is stopping or stopped.
func (n *Node) ends() bool {
	select {
	case <-n.draining:
		return true
	case <-n.failed:
		return true
	default:
		return false
	}
}

// awaitReady closes ready once this node knows a leader of the meta group.
func (n *Node) awaitReady() {
	ticker := time.NewTicker(readyPoll)
	defer ticker.Stop()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	patience := firstWait
	for quiet := time.Now(); !n.ends(); {
		result, _ := n.ask(ctx, &call.GetCluster{}, 0)
		r, ok := result.(*call.GetClusterResult)
		n.clusterID(ctx) // loads the id for the response header
		if ok && metaLeader(r) != "" {
			close(n.ready)
			n.comparePeers(ctx, r)
			return
		}
		if ok && time.Since(quiet) >= patience {
			n.log.Warn(n.waitReason(r))
			quiet, patience = time.Now(), min(2*patience, lastWait)
		}
		select {
		case <-ticker.C:
		case <-n.draining:
		case <-n.failed:
		}
	}
}

func metaLeader(r *call.GetClusterResult) model.NodeID {
	for i := range r.Groups {
		if r.Groups[i].Kind == model.GroupMeta {
			return r.Groups[i].Leader
		}
	}
	return ""
}

// watchDisk tells the shard how much room there is, and sees whether the folder is.
func (n *Node) watchDisk() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for !n.ends() {
		free, err := n.cfg.FS.Free()
		spare := min(free-min(free, n.cfg.Limits.FreeLow), diskRate)
		timer.Reset(max(minDiskPoll, maxDiskPoll*time.Duration(spare)/diskRate))
		switch {
		case err == nil:
			n.metrics.diskFree.WithLabelValues().Set(float64(free))
			n.usage.record(n.cfg.FS, free)
			n.loop.event(core.DiskSpace{Free: free})
			n.loop.inspect(n.alive, func() {}) // the next measurement must follow the event
		case errors.Is(err, fs.ErrNotExist):
			// Open files would take writes for a while yet, and nothing of them would be
			// there after a restart: no copy that counts.
			n.fail(fmt.Errorf("its data directory was removed or replaced: %w; restart the node to rebuild its replicas", err))
			return
		}
		select {
		case <-timer.C:
		case <-n.draining:
		case <-n.failed:
		}
	}
}

// WaitReady waits until the node can serve: it knows who leads the meta group.
func (n *Node) WaitReady(ctx context.Context) error {
	select {
	case <-n.ready:
		return nil
	case <-n.failed:
		return n.failure
	case <-n.stopped:
		return errors.New("the node was stopped")
	case <-ctx.Done():
		return fmt.Errorf("node %s does not know a leader yet; check that a quorum of nodes is up: %w", n.cfg.ID, ctx.Err())
	}
}

// Failed is closed when the node cannot go on; Failure says why.
func (n *Node) Failed() <-chan struct{} { return n.failed }

// Failure is why the node cannot go on; nil unless Failed is closed.
func (n *Node) Failure() error {
	select {
	case <-n.failed:
		return n.failure
	default:
		return nil
	}
}

// ID is the node's name.
func (n *Node) ID() model.NodeID { return n.cfg.ID }

// URL is where the node serves: its listener's address or, if that is one for
// all of the machine's, the one that clients are told.
func (n *Node) URL() string {
	if at, ok := n.cfg.Listener.Addr().(*net.TCPAddr); ok && at.IP.IsUnspecified() {
		return n.scheme() + n.book.address(n.cfg.ID)
	}
	return n.scheme() + n.cfg.Listener.Addr().String()
}

// Drain refuses new calls and waits until those under way have ended, or ctx has. The
// node goes on serving its peers: whoever stops several drains all of them first, for
// their calls need each other.
func (n *Node) Drain(ctx context.Context) {
	n.refuseCalls()
	select {
	case <-n.gate.wait():
	case <-ctx.Done():
	case <-n.failed:
	}
}

func (n *Node) refuseCalls() {
	n.lastCall.Do(func() {
		close(n.draining)
		n.bodies.refuse()
	})
}

// handOver has others lead what this node leads, so that nobody misses it.
func (n *Node) handOver(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, core.HandOverTime)
	defer cancel()
	n.loop.event(core.Stopping{})
	look := time.NewTicker(5 * time.Millisecond)
	defer look.Stop()
	for over := false; ; {
		var nodes []*model.Node
		if !n.loop.inspect(ctx, func() { over, nodes = n.host.Shard().HandedOver(), slices.Clone(n.host.Shard().Nodes()) }) {
			return
		}
		for _, p := range nodes {
			over = over && n.net.Queued(p.ID) == 0 // answers of the last moment
		}
		if over {
			return
		}
		select {
		case <-look.C:
		case <-n.failed:
			return
		case <-ctx.Done():
			n.log.Warn("stopping before all leaderships were transferred", "waited", core.HandOverTime)
			return
		}
	}
}

// Stop ends the node gracefully: what it leads is handed over, new calls are refused, streams and long-polls
// end with UNAVAILABLE and a retry hint, other calls may end until ctx does.
// What is on its way to the disk gets there.
func (n *Node) Stop(ctx context.Context) error {
	n.stopOnce.Do(func() {
		select {
		case <-n.draining: // so are others: see Drain
		default:
			n.handOver(ctx)
		}
		n.refuseCalls()
		// Not ctx itself: what is cut off is counted before it is.
		grace, cut := context.WithCancel(context.WithoutCancel(ctx))
		defer cut()
		var down sync.WaitGroup
		down.Go(func() {
			// Connections end by themselves as they fall idle, or are cut.
			if err := n.server.Shutdown(grace); err != nil {
				_ = n.server.Close()
			}
		})
		select {
		case <-n.gate.wait():
		case <-ctx.Done():
			n.log.Warn("shutdown interrupted requests in flight", "calls", n.gate.inside())
			cut()
		case <-n.failed:
		}
		n.die()
		n.net.Close()
		time.AfterFunc(lastWrites, cut)
		down.Wait()
		n.end()
	})
	return n.stopErr
}

// Kill ends the node at once, as if the process had been killed, but for what
// was already handed to the disk.
func (n *Node) Kill() {
	n.stopOnce.Do(func() {
		n.refuseCalls()
		n.die()
		_ = n.server.Close()
		n.net.Close()
		n.end()
	})
}

// endPatience is how long a node that stops waits for its disk without a word.
const endPatience = 5 * time.Second

func (n *Node) end() {
	told := time.AfterFunc(endPatience, func() {
		n.log.Warn("shutdown is waiting for the disk; if it has stalled, kill -9 loses no acknowledged data")
	})
	defer told.Stop()
	n.loop.closeLanes()
	if n.cfg.ObjectStore != nil {
		_ = n.cfg.ObjectStore.Close() // aborts requests; the next leader repeats them
	}
	n.loop.objects.Wait()
	if err := n.host.Close(); err != nil && n.Failure() == nil {
		n.stopErr = fmt.Errorf("close the data directory: %w", err)
	}
	close(n.stopped)
	n.helpers.Wait()
	n.log.Info("node stopped")
}

// gate counts requests inside.
type gate struct {
	mu    sync.Mutex
	count int
	empty chan struct{} // made by wait, closed when the last request leaves
}

func (g *gate) enter() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.count++
}

func (g *gate) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.count--; g.count == 0 && g.empty != nil {
		close(g.empty)
		g.empty = nil
	}
}

// wait gives a channel that is closed as soon as nobody is inside.
func (g *gate) wait() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.count == 0 {
		empty := make(chan struct{})
		close(empty)
		return empty
	}
	if g.empty == nil {
		g.empty = make(chan struct{})
	}
	return g.empty
}

func (g *gate) inside() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.count
}
