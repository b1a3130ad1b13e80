package live

import (
	"cmp"
	"context"
	cryptorand "crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/egress"
	"github.com/tapedeck/tapedeck/net/connectnet"
	"github.com/tapedeck/tapedeck/net/tlsnet"
	"github.com/tapedeck/tapedeck/node"
	"github.com/tapedeck/tapedeck/node/live/internal/access"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
	"github.com/tapedeck/tapedeck/node/live/internal/httpapi"
	"github.com/tapedeck/tapedeck/node/live/internal/kafkaapi"
	"github.com/tapedeck/tapedeck/node/live/internal/metrics"
	"github.com/tapedeck/tapedeck/node/live/internal/peers"
	"github.com/tapedeck/tapedeck/node/live/internal/pusher"
	"github.com/tapedeck/tapedeck/node/live/internal/services"
)

const (
	// reserveBytes are kept back on each data folder's disk for when it is full.
	reserveBytes = 16 << 20
	// lastWrites is left for answers on their way when the last call has ended.
	lastWrites = 100 * time.Millisecond
)

// Node is a running node.
type Node struct {
	cfg         Config
	log         *slog.Logger
	credentials *tlsnet.Credentials // nil: plaintext

	engine    *engine.Engine
	directory *peers.Directory
	control   *admission.Control
	guard     *access.Guard
	metrics   *metrics.Metrics
	server    *httpapi.Server
	kafka     *kafkaapi.Server
	egress    *egress.Dialer
	push      *pusher.Pusher

	stopOnce sync.Once
	stopErr  error
}

// Start opens the data folder and serves. The error says what to do about it.
func Start(cfg Config) (*Node, error) {
	n, h, err := open(cfg)
	if err != nil {
		return nil, err
	}
	n.start(h)
	return n, nil
}

// open returns a node that does not run yet, and the host of its data folder.
func open(cfg Config) (*Node, engine.Host, error) {
	n, err := newNode(cfg)
	if err != nil {
		return nil, nil, err
	}
	if err := n.guard.CheckMarker(); err != nil {
		return nil, nil, err
	}
	cfg, budgets := n.cfg, n.control.Budgets
	if budgets.TooFewFiles {
		cfg.Log.Warn("the open file limit is too low, so the node can run out of file descriptors; raise ulimit -n")
	}
	if files, ok := cfg.FS.(admission.DescriptorCache); ok {
		files.SetMaxOpenFiles(budgets.StorageFiles)
	}
	pacer := engine.NewDeletionPacer(engine.ComputeWorkers, n.metrics.ObserveBacklogDelay)
	h, err := node.Open(node.Config{
		Core: core.Config{
			Self: cfg.ID, Peers: cfg.Peers, Bootstrap: cfg.Bootstrap, Seed: randomID(), Placement: cfg.Placement,
			Timing: cfg.Timing, Limits: budgets.Core, Unpack: n.control.Decoder.Unpack, Pack: engine.Pack,
			Workers: engine.ComputeWorkers, TakeTurn: admission.TakeTurn,
			Join: len(cfg.Join) > 0, AwaitCluster: cfg.AwaitCluster,
		},
		FS: pacer.Files(n.metrics.Files(cfg.FS)), Journal: n.metrics.Journal(cfg.Journal),
		NewDisk: model.DiskID(randomID()), Random: randomID(),
		ReserveBytes: reserveBytes,
		ObjectStore:  pacer.Objects(n.metrics.Objects(cfg.ObjectStore)),
		Peer:         n.directory.Set,
		Log:          logNotes(n.log),
		Together:     engine.Together,
	})
	if err != nil {
		return nil, nil, err
	}
	if err := n.guard.UpdateMarker(); err != nil {
		return nil, nil, errors.Join(err, h.Close())
	}
	return n, h, nil
}

// newNode validates the configuration and creates the parts that the host needs.
func newNode(cfg Config) (n *Node, err error) {
	if err := cfg.validateAddresses(); err != nil {
		return nil, err
	}
	n, cfg.Log = &Node{}, cmp.Or(cfg.Log, slog.Default())
	if cfg.TLS != nil {
		if n.credentials, err = tlsnet.Load(*cfg.TLS, cfg.ID, cfg.Log.With("node", cfg.ID)); err != nil {
			return nil, fmt.Errorf("TLS: %w", err)
		}
	}
	if n.guard, err = access.Load(access.Config{ID: cfg.ID, Auth: (*access.AuthConfig)(cfg.Auth),
		DisableAuth: cfg.DisableAuth, HasPeers: len(cfg.Peers) > 1 || len(cfg.Join) > 0, TLS: cfg.TLS, FS: cfg.FS,
		Log: cfg.Log}); err != nil {
		return nil, err
	}
	if n.egress, err = cfg.Push.dialer(); err != nil {
		return nil, err
	}
	if err := completePlacement(&cfg.Placement); err != nil {
		return nil, err
	}
	if err := cfg.Kafka.complete(); err != nil {
		return nil, err
	}
	cfg.Log = n.guard.Log()
	n.cfg, n.log = cfg, cfg.Log.With("node", cfg.ID)
	n.control = admission.New(admission.NewBudgets(cfg.resources()))
	n.metrics = metrics.New(cfg.ID)
	n.directory = peers.NewDirectory(cfg.Peers, n.credentials, cfg.Dial)
	return n, nil
}

// start runs the node around a host.
func (n *Node) start(h engine.Host) {
	cfg, e := n.cfg, engine.New(n.cfg.ID, h, n.control.Budgets.PacketBytes, n.log)
	n.engine = e
	n.guard.Start(e, n.metrics.Registerer)
	n.directory.Net = connectnet.New(connectnet.Config{
		Self: cfg.ID, Peers: cfg.Peers, Log: n.log, Advertise: cfg.Advertise, Dial: cfg.Dial, TLS: n.credentials,
		Deliver: e.Deliver, ClusterID: e.ClusterID, IsMember: e.IsMember,
		ClientAuth: n.guard.ClientAuth, PeerRequiresAuth: n.guard.PeerRequiresAuth,
		Claimed:  func(by model.NodeID, cluster string) { e.Event(core.Claimed{By: by, Cluster: cluster}) },
		Down:     func(peer model.NodeID) { e.Event(core.PeerDown{Peer: peer}) },
		Responds: func(peer model.NodeID, sign string) { e.Event(core.PeerResponds{Peer: peer, Sign: sign}) },
	})
	n.push = pusher.Start(pusher.Config{Engine: e, Control: n.control, Ask: n.guard.AskAs, Dialer: n.egress, Log: n.log,
		Connections: cfg.pushConnections(), Bytes: int(n.control.Budgets.PushBytes)})
	n.metrics.Watch(metrics.Sources{Engine: e, Network: n.directory.Net, Control: n.control, FS: cfg.FS,
		Memory: cfg.Memory, Log: n.log, OnCatalog: n.guard.AuditJoins,
		PushBlockedBy: n.push.BlockedBy, ExpiringTokens: n.guard.ExpiringTokens})
	if n.credentials != nil {
		n.metrics.WatchTLS(n.credentials, cfg.TLS.PublicCert != "")
		e.Go(func() { n.credentials.Watch(e.Context()) })
	}
	n.metrics.Registerer.MustRegister(engine.Collector(n.push.Collect))
	d := &services.Dispatcher{
		Engine: e, Guard: n.guard, Control: n.control, Directory: n.directory, Metrics: n.metrics, Log: n.log,
		ObjectStore: cfg.ObjectStore, Intercept: cfg.interceptor(), Push: n.push,
		Refusals: services.NewRefusalLog(string(cfg.ID), n.log), ServesPubSub: cfg.Adapter != nil,
		AllowSingleReplica: cfg.AllowSingleReplica,
	}
	n.guard.OnPublishThrottle = d.RecordPublishThrottle
	n.server = httpapi.New(httpapi.Config{
		Listener: cfg.Listener, Credentials: n.credentials, Adapter: cfg.adapter(d),
		AllowedOrigins: cfg.AllowedOrigins, GuardBrowsers: cfg.Auth == nil, AllowedHosts: cfg.allowedHosts(),
	}, d)

	e.Run(n.directory.Net)
	e.Go(n.server.Run)
	n.kafka = kafkaapi.Start(kafkaapi.Config(cfg.Kafka), d, n.credentials, cfg.FS)
	e.Go(func() { e.WatchDisk(cfg.FS, cfg.Limits.FreeLow) })
	startup := peers.Startup{Engine: e, Directory: n.directory, Log: n.log, Peers: cfg.Peers, Join: cfg.Join,
		JoinClusterID: cfg.JoinClusterID}
	startup.Run()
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

// WaitReady waits until the node can serve: it knows who leads the meta group.
func (n *Node) WaitReady(ctx context.Context) error { return n.engine.WaitReady(ctx) }

// Failed is closed when the node cannot go on; Failure says why.
func (n *Node) Failed() <-chan struct{} { return n.engine.Failed() }

// Failure is why the node cannot go on; nil unless Failed is closed.
func (n *Node) Failure() error { return n.engine.Failure() }

// ID is the node's name.
func (n *Node) ID() model.NodeID { return n.cfg.ID }

// URL is where the node serves: its listener's address or, if that is one for
// all of the machine's, the one that clients are told.
func (n *Node) URL() string {
	scheme := "http://"
	if n.cfg.TLS != nil {
		scheme = "https://"
	}
	if at, ok := n.cfg.Listener.Addr().(*net.TCPAddr); ok && at.IP.IsUnspecified() {
		return scheme + n.directory.Address(n.cfg.ID)
	}
	return scheme + n.cfg.Listener.Addr().String()
}

// Drain refuses new calls and waits until those under way have ended, or ctx has. The
// node goes on serving its peers: whoever stops several drains all of them first, for
// their calls need each other.
func (n *Node) Drain(ctx context.Context) {
	n.push.Stop(ctx)
	n.refuseCalls()
	select {
	case <-n.control.Idle():
	case <-ctx.Done():
	case <-n.engine.Failed():
	}
}

func (n *Node) refuseCalls() {
	n.engine.Drain()
	n.control.RefuseBodies()
	n.kafka.Drain()
}

// AwaitShareConsumers lets Kafka share consumers finish their records with key order, whose keys would otherwise wait
// until the locks expire. It takes at most 15 seconds, or half of ctx's time, and the node gives out no such records
// afterwards. Stop calls it, unless the caller has done so to keep this time out of Stop's deadline.
func (n *Node) AwaitShareConsumers(ctx context.Context) {
	limit := kafkaapi.MaxKeyWait
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}
	n.kafka.ReleaseKeys(ctx, limit)
}

// Stop ends the node gracefully: what it leads is handed over, new calls are refused, streams and long-polls
// end with UNAVAILABLE and a retry hint, other calls may end until ctx does.
// What is on its way to the disk gets there. With an object store, groups that lose their quorum with this node
// complete their backup, which can take up to 30 seconds beyond ctx.
func (n *Node) Stop(ctx context.Context) error {
	n.stopOnce.Do(func() {
		n.push.Stop(ctx)
		hasStore := n.cfg.ObjectStore != nil
		select {
		case <-n.engine.Draining(): // so are others: see Drain
			if hasStore { // the final backup begins with the notice that this node stops
				n.engine.HandOver(ctx)
			}
		default:
			n.AwaitShareConsumers(ctx)
			n.engine.HandOver(ctx)
		}
		if hasStore {
			n.Drain(ctx)
			n.engine.AwaitBackup()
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
		case <-n.control.Idle():
		case <-ctx.Done():
			n.log.Warn("shutdown interrupted requests in flight", "calls", n.control.InProgress())
			cut()
		case <-n.engine.Failed():
		}
		n.engine.Cancel()
		n.directory.Net.Close()
		time.AfterFunc(lastWrites, cut)
		down.Wait()
		n.stopErr = n.engine.Close(n.cfg.ObjectStore)
	})
	return n.stopErr
}

// Kill ends the node at once, as if the process had been killed, but for what
// was already handed to the disk.
func (n *Node) Kill() {
	n.stopOnce.Do(func() {
		n.refuseCalls()
		n.engine.Cancel()
		_ = n.server.Close()
		n.directory.Net.Close()
		n.stopErr = n.engine.Close(n.cfg.ObjectStore)
	})
}

// logNotes returns a function that logs the core's notes at their levels.
func logNotes(log *slog.Logger) func(core.Note) {
	levels := map[core.NoteLevel]slog.Level{
		core.NoteInfo: slog.LevelInfo, core.NoteWarn: slog.LevelWarn, core.NoteError: slog.LevelError,
	}
	return func(note core.Note) { log.Log(context.Background(), levels[note.Level], note.Text) }
}
