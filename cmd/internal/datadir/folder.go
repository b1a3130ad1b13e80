// Package datadir checks, verifies and moves aside the data directory of a stopped node, and explains
// why a node refuses one. It never deletes data.
package datadir

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
	"github.com/tapedeck/tapedeck/disk/journal"
	"github.com/tapedeck/tapedeck/disk/osdisk"
	"github.com/tapedeck/tapedeck/disk/record"
	"github.com/tapedeck/tapedeck/node"
)

// RebuildFlags are those of node rebuild for a node that is not running.
type RebuildFlags struct {
	Data string `help:"Move aside this data directory of a stopped node." placeholder:"DIR" env:"-"`
	Yes  bool   `help:"Skip the confirmation, unless data could be lost."`
}

// SetAside moves everything into DIR/refused-N. Nothing is deleted. losses says what
// the cluster would be without, given whose folder it is.
func (c *RebuildFlags) SetAside(ctx context.Context, std *cli.Stdio, losses func(model.NodeID) []string) error {
	if err := NotSetAside(c.Data); err != nil {
		return err
	}
	fs, err := Open(c.Data, osdisk.Open)
	if err != nil {
		return err
	}
	defer fs.Close()
	if _, err := node.VersionOf(fs); errors.Is(err, wire.ErrNewer) {
		return fmt.Errorf("%s is intact but %w; nothing was changed", c.Data, wire.ErrNewer)
	}
	found := losses(node.OwnerOf(fs))
	for _, text := range found {
		fmt.Fprintln(std.Out, "WARNING:", text)
	}
	if !c.Yes || len(found) > 0 {
		fmt.Fprintf(std.Out, "The contents of %s will be moved to a subdirectory, and this node's replicas will be\n"+
			"rebuilt from its peers. Rebuild one node at a time, while the others are running. Data that exists\n"+
			"only in this directory will no longer be served. Type yes to continue: ", c.Data)
		err := cli.Interruptible(ctx, func() error {
			line, _ := bufio.NewReader(std.In).ReadString('\n') // an end of input is a no
			if strings.TrimSpace(line) != "yes" {
				if len(found) > 0 {
					return errors.New("--yes does not override the warnings above; type yes to continue anyway")
				}
				return errors.New("type yes or pass --yes")
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("nothing was changed: %w", err)
		}
	}
	to, err := node.SetAside(fs)
	switch {
	case err != nil:
		return fmt.Errorf("%w; run the command again to move the remaining files", err)
	case to == "":
		fmt.Fprintln(std.Out, "The directory is already empty. Start the node.")
	default:
		fmt.Fprintf(std.Out, "The data was moved to %s/%s. Start the node; it rejoins automatically.\n"+
			"Delete that directory once the node has caught up and no data is missing (tapedeck topic get).\n"+
			"To undo: stop the node, move that directory elsewhere, and start the node with it as --data.\n", c.Data, to)
	}
	return nil
}

// Open opens a folder that must be there, and locks it.
func Open(dir string, open func(string) (*osdisk.FS, error)) (*osdisk.FS, error) {
	if st, err := os.Stat(dir); err != nil || !st.IsDir() {
		return nil, fmt.Errorf("--data: %s is not a directory", dir)
	}
	switch kind, foreign, err := Kind(dir); {
	case err != nil:
		return nil, err
	case kind == node.ForeignFolder:
		return nil, noNodes(dir, foreign)
	case kind == node.EmptyFolder && !osdisk.HasLock(dir):
		return nil, fmt.Errorf("--data: %s is not a data directory: it is empty", dir)
	}
	return open(dir)
}

// FitForNode refuses a folder in which no node should begin to write.
func FitForNode(dir string) error {
	if err := NotSetAside(dir); err != nil {
		return err
	}
	kind, foreign, err := Kind(dir)
	if err == nil && kind == node.ForeignFolder {
		err = fmt.Errorf("%w; use an empty or new directory", noNodes(dir, foreign))
	}
	return err
}

// noNodes says that a folder is somebody else's.
func noNodes(dir, foreign string) error {
	if err := notOfSeveral(dir); err != nil {
		return err
	}
	return fmt.Errorf("--data: %s is not a data directory: it contains %s and no node files", dir, foreign)
}

// Kind looks into a folder, which may be missing.
func Kind(dir string) (node.FolderKind, string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, "", fmt.Errorf("--data: %w", err)
	}
	var names []string
	for _, e := range entries {
		if !osdisk.IsOwn(e.Name()) {
			names = append(names, e.Name())
		}
	}
	kind, foreign := node.KindOf(names)
	return kind, foreign, nil
}

// notOfSeveral refuses a folder that is not a node's, but holds those of several.
func notOfSeveral(dir string) error {
	nodes := NodeFolders(dir)
	if len(nodes) == 0 {
		return nil
	}
	return fmt.Errorf("--data: %s contains the data directories of %s; pass one of them, such as %s",
		dir, strings.Join(nodes, ", "), filepath.Join(dir, nodes[0]))
}

// NotSetAside refuses a folder that a rebuild made: what is in it is not a node's
// any more, whatever it looks like.
func NotSetAside(dir string) error {
	whole, err := filepath.Abs(dir)
	if err != nil {
		return fmt.Errorf("--data: %w", err)
	}
	if there, err := filepath.EvalSymlinks(whole); err == nil {
		whole = there
	}
	of := filepath.Dir(whole)
	if !node.IsAside(filepath.Base(whole)) || !isNodeFolder(of) && !osdisk.HasLock(of) {
		return nil
	}
	return fmt.Errorf("--data: %s is the backup that node rebuild made of %s; start the node with --data %s and delete "+
		"%s once the node has caught up. To use the backup instead, move it elsewhere first",
		dir, of, of, dir)
}

// NodeFolders are the folders of nodes inside a folder that is none itself, as dev
// makes them, by name; what was set aside is none.
func NodeFolders(dir string) []string {
	if isNodeFolder(dir) {
		return nil
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil // whoever opens it says so
	}
	var nodes []string
	for _, e := range entries {
		if e.IsDir() && !node.IsAside(e.Name()) && isNodeFolder(filepath.Join(dir, e.Name())) {
			nodes = append(nodes, e.Name())
		}
	}
	return nodes
}

func isNodeFolder(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, node.IdentityFile))
	return err == nil
}

// ExplainRefused says of a refused data folder what a person can do.
func ExplainRefused(err error, dir string) error {
	var r *record.Refused
	if !errors.As(err, &r) {
		return err
	}
	if r.Removed {
		// No command can run in a container that keeps exiting.
		return fmt.Errorf("%s\n  path:     %s\n  action:   %s:\n            tapedeck node rebuild --data %s\n"+
			"            on Kubernetes, delete the pod's volume claim and then the pod instead, which deletes the data",
			r.Cause, dir, r.Advice, dir)
	}
	if r.Conflict {
		return fmt.Errorf("%s\n  path:     %s\n  action:   %s", r.Cause, dir, r.Advice)
	}
	if r.Newer {
		return fmt.Errorf("cannot start: the data directory needs a newer release\n  file:     %s/%s\n  cause:    %s\n"+
			"  action:   %s", dir, r.File, r.Cause, r.Advice)
	}
	if r.Foreign {
		return fmt.Errorf("cannot start: the data directory belongs to another node\n  path:     %s\n  cause:    %s\n"+
			"  action:   %s", dir, r.Cause, r.Advice)
	}
	return fmt.Errorf("cannot start: the data directory failed validation\n  file:     %s/%s\n  position: byte %d\n"+
		"  cause:    %s\n  action:   %s:\n            tapedeck node rebuild --data %s",
		dir, r.File, r.Position, r.Cause, r.Advice, dir)
}

// VerifyCmd checks a data folder offline.
type VerifyCmd struct {
	Data string `help:"Data directory of the stopped node." required:"" placeholder:"DIR"`
}

// Run prints what is wrong, each with file and position; then it fails.
func (c *VerifyCmd) Run(_ context.Context, std *cli.Stdio) error {
	fs, err := Open(c.Data, osdisk.OpenToCheck)
	if err != nil {
		return err
	}
	defer fs.Close()
	defer cli.ProgressLabel(std.Err, "verifying "+c.Data)()
	r, err := node.Verify(fs, journal.New(filepath.Join(c.Data, "journal")))
	if err != nil {
		return fmt.Errorf("check %s: %w", c.Data, err)
	}
	if r.Newer {
		f := r.Findings[len(r.Findings)-1]
		return fmt.Errorf("cannot check %s/%s: %s", c.Data, f.File, f.Cause)
	}
	if r.Disk == 0 && len(r.Findings) == 0 {
		fmt.Fprintln(std.Out, "The directory is empty.")
		return nil
	}
	fmt.Fprintf(std.Out, "disk %x, start %d; %s; %s in the segments of %s\n", r.Disk, r.Starts,
		cli.Count(r.Records, "journal record"), cli.Count(r.Batches, "batch"), cli.Count(r.Groups, "partition"))
	if r.Torn != nil {
		fmt.Fprintf(std.Out, "the journal has padding or an unacknowledged write from byte %d of journal/%s, as is "+
			"normal after a crash; the next start truncates it\n", r.Torn.Position, r.Torn.File)
	}
	for _, f := range r.Findings {
		fmt.Fprintf(std.Out, "DAMAGED %s at byte %d: %s\n", f.File, f.Position, f.Cause)
	}
	if len(r.Findings) == 1 && r.Findings[0].File == node.OpenSegmentsFile {
		return fmt.Errorf("1 problem found; no message is affected; delete %s, which only makes a start faster",
			filepath.Join(c.Data, node.OpenSegmentsFile))
	}
	if n := len(r.Findings); n > 0 {
		if !r.Readable {
			fmt.Fprintln(std.Out, "The segments were not checked because the files that describe them are damaged.")
		}
		return fmt.Errorf("%s found; at startup the node either repairs single batches from other replicas or rejects the "+
			"directory; if other nodes have its replicas, you can rebuild all of its data: tapedeck node rebuild --data %s",
			cli.Count(n, "problem"), c.Data)
	}
	fmt.Fprintln(std.Out, "Nothing is wrong.")
	return nil
}
