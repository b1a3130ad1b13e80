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
)

// admissionWindow is how long a rejected node keeps trying to join. It exceeds the 5 s for
// which peers may still consider the previous process of that name reachable.
const admissionWindow = 8 * time.Second

// excludeOldRelease checks that the old release can neither open n's directory nor join
// the finalized cluster, and then restarts n with the new release.
func (u *rollingUpgrade) excludeOldRelease(ctx context.Context, n *node) error {
	if err := n.stop(); err != nil {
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

func (u *rollingUpgrade) checkDirectoryRefused(ctx context.Context, n *node) error {
	before, err := hashDirectory(n.data)
	if err != nil {
		return err
	}
	n.bin = u.oldBin
	err = n.start(ctx)
	p := n.down()
	if err == nil || p.alive() || p.err == nil || !bytes.Contains(p.said(), []byte("IDENTITY")) {
		return fmt.Errorf("the old release did not refuse the directory's IDENTITY file: %s", p.lastWords())
	}
	after, err := hashDirectory(n.data)
	if err != nil {
		return err
	}
	if !maps.Equal(before, after) {
		return fmt.Errorf("the old release changed %s:\nbefore: %v\nafter:  %v", n.data, before, after)
	}
	u.say("the old release refused the directory and left its %d entries unchanged", len(after))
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
func (u *rollingUpgrade) checkNotAdmitted(ctx context.Context, n *node) error {
	before, err := u.membership(ctx)
	if err != nil {
		return err
	}
	ports, err := freePorts(1, u.rng)
	if err != nil {
		return err
	}
	added := &node{id: "n4", address: fmt.Sprintf("127.0.0.1:%d", ports[0])}
	added.c = &cluster{dir: u.c.dir, nodes: append(slices.Clone(u.c.nodes), added)}
	joiners := []*node{{c: u.c, id: n.id, address: n.address}, added}
	for _, j := range joiners {
		j.bin, j.data = u.oldBin, filepath.Join(u.c.dir, "empty-"+j.id)
		if err := j.launch(); err != nil {
			return err
		}
		defer j.kill()
	}
	sleep(ctx, admissionWindow)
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
	u.say("old nodes with empty directories were not admitted as %s or %s", n.id, added.id)
	return errors.Join(u.l.awaitProgress(ctx, time.Minute), u.c.dead())
}

// checkRejected checks that a joining node is still waiting and that a member logged why.
func (u *rollingUpgrade) checkRejected(j *node) error {
	select {
	case <-j.process().ready:
		return fmt.Errorf("old node %s was admitted", j.id)
	case <-j.process().ended:
		return fmt.Errorf("old node %s exited: %s", j.id, j.process().lastWords())
	default:
	}
	want := "node " + j.id + " needs a newer release"
	if !slices.ContainsFunc(u.c.nodes, func(n *node) bool { return bytes.Contains(n.process().said(), []byte(want)) }) {
		return fmt.Errorf("no node logged %q", want)
	}
	return nil
}

// membership returns the disk id and replicas of every node in the catalog.
func (u *rollingUpgrade) membership(ctx context.Context) (map[string]identity, error) {
	status, err := u.c.describe(ctx)
	members := map[string]identity{}
	for _, n := range status.GetNodes() {
		members[n.GetId()] = identityOf(status, n.GetId())
	}
	return members, err
}
