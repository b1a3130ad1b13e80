package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
	"github.com/tapedeck/tapedeck/internal/testkit/ports"
)

// admissionWindow is how long a rejected node keeps trying to join. It exceeds the 5 s for
// which peers may still consider the previous process of that name reachable.
const admissionWindow = 8 * time.Second

// excludeOldRelease checks that the old release can neither open n's directory nor join
// the finalized cluster, and then restarts n with the new release.
func (u *rollingUpgrade) excludeOldRelease(ctx context.Context, n *harness.Node) error {
	if err := n.Stop(); err != nil {
		return err
	}
	if err := u.checkDirectoryRefused(ctx, n); err != nil {
		return err
	}
	if err := u.checkNotAdmitted(ctx, n); err != nil {
		return err
	}
	return u.startWith(ctx, n, u.newBin)
}

func (u *rollingUpgrade) checkDirectoryRefused(ctx context.Context, n *harness.Node) error {
	before, err := hashDirectory(n.Data)
	if err != nil {
		return err
	}
	n.Bin = u.oldBin
	err = n.Start(ctx)
	p := n.Down()
	if err == nil || p.Alive() || p.Err == nil || !bytes.Contains(p.Said(), []byte("IDENTITY")) {
		return fmt.Errorf("the old release did not refuse the directory's IDENTITY file: %s", p.LastWords())
	}
	after, err := hashDirectory(n.Data)
	if err != nil {
		return err
	}
	if !maps.Equal(before, after) {
		return fmt.Errorf("the old release changed %s:\nbefore: %v\nafter:  %v", n.Data, before, after)
	}
	u.Say("the old release refused the directory and left its %d entries unchanged", len(after))
	return nil
}

// hashDirectory maps every path below dir to a hash of its content. It ignores the content
// of the top-level LOCK, where a process stores its id before it reads anything.
func hashDirectory(dir string) (map[string]string, error) {
	hashes, files := map[string]string{}, os.DirFS(dir)
	err := fs.WalkDir(files, ".", func(path string, d fs.DirEntry, err error) error {
		var data []byte
		if err == nil && !d.IsDir() && path != "LOCK" {
			data, err = fs.ReadFile(files, path)
		}
		hashes[path] = fmt.Sprintf("%x", sha256.Sum256(data))
		return err
	})
	return hashes, err
}

// checkNotAdmitted starts two old nodes with empty directories: one in place of the stopped
// node n, and one with a new name.
func (u *rollingUpgrade) checkNotAdmitted(ctx context.Context, n *harness.Node) error {
	before, err := u.membership(ctx)
	if err != nil {
		return err
	}
	free, err := ports.Reserve(1)
	if err != nil {
		return err
	}
	added := &harness.Node{ID: "n4", Address: free[0]}
	added.Cluster = &harness.Cluster{Dir: u.c.Dir, Nodes: append(slices.Clone(u.c.Nodes), added)}
	joiners := []*harness.Node{{Cluster: u.c, ID: n.ID, Address: n.Address}, added}
	for _, j := range joiners {
		j.Bin, j.Data = u.oldBin, filepath.Join(u.c.Dir, "empty-"+j.ID)
		if err := j.Launch(); err != nil {
			return err
		}
		defer j.Kill()
	}
	harness.Sleep(ctx, admissionWindow)
	for _, j := range joiners {
		if err := u.checkRejected(j); err != nil {
			return err
		}
	}
	after, err := u.membership(ctx)
	if err != nil {
		return err
	}
	if !reflect.DeepEqual(before, after) {
		return fmt.Errorf("old nodes changed the membership from %v to %v", before, after)
	}
	u.Say("old nodes with empty directories were not admitted as %s or %s", n.ID, added.ID)
	return errors.Join(u.l.awaitProgress(ctx, time.Minute), u.c.Dead())
}

// checkRejected checks that a joining node is still waiting and that a member logged why.
func (u *rollingUpgrade) checkRejected(j *harness.Node) error {
	select {
	case <-j.Process().Ready:
		return fmt.Errorf("old node %s was admitted", j.ID)
	case <-j.Process().Ended:
		return fmt.Errorf("old node %s exited: %s", j.ID, j.Process().LastWords())
	default:
	}
	want := "node " + j.ID + " needs a newer release"
	logged := func(n *harness.Node) bool { return bytes.Contains(n.Process().Said(), []byte(want)) }
	if !slices.ContainsFunc(u.c.Nodes, logged) {
		return fmt.Errorf("no node logged %q", want)
	}
	return nil
}

// membership returns the disk id and replicas of every node in the catalog.
func (u *rollingUpgrade) membership(ctx context.Context) (map[string]harness.Identity, error) {
	status, err := u.c.Describe(ctx)
	members := map[string]harness.Identity{}
	for _, n := range status.GetNodes() {
		members[n.GetId()] = harness.IdentityOf(status, n.GetId())
	}
	return members, err
}
