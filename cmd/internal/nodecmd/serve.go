// Package nodecmd implements the commands of tapedeck that run nodes (serve, dev and demo), export
// a node's messages and create certificates. It sets the process's memory limit and garbage collector.
package nodecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"runtime/debug"
	"time"

	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/cmd/internal/datadir"
	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk/journal"
	"github.com/tapedeck/tapedeck/disk/osdisk"
	"github.com/tapedeck/tapedeck/net/connectnet"
	"github.com/tapedeck/tapedeck/node/live"
)

// nodeFlags are common to the commands that run nodes.
type nodeFlags struct {
	AllowedOrigin []string      `help:"${origin_help}" placeholder:"URL"`
	AllowedHost   []string      `help:"${allowed_host_help}" placeholder:"HOST"`
	LogLevel      string        `help:"${log_level_help}" enum:"debug,info,warn,error" default:"${log_level}"`
	LogFormat     string        `help:"Log format: text or json." enum:"text,json" default:"text"`
	DrainTimeout  time.Duration `help:"Time allowed for in-flight requests to finish at shutdown." default:"10s"`
	Journal       string        `help:"${journal_help}" enum:"own,tidwall" default:"own"`
	Memory        cli.ByteSize  `help:"${memory_help}" placeholder:"SIZE"`
	storageFlags
	pubsubFlags
	kafkaFlags
}

// logger writes to w as the flags say.
func (f *nodeFlags) logger(w io.Writer) *slog.Logger {
	var level slog.Level
	if err := level.UnmarshalText([]byte(f.LogLevel)); err != nil {
		level = slog.LevelInfo
	}
	options := &slog.HandlerOptions{Level: level}
	if f.LogFormat == "json" {
		return slog.New(slog.NewJSONHandler(w, options))
	}
	return slog.New(slog.NewTextHandler(w, options))
}

// ServeCmd runs one node as a process.
type ServeCmd struct {
	nodeFlags `set:"log_level=info"`
	ID        string   `help:"ID of this node." required:""`
	Data      string   `help:"Data directory; created if it does not exist." required:"" placeholder:"DIR"`
	Listen    string   `help:"Address to listen on for clients and peers." default:"127.0.0.1:7070"`
	Peers     peerList `help:"${peers_help} Required without --join." placeholder:"n1=HOST:PORT,n2=…"`
	Advertise string   `help:"Address given to clients (default: this node's address in --peers)." placeholder:"HOST:PORT"`
	Bootstrap bool     `help:"${bootstrap_help}"`
	Pprof     string   `help:"Address for Go's pprof endpoints (default: disabled)." placeholder:"HOST:PORT"`

	DiskLow  cli.ByteSize `help:"${disk_low_help}" default:"256MiB" placeholder:"SIZE"`
	DiskHigh cli.ByteSize `help:"${disk_high_help}" placeholder:"SIZE"`
	Recent   cli.ByteSize `name:"recent-memory" help:"${recent_help}" default:"256MiB" placeholder:"SIZE"`

	ScrubRate     cli.ByteSize  `help:"${scrub_rate_help}" default:"4MiB" placeholder:"SIZE"`
	ScrubInterval time.Duration `help:"Pause between two passes of the background scrub." default:"1h"`
	joinFlags
	serverTLSFlags
	serverAuthFlags
	DisableAuth bool `help:"Run without authentication, even beyond loopback or where it was on before."`
	placementFlags
	PushAllow []string `help:"${push_allow_help} Without it, push is off." placeholder:"DEST"`

	KafkaListen    string `help:"Address to listen on for Kafka clients (default: disabled)." placeholder:"HOST:PORT"`
	KafkaAdvertise string `help:"Address given to Kafka clients (default: --kafka-listen)." placeholder:"HOST:PORT"`
}

// Validate is called by the flag parser.
func (c *ServeCmd) Validate() error {
	if err := c.validateJoin(); err != nil {
		return err
	}
	if c.CopyRate < 64<<10 {
		return errors.New("--copy-rate must be at least 64KiB")
	}
	if c.ScrubRate < 64<<10 || c.ScrubRate > 1<<30 {
		return errors.New("--scrub-rate must be between 64KiB and 1GiB")
	}
	if c.ScrubInterval < time.Second || c.ScrubInterval > 365*24*time.Hour {
		return errors.New("--scrub-interval must be between 1s and 8760h")
	}
	if err := connectnet.ValidateAdvertise(c.Advertise); c.Advertise != "" && err != nil {
		return fmt.Errorf("--advertise: %w", err)
	}
	return errors.Join(c.validateTLS(), c.validateAuth(), c.validateAccess(), c.validatePubsub(), c.validateKafka(),
		live.PushConfig{Allow: c.PushAllow}.Validate())
}

// resolveSizes applies the default of --disk-high and checks the size flags.
func (c *ServeCmd) resolveSizes() error {
	if c.DiskHigh == 0 {
		c.DiskHigh = c.DiskLow + c.DiskLow/2
	}
	if c.DiskHigh < c.DiskLow {
		return errors.New("--disk-high must not be below --disk-low")
	}
	if c.Recent < 16<<20 || c.Recent > 1<<40 {
		return errors.New("--recent-memory must be between 16MiB and 1TiB")
	}
	return nil
}

// Run serves until ctx ends or the node fails.
func (c *ServeCmd) Run(ctx context.Context, std *cli.Stdio) error {
	log := c.logger(std.Err)
	memory, err := limitMemory(c.Memory, log)
	if err != nil {
		return err
	}
	if err := c.resolveSizes(); err != nil {
		return err
	}
	if err := datadir.FitForNode(c.Data); err != nil {
		return err
	}
	self, err := c.peers().find(c.ID)
	if err != nil {
		return err
	}
	if err := c.checkStorage(log); err != nil {
		return err
	}
	if doubt := elsewhere(c.Listen, self.Address); doubt != "" {
		log.Warn(doubt, "node", c.ID)
	}
	if c.Pprof != "" {
		stop, err := serveProfiles(c.Pprof)
		if err != nil {
			return fmt.Errorf("--pprof: %w", err)
		}
		defer stop()
	}
	l, err := net.Listen("tcp", c.Listen)
	if err != nil {
		return fmt.Errorf("--listen: %w", err)
	}
	kafka, err := c.listenKafka()
	if err != nil {
		return errors.Join(err, l.Close())
	}
	c.warnOfPlaintext(log, l.Addr())
	n, err := c.startNode(live.Config{
		ID: model.NodeID(c.ID), Peers: c.peers(), Bootstrap: c.Bootstrap, Listener: l, TLS: c.tlsConfig(),
		AllowedOrigins: c.AllowedOrigin, Log: log, Memory: memory, Advertise: c.Advertise, Auth: c.authConfig(),
		Placement: c.placement(), DisableAuth: c.DisableAuth, Adapter: c.adapter(),
		AllowedHosts: append(c.AllowedHost, c.Listen),
		Join:         c.Join, JoinClusterID: c.JoinClusterID, AwaitCluster: !c.Bootstrap,
		Push: live.PushConfig{Allow: c.PushAllow}, Kafka: kafka,
		Limits: core.Limits{
			FreeLow: uint64(c.DiskLow), FreeHigh: uint64(c.DiskHigh),
			RecentBytes: recentBytes(c.Recent, memory, log), ScrubBytes: int(c.ScrubRate),
		},
		Timing: core.Timing{ScrubEvery: c.ScrubInterval},
	}, c.Data, c.Journal)
	if err != nil {
		closeAll([]net.Listener{l, kafka.Listener})
		return err
	}
	checking, stopChecking := context.WithCancel(ctx)
	defer stopChecking()
	for _, advertised := range c.advertisements(l, kafka.Listener) {
		go func() {
			if n.WaitReady(checking) == nil { // a load balancer forwards only to a ready node
				advertised.check(checking, new(net.Dialer).DialContext, log)
			}
		}()
	}
	return c.serve(ctx, n, std, log)
}

// serve waits until ctx ends or the node fails, and stops the node.
func (c *ServeCmd) serve(ctx context.Context, n *LocalNode, std *cli.Stdio, log *slog.Logger) error {
	go func() {
		if n.WaitReady(ctx) == nil {
			fmt.Fprintln(std.Out, "ready", n.URL())
			debug.FreeOSMemory() // what the start read of the journal takes several times its length
		}
	}()
	select {
	case <-ctx.Done():
		log.Info("stopping", "node", c.ID)
		n.AwaitShareConsumers(context.Background())
		ctx, cancel := context.WithTimeout(context.Background(), c.DrainTimeout)
		defer cancel()
		return n.Shutdown(ctx)
	case <-n.Failed():
		n.Kill()
		return fmt.Errorf("node %s stopped: %w", c.ID, datadir.ExplainRefused(n.Failure(), c.Data))
	}
}

// LocalNode is a node and the data folder opened for it.
type LocalNode struct {
	*live.Node
	fs *osdisk.FS
}

// StartNode opens the data folder dir and starts a node on it, with the journal
// engine of the given name. On an error the caller still owns the listener.
func StartNode(cfg live.Config, dir, engine string) (*LocalNode, error) {
	written, err := journal.Named(engine, filepath.Join(dir, "journal"))
	if err != nil {
		return nil, fmt.Errorf("--journal: %w", err)
	}
	fs, err := osdisk.Open(dir)
	if err != nil {
		return nil, err
	}
	fs.TakeBack()
	cfg.FS, cfg.Journal = fs, written
	if cfg.Log != nil {
		cfg.Log.Info("opening", "node", cfg.ID, "data", dir, "journal", engine)
	}
	n, err := live.Start(cfg)
	if err != nil {
		_ = fs.Close()
		return nil, fmt.Errorf("node %s: %w", cfg.ID, datadir.ExplainRefused(err, dir))
	}
	return &LocalNode{n, fs}, nil
}

// Shutdown stops gracefully; calls may end until ctx does.
func (n *LocalNode) Shutdown(ctx context.Context) error {
	err := n.Stop(ctx)
	if closeErr := n.fs.Close(); err == nil && closeErr != nil {
		err = fmt.Errorf("unlock the data directory: %w", closeErr)
	}
	return err
}

// Kill ends the node at once and unlocks its folder.
func (n *LocalNode) Kill() {
	n.Node.Kill()
	_ = n.fs.Close()
}

// placementFlags are the serve flags for repair and balancing.
type placementFlags struct {
	Rack        string        `help:"Rack or zone of this node; replicas are spread across racks." placeholder:"NAME"`
	RepairAfter time.Duration `help:"Replace a node's replicas after it is down this long." default:"10m" least:"1s"`
	CopyRate    cli.ByteSize  `help:"Bytes per second that moves may copy to this node." default:"64MiB"`
}

func (f *placementFlags) placement() core.Placement {
	return core.Placement{Rack: f.Rack, RepairAfter: f.RepairAfter, CopyRate: uint64(f.CopyRate)}
}
