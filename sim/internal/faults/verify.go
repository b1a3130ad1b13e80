package faults

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/node"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// CheckVerification flips a bit in each of a few copies of a converged node's data directory. The offline
// check, which applies the rules of recovery, must name the file. Segment files can hold data that is
// deleted or that the journal replaces; if their damage is not reported, the copy must hold the final logs.
func CheckVerification(n *world.Node, s *random.Stream, logs []checker.FinalLog) {
	journal := newestGeneration(n) // earlier ones may only wait for their deletion
	for _, where := range []string{journal, "segments/", ""} {
		name, off, size, ok := victim(n, s, where)
		if !ok || !n.Up || n.Harm.Damaged || name == "RESERVE" ||
			kindOfFile(name) == "journal" && !strings.HasPrefix(name, journal) {
			continue
		}
		copied, bit := n.Disk.Clone(), 8*off+int64(nearEdge(s, 8*int(size)))
		flipErr := copied.FlipBit(name, bit)
		engine := n.World.NewEngine(copied.FS())
		report, err := node.Verify(copied.FS(), engine)
		// A journal's reference does not say which of a segment's files holds the batch.
		base, _, _ := strings.Cut(name, ".")
		names := func(f node.Finding) bool { return f.File == name || strings.HasPrefix(f.File, base+".") }
		switch err = errors.Join(flipErr, err, engine.Close()); {
		case err != nil, slices.ContainsFunc(report.Findings, names):
		case strings.HasPrefix(name, "segments/"):
			err = n.CompareDirectory(copied.FS(), logs)
		default:
			err = fmt.Errorf("the findings are %+v", report.Findings)
		}
		if err != nil {
			n.World.Violate("verification finds damage", "%s after a flip of bit %d of %s: %v", n.ID, bit, name, err)
		}
	}
}

// newestGeneration returns the prefix of the paths of the journal's last generation.
func newestGeneration(n *world.Node) string {
	newest := "journal/"
	for _, f := range n.Disk.Files() {
		if prefix, _, ok := strings.Cut(f.Name, "."); ok && strings.HasPrefix(prefix, "journal/0") {
			newest = max(newest, prefix)
		}
	}
	return newest
}
