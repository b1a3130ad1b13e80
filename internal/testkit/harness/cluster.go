package harness

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

// ReadyPatience is how long a node may take to know a leader of meta.
const ReadyPatience = 60 * time.Second

// Cluster is serve processes on ports of this machine.
type Cluster struct {
	Bin      string
	Dir      string
	Flags    []string // further flags of serve
	Env      []string // of the nodes; nil: this program's
	Nodes    []*Node
	Security *Security
}

// Node is one member of the cluster, whichever process runs it at the moment.
type Node struct {
	Cluster *Cluster
	ID      string
	Address string
	Data    string
	Flags   []string       // further flags of this node
	Bin     string         // binary for the next start; empty: the cluster's
	Client  *client.Client // asks this node alone

	Membership string // the --peers or --join flag; empty: --peers with the current addresses

	mu   sync.Mutex
	proc *Process // nil: never started
	want bool     // it is meant to be running
}

// Connect makes the node's client, for its present address and security settings.
func (n *Node) Connect() (err error) {
	n.Client, err = client.New(n.Cluster.Security.asAdmin(client.Config{
		Addresses: []string{n.Address}, NoDirect: true, CallTimeout: 2 * time.Second,
	}))
	return err
}

// Connect makes the clients of all nodes.
func (c *Cluster) Connect() (err error) {
	for _, n := range c.Nodes {
		err = errors.Join(err, n.Connect())
	}
	return err
}

// Node returns the node with an ID, or nil.
func (c *Cluster) Node(id string) *Node {
	for _, n := range c.Nodes {
		if n.ID == id {
			return n
		}
	}
	return nil
}

// Addresses of all nodes.
func (c *Cluster) Addresses() []string {
	var all []string
	for _, n := range c.Nodes {
		all = append(all, n.Address)
	}
	return all
}

func (c *Cluster) Peers() string {
	var all []string
	for _, n := range c.Nodes {
		all = append(all, n.ID+"="+n.Address)
	}
	return strings.Join(all, ",")
}

// Start runs every node and waits until each is ready.
func (c *Cluster) Start(ctx context.Context) error {
	if err := c.Launch(ctx); err != nil {
		return err
	}
	return c.AuthorizeLoad(ctx)
}

// Launch is Start without a new token for the load.
func (c *Cluster) Launch(ctx context.Context) error {
	for _, n := range c.Nodes {
		if err := n.Launch(); err != nil {
			return err
		}
	}
	for _, n := range c.Nodes {
		if err := n.AwaitReady(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Stop kills whatever still runs.
func (c *Cluster) Stop() {
	for _, n := range c.Nodes {
		n.Kill()
	}
}

// Launch starts the node's process.
func (n *Node) Launch() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	args := append([]string{"serve", "--id", n.ID, "--data", n.Data, "--listen", n.Address,
		cmp.Or(n.Membership, "--peers="+n.Cluster.Peers()), "--log-level", "info"},
		slices.Concat(n.Cluster.Flags, n.Flags)...)
	secure, err := n.Cluster.Security.serveFlags(n.ID)
	if err != nil {
		return err
	}
	args = append(args, secure...)
	bin := cmp.Or(n.Bin, n.Cluster.Bin)
	p, err := StartProcess(filepath.Join(n.Cluster.Dir, n.ID+".log"), 1, n.Cluster.Env, bin, args...)
	if err != nil {
		return err
	}
	n.proc, n.want = p, true
	return nil
}

func (n *Node) Process() *Process {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.proc
}

func (n *Node) AwaitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, ReadyPatience)
	defer cancel()
	if err := n.Process().AwaitReady(ctx); err != nil {
		return fmt.Errorf("node %s: %w", n.ID, err)
	}
	return nil
}

// Start launches the node and waits until it is ready.
func (n *Node) Start(ctx context.Context) error {
	if err := n.Launch(); err != nil {
		return err
	}
	return n.AwaitReady(ctx)
}

// Down notes that the node is not meant to run, and gives its process.
func (n *Node) Down() *Process {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.want = false
	return n.proc
}

// Kill is kill -9; of a node that does not run it does nothing.
func (n *Node) Kill() {
	if p := n.Down(); p != nil && p.Alive() {
		p.Kill()
	}
}

// Stop is SIGTERM; of a node that has no process it does nothing.
func (n *Node) Stop() error {
	p := n.Down()
	if p == nil {
		return nil
	}
	if err := p.Stop(); err != nil {
		return fmt.Errorf("node %s %w", n.ID, err)
	}
	return nil
}

func (n *Node) Pause()  { n.Process().signal(syscall.SIGSTOP) }
func (n *Node) Resume() { n.Process().signal(syscall.SIGCONT) }

// Wipe removes the data of a node that does not run. The folder itself stays:
// it may be where a file system is mounted.
func (n *Node) Wipe() error { return n.remove("*") }

func (n *Node) remove(pattern string) error {
	paths, err := filepath.Glob(filepath.Join(n.Data, pattern))
	for _, path := range paths {
		err = errors.Join(err, os.RemoveAll(path))
	}
	return err
}

// Aside are the folders that node rebuild set aside in a node's data folder.
func (n *Node) Aside() ([]string, error) { return filepath.Glob(filepath.Join(n.Data, "refused-*")) }

// RemoveAside removes them.
func (n *Node) RemoveAside() error { return n.remove("refused-*") }

// Dead lists nodes that are meant to run and do not, with their last words.
func (c *Cluster) Dead() error {
	for _, n := range c.Nodes {
		n.mu.Lock()
		p, want := n.proc, n.want
		n.mu.Unlock()
		if want && !p.Alive() {
			return fmt.Errorf("node %s exited unexpectedly (%v): %s", n.ID, p.Cmd.ProcessState, p.LastWords())
		}
	}
	return nil
}

// Identity is what a node is in the cluster: its folder's id and its replicas.
type Identity struct {
	Disk     uint64
	Replicas map[uint64]bool
}

func IdentityOf(s *tapedeckv1.GetClusterResponse, id string) Identity {
	out := Identity{Replicas: map[uint64]bool{}}
	for _, n := range s.GetNodes() {
		if n.GetId() == id {
			out.Disk = n.GetDisk()
		}
	}
	for _, g := range s.GetGroups() {
		for _, r := range g.GetReplicas() {
			if r.GetNode() == id {
				out.Replicas[r.GetId()] = true
			}
		}
	}
	return out
}

// Describe is the cluster as any node that answers knows it.
func (c *Cluster) Describe(ctx context.Context) (*tapedeckv1.GetClusterResponse, error) {
	var last error
	for _, n := range c.Nodes {
		s, err := n.Client.GetCluster(ctx)
		if err == nil && len(s.GetNodes()) > 0 {
			return s, nil
		}
		last = err
	}
	return nil, fmt.Errorf("no node describes the cluster: %w", last)
}

// AwaitWhole waits until every node says that all nodes are there and no group
// changes its members, and that the nodes in gone are new ones throughout.
func (c *Cluster) AwaitWhole(ctx context.Context, within time.Duration, gone map[string]Identity) error {
	return c.Await(ctx, within, func(ctx context.Context) error {
		if missing := c.missing(ctx, gone); missing != "" {
			return errors.New("the cluster has not recovered: " + missing)
		}
		return nil
	})
}

// Await calls check until it returns nil. It gives up after the given time, or if a node has died.
func (c *Cluster) Await(ctx context.Context, within time.Duration, check func(context.Context) error) error {
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	for {
		err := check(ctx)
		if dead := c.Dead(); err == nil || dead != nil {
			return errors.Join(err, dead)
		}
		if !Sleep(ctx, min(50*time.Millisecond+time.Since(began)/20, 500*time.Millisecond)) {
			return fmt.Errorf("after %v: %w", time.Since(began).Round(time.Second), err)
		}
	}
}

// missing says what keeps the cluster from being whole; empty: nothing.
func (c *Cluster) missing(ctx context.Context, gone map[string]Identity) string {
	for _, n := range c.Nodes {
		s, err := n.Client.GetCluster(ctx)
		if err != nil {
			return fmt.Sprintf("%s does not respond: %v", n.ID, err)
		}
		if len(s.GetNodes()) != len(c.Nodes) {
			return fmt.Sprintf("%s knows %d nodes", n.ID, len(s.GetNodes()))
		}
		for _, other := range s.GetNodes() {
			if !other.GetReachable() && other.GetId() != n.ID {
				return fmt.Sprintf("%s cannot reach %s", n.ID, other.GetId())
			}
		}
		for _, g := range s.GetGroups() {
			if g.GetChanging() {
				return fmt.Sprintf("%s reports a membership change in group %d (%s/%d)",
					n.ID, g.GetId(), g.GetTopic(), g.GetPartition())
			}
		}
		for id, old := range gone {
			now := IdentityOf(s, id)
			if now.Disk == old.Disk {
				return fmt.Sprintf("%s still lists the old data directory of %s", n.ID, id)
			}
			for r := range now.Replicas {
				if old.Replicas[r] {
					return fmt.Sprintf("%s still lists lost replica %d of %s", n.ID, r, id)
				}
			}
			if len(now.Replicas) < len(old.Replicas) {
				return fmt.Sprintf("%s knows %d replicas on %s, there were %d", n.ID, len(now.Replicas), id, len(old.Replicas))
			}
		}
	}
	return ""
}

// LedBy lists the partitions that a node leads, as another node knows it.
func (c *Cluster) LedBy(ctx context.Context, topic, id string) (led []uint32) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for _, n := range c.Nodes {
		if n.ID == id {
			continue
		}
		s, err := n.Client.GetCluster(ctx)
		if err != nil {
			continue
		}
		for _, g := range s.GetGroups() {
			if g.GetKind() == tapedeckv1.GroupKind_GROUP_KIND_PARTITION && g.GetTopic() == topic && g.GetLeader() == id {
				led = append(led, g.GetPartition())
			}
		}
		return led
	}
	return nil
}

// RestartGracefully stops and starts a node, and waits until all replicas have caught up.
func (n *Node) RestartGracefully(ctx context.Context) error {
	if err := GracefulStop.Inject(ctx, n, func() error { return nil }); err != nil {
		return err
	}
	return n.Cluster.CLI().RunAll(ctx, "cluster wait")
}
