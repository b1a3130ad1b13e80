package node_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/node"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

// segmentReads counts the bytes that are read from segment files.
type segmentReads struct {
	disk.FS
	bytes *int
}

type countedFile struct {
	disk.File
	bytes *int
}

func (s segmentReads) Open(name string) (disk.File, error) {
	f, err := s.FS.Open(name)
	if err != nil || !strings.HasPrefix(name, "segments/") {
		return f, err
	}
	return countedFile{f, s.bytes}, nil
}

func (f countedFile) ReadAt(b []byte, at int64) (int, error) {
	n, err := f.File.ReadAt(b, at)
	*f.bytes += n
	return n, err
}

func TestARestartSkipsTheMessagesThatTheCheckpointCovers(t *testing.T) {
	const indexFile = node.OpenSegmentsFile
	const messages, messageBytes = 60, 20 << 10
	for name, test := range map[string]struct {
		version compat.Version
		damage  bool
		skips   bool
	}{
		"version 5":       {version: compat.V5, skips: true},
		"a corrupt index": {version: compat.V5, damage: true},
		"version 4":       {version: compat.V4},
	} {
		t.Run(name, func(t *testing.T) {
			c := newClusterWith(t, 1, core.Config{MaxVersion: test.version, Timing: core.Timing{CheckpointAfter: time.Second}})
			c.createTopic("orders", 1, 1)
			var want []string
			for i := range messages + 1 {
				if i == messages {
					c.pass(3 * time.Second) // the checkpoint covers all but the last one
				}
				want = append(want, strings.Repeat(string(rune('0'+i)), messageBytes))
				c.publish("n1", "orders", "k", want[i])
			}
			c.crash("n1")

			n := c.nodes["n1"]
			saved := slices.ContainsFunc(n.disk.Files(), func(f simdisk.Stat) bool { return f.Name == indexFile })
			if saved != (test.version >= compat.V5) {
				t.Errorf("%s exists: %v", indexFile, saved)
			}
			if test.damage {
				c.ok(n.disk.FlipBit(indexFile, 200))
			}
			read := 0
			n.wrap = func(f disk.FS) disk.FS { return segmentReads{f, &read} }
			c.start("n1")
			if skipped := read < 128<<10; skipped != test.skips {
				t.Errorf("the start read %d of %d bytes", read, messages*messageBytes)
			}
			if got := c.fetchAll("n1", "orders", 0); !slices.Equal(got, want) {
				t.Errorf("got %d messages after the restart, which differ from the %d published", len(got), len(want))
			}
		})
	}
}
