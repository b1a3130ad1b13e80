package nodecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/tapedeck/tapedeck/cmd/internal/apply"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/cmd/internal/datadir"
	"github.com/tapedeck/tapedeck/disk/record"
	"github.com/tapedeck/tapedeck/node"
	"github.com/tapedeck/tapedeck/node/live"
)

// DevCmd runs a cluster in this process.
type DevCmd struct {
	nodeFlags `set:"log_level=warn"`
	Nodes     int    `help:"Number of nodes." default:"3" least:"1"`
	Data      string `help:"${dev_data_help}" placeholder:"DIR"`
	Listen    string `help:"Address of the first node; the others use the next ports." default:"127.0.0.1:7070"`

	DisableAuth bool     `help:"Listen beyond loopback, although every client then has full access."`
	PushAllow   []string `help:"${push_allow_help}" default:"loopback" placeholder:"DEST"`
	Apply       []string `help:"Start with the resources in this YAML file or directory." placeholder:"PATH" sep:"none"`

	Kafka       bool   `help:"Also serve Kafka clients, at 127.0.0.1:9092 and the next ports."`
	KafkaListen string `help:"Kafka address of the first node; implies --kafka." placeholder:"HOST:PORT"`
}

// maxDevNodes bounds a cluster in one process.
const maxDevNodes = 9

// Validate is called by the flag parser.
func (c *DevCmd) Validate() error {
	return errors.Join(c.validatePubsub(), c.requireKafka(c.Kafka || c.KafkaListen != "", "--kafka"), c.validateAccess(),
		live.PushConfig{Allow: c.PushAllow}.Validate())
}

// Run serves until ctx ends or a node fails.
func (c *DevCmd) Run(ctx context.Context, std *cli.Stdio) error {
	log := c.logger(std.Err)
	memory, err := limitMemory(c.Memory, log)
	if err != nil {
		return err
	}
	if c.Nodes < 1 || c.Nodes > maxDevNodes {
		return fmt.Errorf("--nodes: %d is not between 1 and %d", c.Nodes, maxDevNodes)
	}
	if c.Data != "" {
		if err := c.fit(); err != nil {
			return err
		}
	}
	var files *apply.Files
	if len(c.Apply) > 0 {
		if files, err = apply.Load(c.Apply, std.In); err != nil {
			return fmt.Errorf("--apply: %w", err)
		}
	}
	addresses, err := Consecutive(c.Listen, c.Nodes)
	if err != nil {
		return fmt.Errorf("--listen: %w", err)
	}
	if left := c.leftOut(); len(left) > 0 {
		std.Notef("%s also contains data for %s, which --nodes %d leaves offline; use --nodes %d to start all "+
			"nodes", c.Data, strings.Join(left, ", "), c.Nodes, c.Nodes+len(left))
	}
	origins := c.AllowedOrigin
	if len(origins) == 0 {
		origins = []string{"localhost"}
	}
	if err := c.checkStorage(log); err != nil {
		return err
	}
	data := ClusterData{Dir: c.Data, Journal: c.Journal, memory: memory, storage: c.storageFlags, pubsub: c.pubsubFlags,
		pushAllow: c.PushAllow}
	if data.kafka, err = c.listenKafka(); err != nil {
		return err
	}
	cl, err := StartCluster(addresses, data, origins, log, append(c.AllowedHost, c.Listen)...)
	if err != nil {
		return err
	}
	err = cl.WaitReady(ctx)
	if err == nil && files != nil {
		err = applyFiles(ctx, std, cl.Nodes[0].URL(), files)
	}
	if err != nil {
		if ctx.Err() != nil {
			return cl.Stop(c.DrainTimeout) // stopped before it was ready: no failure
		}
		return errors.Join(err, cl.Stop(c.DrainTimeout))
	}
	for _, n := range cl.Nodes {
		_, _ = fmt.Fprintln(std.Out, "ready", n.URL())
	}
	std.Notef("console: %s/console/", cl.Nodes[0].URL()) // scripts parse stdout
	for _, k := range data.kafka {
		std.Notef("kafka: %s", k.Advertise)
	}
	for {
		select {
		case <-ctx.Done():
			return cl.Stop(c.DrainTimeout)
		case n := <-cl.failed:
			var refused *record.Refused
			if !errors.As(n.Failure(), &refused) || !refused.Removed {
				return errors.Join(fmt.Errorf("node %s stopped: %w", n.ID(), n.Failure()), cl.Stop(c.DrainTimeout))
			}
			std.Notef("node %s was removed from the cluster and has stopped", n.ID())
			cl.Kill(n)
		}
	}
}

// fit refuses a folder that is a node's own, and folders in it that are nobody's.
func (c *DevCmd) fit() error {
	if err := datadir.NotSetAside(c.Data); err != nil {
		return err
	}
	if kind, _, err := datadir.Kind(c.Data); err != nil || kind == node.NodeFolder {
		return cmp.Or(err, fmt.Errorf("--data: %s is the data directory of a single node; start it with tapedeck serve, "+
			"or give dev another directory", c.Data))
	}
	for i := range c.Nodes {
		if err := datadir.FitForNode(filepath.Join(c.Data, fmt.Sprintf("n%d", i+1))); err != nil {
			return err
		}
	}
	return nil
}

// leftOut are the nodes that have data in the folder and are not started.
func (c *DevCmd) leftOut() []string {
	if c.Data == "" {
		return nil
	}
	return slices.DeleteFunc(datadir.NodeFolders(c.Data), func(name string) bool {
		n, err := strconv.Atoi(strings.TrimPrefix(name, "n"))
		return err == nil && n <= c.Nodes
	})
}
