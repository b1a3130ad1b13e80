package node_test

import (
	"errors"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core"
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
		damage bool
		skips  bool
	}{
		"an intact index": {skips: true},
		"a corrupt index": {damage: true},
	} {
		t.Run(name, func(t *testing.T) {
			c := newClusterWith(t, 1, core.Config{Timing: core.Timing{CheckpointAfter: time.Second}})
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
			if !saved {
				t.Errorf("%s is missing", indexFile)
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

// closedOpens counts how often closed segments are opened.
type closedOpens struct {
	disk.FS
	count *int
}

func (c closedOpens) Open(name string) (disk.File, error) {
	if strings.HasSuffix(name, ".segment") {
		*c.count++
	}
	return c.FS.Open(name)
}

func TestARestartOpensNoClosedSegment(t *testing.T) {
	const segments = 20
	for name, test := range map[string]struct {
		harm    func(f disk.FS, file string) error
		opens   int
		damaged bool
	}{
		"intact files": {},
		"a missing file": {opens: 1, damaged: true,
			harm: func(f disk.FS, file string) error { return f.Remove(file) }},
		"a truncated file": {opens: 1, damaged: true,
			harm: func(f disk.FS, file string) error {
				opened, err := f.Open(file)
				if err != nil {
					return err
				}
				return errors.Join(opened.Truncate(100), opened.Close())
			}},
	} {
		t.Run(name, func(t *testing.T) {
			// The segment list merges its entries, so only the files know their bounds.
			c := newClusterWith(t, 1, core.Config{Timing: core.Timing{CheckpointAfter: time.Second},
				Limits: core.Limits{SegmentBytes: 1 << 10, MaxSegments: 8}})
			c.createTopic("orders", 1, 1)
			var want []string
			for i := range segments + 1 {
				want = append(want, strings.Repeat(string(rune('a'+i)), 800))
				c.publish("n1", "orders", "k", want[i])
			}
			c.pass(3 * time.Second)
			c.crash("n1")

			n := c.nodes["n1"]
			closed := slices.DeleteFunc(n.disk.Files(), func(f simdisk.Stat) bool { return path.Ext(f.Name) != ".segment" })
			if len(closed) != segments {
				t.Fatalf("%d segments are closed", len(closed))
			}
			if test.harm != nil {
				c.ok(test.harm(n.disk.FS(), closed[segments/2].Name))
			}
			opens := 0
			n.wrap = func(f disk.FS) disk.FS { return closedOpens{f, &opens} }
			c.start("n1")
			if damaged := n.host.Shard().Load().Damaged > 0; opens != test.opens || damaged != test.damaged {
				t.Errorf("the start opened %d closed segments, and found damage: %v", opens, damaged)
			}
			if !test.damaged && !slices.Equal(c.fetchAll("n1", "orders", 0), want) {
				t.Error("the messages differ after the restart")
			}
		})
	}
}
