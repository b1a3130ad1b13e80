package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

// This file damages segment files of a running node, which must repair them without help.

// scrubFlags make a node find damage within seconds.
func scrubFlags() []string { return []string{"--scrub-interval", "2s", "--scrub-rate", "64MiB"} }

// segmentFaults change a file that had the given content. Each leaves the first half of it wrong.
var segmentFaults = []struct {
	name  string
	apply func(file string, content []byte) error
}{
	{"truncate", func(file string, content []byte) error { return os.Truncate(file, int64(len(content)/3)) }},
	{"empty", func(file string, _ []byte) error { return os.Truncate(file, 0) }},
	{"delete", func(file string, _ []byte) error { return os.Remove(file) }},
	{"misplace", overwriteWithNeighbor},
}

// segmentFiles lists the segment files in the directories that match a pattern, oldest first in each.
func segmentFiles(dirs string) []string {
	files, _ := filepath.Glob(filepath.Join(dirs, "*")) // the pattern is valid
	return slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, ".left") })
}

// segmentBase returns a file's path without the suffix, which changes when the segment is closed.
func segmentBase(file string) string { return strings.TrimSuffix(file, filepath.Ext(file)) }

// overwriteWithNeighbor gives a file the bytes of another segment of its partition or, if there
// is none, the second half of its own.
func overwriteWithNeighbor(file string, content []byte) error {
	other := content[len(content)/2:]
	for _, name := range segmentFiles(filepath.Dir(file)) {
		if data, err := os.ReadFile(name); err == nil && segmentBase(name) != segmentBase(file) {
			other = data
		}
	}
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_TRUNC, 0)
	if err != nil {
		return err
	}
	_, err = f.Write(other)
	return errors.Join(err, f.Close())
}

// damageSegment damages one file and waits for its repair. Nothing else may be broken meanwhile.
func (n *nemesis) damageSegment(ctx context.Context) error {
	if err := n.c.AwaitWhole(ctx, wholePatience, nil); err != nil {
		return err
	}
	x := n.pick()
	files := segmentFiles(filepath.Join(x.Data, "segments", "*"))
	if len(files) == 0 {
		return nil
	}
	file, fault := files[n.RNG.IntN(len(files))], segmentFaults[n.RNG.IntN(len(segmentFaults))]
	content, err := os.ReadFile(file)
	if len(content) < 1<<10 {
		return nil // it was just begun, closed or removed
	}
	if err == nil {
		err = fault.apply(file, content)
	}
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	began := time.Now()
	name, _ := filepath.Rel(x.Data, file) // it is below the directory
	n.Say("%s %s of %s", fault.name, name, x.ID)
	// The end of an open file can hold a batch that was never committed.
	if err := awaitSegmentRepair(ctx, x, file, content[:len(content)/2]); err != nil {
		return err
	}
	n.Say("repaired or expired after %v", time.Since(began).Round(10*time.Millisecond))
	return nil
}

// awaitSegmentRepair waits until a file begins with the given bytes again, or has expired, and the
// node knows of no damage.
func awaitSegmentRepair(ctx context.Context, x *harness.Node, file string, want []byte) error {
	return x.Cluster.Await(ctx, wholePatience, func(ctx context.Context) error {
		if !segmentBegins(file, want) && !segmentExpired(x, file) {
			return fmt.Errorf("%s is not repaired", file)
		}
		ranges, err := counter(ctx, x, fmt.Sprintf("tapedeck_segment_damaged_ranges{node=%q}", x.ID))
		if err == nil && ranges > 0 {
			err = fmt.Errorf("%s still has %v damaged ranges", x.ID, ranges)
		}
		return err
	})
}

func segmentBegins(file string, want []byte) bool {
	return slices.ContainsFunc([]string{".active", ".segment"}, func(suffix string) bool {
		content, err := os.ReadFile(segmentBase(file) + suffix)
		return err == nil && bytes.HasPrefix(content, want)
	})
}

// segmentExpired reports whether no node has a file of the partition that begins as early as this one.
func segmentExpired(x *harness.Node, file string) bool {
	group, base := filepath.Base(filepath.Dir(file)), filepath.Base(segmentBase(file))
	return !slices.ContainsFunc(x.Cluster.Nodes, func(n *harness.Node) bool {
		files := segmentFiles(filepath.Join(n.Data, "segments", group))
		return len(files) > 0 && filepath.Base(segmentBase(files[0])) <= base
	})
}
