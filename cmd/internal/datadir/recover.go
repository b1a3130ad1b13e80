package datadir

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk/journal"
	"github.com/tapedeck/tapedeck/disk/osdisk"
	"github.com/tapedeck/tapedeck/node"
)

// RecoverCmd makes a stopped node take over the metadata at its next start.
type RecoverCmd struct {
	Data string         `help:"Data directory of the stopped node." required:"" placeholder:"DIR"`
	Lost []model.NodeID `help:"All nodes whose data is lost." required:"" placeholder:"NODE" env:"-"`
	Yes  bool           `help:"Recover, and accept the loss. Without it, only describe this node's copy." env:"-"`
}

// Run describes the node's copy of the metadata, and with --yes leaves the request in the directory.
func (c *RecoverCmd) Run(_ context.Context, std *cli.Stdio) error {
	if err := c.checkList(); err != nil {
		return err
	}
	if err := NotSetAside(c.Data); err != nil {
		return err
	}
	fs, err := Open(c.Data, osdisk.Open)
	if err != nil {
		return err
	}
	defer func() { _ = fs.Close() }() // the request is durable by then
	loaded, findings, err := node.LoadOffline(fs, journal.ReadOnly(filepath.Join(c.Data, "journal")))
	if err != nil {
		return fmt.Errorf("read %s: %w", c.Data, err)
	}
	if len(findings) > 0 {
		return fmt.Errorf("%s is damaged; see tapedeck verify --data %s", c.Data, c.Data)
	}
	stored, err := loaded.Metadata()
	if err != nil {
		return err
	}
	self := node.OwnerOf(fs)
	if err := c.checkLost(stored.Catalog, self); err != nil {
		return err
	}
	_, err = fmt.Fprintf(std.Out, "Node %s has the metadata up to term %d, index %d, last changed at %s.\n",
		self, stored.Term, stored.Index, time.Unix(0, int64(stored.LastChange)).UTC().Format(time.RFC3339))
	if err != nil {
		return err
	}
	if !c.Yes {
		_, err = fmt.Fprintln(std.Out,
			"Nothing was changed. For the whole plan, start the survivors and run: tapedeck cluster recover --lost "+
				joinNames(c.Lost))
		return err
	}
	if err := node.RequestRecovery(fs, c.Lost); err != nil {
		return fmt.Errorf("%s: %w", c.Data, err)
	}
	_, err = fmt.Fprintf(std.Out,
		"Start this node and all other survivors. They take over the metadata unless that has a quorum or a lost\n"+
			"node shows a sign of life, and this node logs the outcome. THE LOST DATA DIRECTORIES ARE THEN REFUSED FOR EVER.\n"+
			"To cancel before the start, delete %s. After it, run: tapedeck cluster recover --lost %s\n",
		filepath.Join(c.Data, "RECOVER"), joinNames(c.Lost))
	return err
}

// checkList rejects the lists that cluster recover rejects. The parser accepts --lost "" as a required flag.
func (c *RecoverCmd) checkList() error {
	if len(c.Lost) == 0 {
		return errors.New("--lost: name at least one node")
	}
	for i, name := range c.Lost {
		if slices.Contains(c.Lost[:i], name) {
			return fmt.Errorf("--lost: node %s is named twice", name)
		}
	}
	return nil
}

func (c *RecoverCmd) checkLost(catalog call.Catalog, self model.NodeID) error {
	var members []model.NodeID
	for _, n := range catalog.Nodes() {
		members = append(members, n.ID)
	}
	for _, name := range c.Lost {
		if name == self {
			return fmt.Errorf("--lost: %s is the data directory of node %s, which must be a survivor", c.Data, self)
		}
		if !slices.Contains(members, name) {
			return fmt.Errorf("--lost: node %q is not one of %s", name, joinNames(members))
		}
	}
	return nil
}

func joinNames(nodes []model.NodeID) string {
	names := make([]string, len(nodes))
	for i, name := range nodes {
		names[i] = string(name)
	}
	return strings.Join(names, ",")
}
