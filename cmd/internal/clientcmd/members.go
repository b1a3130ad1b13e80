package clientcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/cmd/internal/datadir"
	"github.com/tapedeck/tapedeck/core/model"
)

type partitionCommands struct {
	Move     partitionMoveCmd     `cmd:"" help:"Move one replica of a partition to another node."`
	Transfer partitionTransferCmd `cmd:"" help:"Transfer a partition's leadership to another replica."`
}

type nodeCommands struct {
	List    nodeListCmd    `cmd:"" help:"List nodes with their replica and leader counts."`
	Drain   nodeDrainCmd   `cmd:"" help:"Move all replicas off a node so that it can be removed."`
	Remove  nodeRemoveCmd  `cmd:"" help:"Remove a drained node from the cluster."`
	Rebuild nodeRebuildCmd `cmd:"" help:"Rebuild a node's replicas from its peers. Use --data if it cannot start."`

	Recover datadir.RecoverCmd `cmd:"" help:"Make a stopped node take over the metadata after its quorum is lost."`
}

// waitFlags are those of commands that begin what takes its time.
type waitFlags struct {
	NoWait bool          `help:"Return without waiting for the operation to finish."`
	Within time.Duration `help:"Maximum time to wait for the operation to finish." default:"10m" least:"1ms"`
}

// watchEvery spaces the looks at a change under way.
const watchEvery = 200 * time.Millisecond

// besides is whom to ask how far a node's removal or rebuilding is: of the first it never
// hears the end, and while its replica of the metadata is made anew it knows of nothing
// under way. So if the node itself is asked, it names the others. Where these are not
// reached from here nothing is waited for.
func (f *waitFlags) besides(ctx context.Context, cl *client.Client, node string, std *cli.Stdio, view viewFunc,
) clusterViewer {
	s, err := cl.GetCluster(ctx)
	if f.NoWait || err != nil || s.GetSelf() != node {
		return cl
	}
	others := nodeViews{client: cl, view: view}
	for _, n := range s.GetNodes() {
		if n.GetId() != node && n.GetReachable() {
			others.nodes = append(others.nodes, n)
		}
	}
	if _, err := others.GetCluster(ctx); err == nil {
		return others
	}
	f.NoWait = true
	fmt.Fprintf(std.Err, "not waiting: node %s cannot report its own progress and no other node is reachable; run "+
		"tapedeck node list with another --server\n", node)
	return cl
}

// until waits until a look at the cluster says that all is done.
func (f *waitFlags) until(ctx context.Context, std *cli.Stdio, cl clusterViewer, what string,
	done func(*tapedeckv1.GetClusterResponse) bool) error {
	if f.NoWait {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, f.Within)
	defer cancel()
	tick := time.NewTicker(watchEvery)
	defer tick.Stop()
	var changing atomic.Uint64
	defer cli.ShowProgress(std.Err, func() string {
		if n := changing.Load(); n > 0 {
			return fmt.Sprintf("%s: replicas of %s are changing", what, cli.Count(n, "group"))
		}
		return what
	})()
	for {
		s, err := cl.GetCluster(ctx)
		changing.Store(changingGroups(s))
		if err == nil && done(s) {
			return nil
		} else if endsWait(err) {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("%s is still in progress; check it with: tapedeck cluster status --groups", what)
		}
	}
}

func changingGroups(s *tapedeckv1.GetClusterResponse) (n uint64) {
	for _, g := range s.GetGroups() {
		if g.GetChanging() {
			n++
		}
	}
	return n
}

type partitionMoveCmd struct {
	Flags
	waitFlags
	Topic     string `arg:"" help:"Topic name."`
	Partition uint32 `arg:"" help:"Partition number."`
	From      string `help:"Node to move the replica from." required:"" placeholder:"NODE" env:"-"`
	To        string `help:"Node to move the replica to." required:"" placeholder:"NODE" env:"-"`
}

// run moves the replica.
func (c *partitionMoveCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	err := cl.MovePartition(ctx, &tapedeckv1.MovePartitionRequest{
		Topic: c.Topic, Partition: c.Partition, FromNode: c.From, ToNode: c.To,
	})
	if err != nil {
		return err
	}
	noteBlocker := blockerNotes(ctx, p.std, cl, c.From)
	err = c.until(ctx, p.std, cl, "moving the replica", func(s *tapedeckv1.GetClusterResponse) bool {
		noteBlocker()
		for _, g := range s.GetGroups() {
			if g.GetTopic() == c.Topic && g.GetPartition() == c.Partition && g.GetKind() == partitionKind {
				return !g.GetChanging() && !on(g, c.From) && on(g, c.To)
			}
		}
		return false
	})
	if err != nil {
		return err
	}
	return p.value(map[string]any{"topic": c.Topic, "partition": c.Partition, "from": c.From, "to": c.To},
		"partition %d of %s: %s from %s to %s", c.Partition, c.Topic, c.done("moving", "moved"), c.From, c.To)
}

const partitionKind = tapedeckv1.GroupKind_GROUP_KIND_PARTITION

// done chooses between what is under way and what was waited for.
func (f *waitFlags) done(pending, done string) string {
	if f.NoWait {
		return pending
	}
	return done
}

// on says whether a group has a replica on a node.
func on(g *tapedeckv1.GroupInfo, node string) bool {
	for _, r := range g.GetReplicas() {
		if r.GetNode() == node {
			return true
		}
	}
	return false
}

type partitionTransferCmd struct {
	Flags
	Topic     string `arg:"" help:"Topic name."`
	Partition uint32 `arg:"" help:"Partition number."`
	To        string `help:"Node that becomes the leader." required:"" placeholder:"NODE" env:"-"`
}

// run asks the leader to hand over.
func (c *partitionTransferCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	err := cl.TransferLeader(ctx, &tapedeckv1.TransferLeaderRequest{Topic: c.Topic, Partition: c.Partition, ToNode: c.To})
	if err != nil {
		return err
	}
	return p.value(map[string]any{"topic": c.Topic, "partition": c.Partition, "to": c.To},
		"partition %d of %s: handed over to %s", c.Partition, c.Topic, c.To)
}

type nodeListCmd struct{ Flags }

// nodeLine is a node in JSON.
type nodeLine struct {
	Node      string `json:"node"`
	Address   string `json:"address"`
	State     string `json:"state"`
	Replicas  int    `json:"replicas"`
	Leads     int    `json:"leads"`
	Changing  int    `json:"changing"`
	DataIDHex string `json:"dataId"`
	Rack      string `json:"rack,omitempty"`

	UsedBytes     uint64 `json:"usedBytes,omitempty"`
	CapacityBytes uint64 `json:"capacityBytes,omitempty"`
}

// run lists the nodes.
func (c *nodeListCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	s, err := cl.CheckCluster(ctx, tapedeckv1.AlarmScope_ALARM_SCOPE_NODES)
	if err != nil {
		return err
	}
	warn(p.std, uncheckedOf(s))
	lines := nodeLines(s)
	shares := diskShares(ctx, cl)
	for i, l := range lines {
		lines[i].UsedBytes = shares[l.Node].GetUsedBytes()
		lines[i].CapacityBytes = shares[l.Node].GetCapacityBytes()
	}
	if p.json {
		return p.value(lines, "")
	}
	rows := make([][]any, 0, len(lines))
	for _, l := range lines {
		rows = append(rows, []any{l.Node, l.Address, l.State, l.Replicas, l.Leads, l.Changing, l.DataIDHex})
	}
	header := "NODE ADDRESS STATE REPLICAS LEADS CHANGING DATA"
	if slices.ContainsFunc(lines, func(l nodeLine) bool { return l.Rack != "" }) {
		header += " RACK"
		for i, l := range lines {
			rows[i] = append(rows[i], l.Rack)
		}
	}
	if len(shares) > 0 {
		header += " USED"
		for i, l := range lines {
			rows[i] = append(rows[i], shareText(l.UsedBytes, l.CapacityBytes))
		}
	}
	return p.table(header, rows)
}

// nodeLines sums the groups up by node.
func nodeLines(s *tapedeckv1.GetClusterResponse) []nodeLine {
	lines := make([]nodeLine, 0, len(s.GetNodes()))
	for _, n := range s.GetNodes() {
		role := ""
		switch {
		case n.GetLeaving():
			role = "leaving"
		case n.GetDraining():
			role = "draining"
		}
		l := nodeLine{Node: n.GetId(), Address: n.GetAddress(), State: nodeState(n, role, n.GetId() == s.GetSelf()),
			Rack: n.GetRack(), DataIDHex: fmt.Sprintf("%016x", n.GetDisk())}
		for _, g := range s.GetGroups() {
			if g.GetLeader() == n.GetId() {
				l.Leads++
			}
			if on(g, n.GetId()) {
				l.Replicas++
				if g.GetChanging() {
					l.Changing++
				}
			}
		}
		lines = append(lines, l)
	}
	return lines
}

type nodeDrainCmd struct {
	Flags
	waitFlags
	Node string `arg:"" help:"Node ID."`
	Undo bool   `help:"Stop draining and allow replicas on the node again."`
}

// run drains the node.
func (c *nodeDrainCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	if err := cl.DrainNode(ctx, c.Node, c.Undo); err != nil {
		return err
	}
	if c.Undo {
		return p.value(map[string]any{"node": c.Node}, "node %s takes replicas again", c.Node)
	}
	noteBlocker := blockerNotes(ctx, p.std, cl, c.Node)
	// Of the meta group every node has a replica until it is removed.
	err := c.until(ctx, p.std, cl, "draining "+c.Node, func(s *tapedeckv1.GetClusterResponse) bool {
		noteBlocker()
		for _, g := range s.GetGroups() {
			if g.GetKind() != tapedeckv1.GroupKind_GROUP_KIND_META && on(g, c.Node) {
				return false
			}
		}
		return true
	})
	if err != nil {
		return err
	}
	return p.value(map[string]any{"node": c.Node}, "node %s: %s", c.Node, c.done("draining", "empty; it can be removed"))
}

type nodeRemoveCmd struct {
	Flags
	waitFlags
	Node string `arg:"" help:"Node ID."`
}

// run removes the node.
func (c *nodeRemoveCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	others := c.besides(ctx, cl, c.Node, p.std, directView) // a removed node stops relaying
	if err := cl.RemoveNode(ctx, c.Node); err != nil {
		return err
	}
	noteBlocker := blockerNotes(ctx, p.std, cl, c.Node)
	err := c.until(ctx, p.std, others, "removing "+c.Node, func(s *tapedeckv1.GetClusterResponse) bool {
		noteBlocker()
		return s.GetSelf() != c.Node &&
			!slices.ContainsFunc(s.GetNodes(), func(n *tapedeckv1.NodeInfo) bool { return n.GetId() == c.Node })
	})
	if err != nil {
		return err
	}
	return p.value(map[string]any{"node": c.Node}, "node %s: %s", c.Node,
		c.done("being removed", "removed; its process exits automatically and its data can be deleted"))
}

type nodeRebuildCmd struct {
	Flags
	waitFlags
	Node string `arg:"" optional:"" help:"Node ID, if the node is running."`
	datadir.RebuildFlags
}

// Run rebuilds the node.
func (c *nodeRebuildCmd) Run(ctx context.Context, std *cli.Stdio) error {
	switch {
	case (c.Node == "") == (c.Data == ""):
		return errors.New("pass either the ID of a running node or --data with the directory of a stopped node")
	case c.Data != "":
		return c.SetAside(ctx, std, func(n model.NodeID) []string { return c.losses(ctx, string(n)) })
	}
	return c.with(ctx, std, func(ctx context.Context, cl *client.Client, p *printer) error {
		others := c.besides(ctx, cl, c.Node, std, relayedView(c.Timeout))
		if err := cl.RebuildNode(ctx, c.Node); err != nil {
			return err
		}
		now, err := cl.GetCluster(ctx) // this node knows of it; the others may in a moment
		if err != nil {
			return err
		}
		err = c.until(ctx, std, others, "rebuilding "+c.Node, func(s *tapedeckv1.GetClusterResponse) bool {
			changing := func(g *tapedeckv1.GroupInfo) bool { return on(g, c.Node) && g.GetChanging() }
			return s.GetSelf() != c.Node && s.GetMapVersion() >= now.GetMapVersion() &&
				!slices.ContainsFunc(s.GetGroups(), changing)
		})
		if err != nil {
			return err
		}
		return p.value(map[string]any{"node": c.Node}, "node %s: %s", c.Node,
			c.done("being rebuilt", "every replica is a fresh copy"))
	})
}

// lossesWithin is how long the cluster has to say what a folder holds alone.
const lossesWithin = 5 * time.Second

// losses asks the cluster what it would be without if a stopped node's folder went.
// Nothing is said when no node answers: then none is up, or --server names none.
func (f *Flags) losses(ctx context.Context, node string) []string {
	cl, err := f.connect()
	if err != nil || node == "" {
		return nil
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, min(f.Timeout, lossesWithin))
	defer cancel()
	s, err := cl.GetCluster(ctx)
	if err != nil {
		return nil
	}
	return lossesOf(s, node)
}

// lossesOf finds the partitions with no other copy, and those too few of whose other
// copies are whole and answer.
func lossesOf(s *tapedeckv1.GetClusterResponse, node string) []string {
	up := map[string]bool{s.GetSelf(): true}
	for _, n := range s.GetNodes() {
		up[n.GetId()] = up[n.GetId()] || n.GetReachable()
	}
	var only, few []string
	for _, g := range s.GetGroups() {
		if !on(g, node) || g.GetKind() != partitionKind {
			continue
		}
		there, voters := 0, 0
		for _, r := range g.GetReplicas() {
			if r.GetLearner() {
				continue
			}
			if voters++; r.GetNode() != node && up[r.GetNode()] {
				there++
			}
		}
		name := fmt.Sprintf("%s/%d", g.GetTopic(), g.GetPartition())
		switch {
		case voters == 1:
			only = append(only, name)
		case g.GetChanging() || 2*there <= voters:
			few = append(few, name)
		}
	}
	var out []string
	if len(only) > 0 {
		out = append(out, "this directory has the only replica of "+someOf(only)+".")
	}
	if len(few) > 0 {
		out = append(out, "other replicas of "+someOf(few)+" are unreachable or still being rebuilt. Messages may be lost "+
			"unless you start those nodes or wait (tapedeck cluster status --groups).")
	}
	return out
}

// mostNamed bounds how many partitions a warning names.
const mostNamed = 10

// someOf lists names, the first of them if there are many.
func someOf(names []string) string {
	if n := len(names) - mostNamed; n > 0 {
		return strings.Join(names[:mostNamed], ", ") + fmt.Sprintf(" and %d more", n)
	}
	return strings.Join(names, ", ")
}
