package core

import (
	"fmt"
	"slices"
	"testing"

	"github.com/tapedeck/tapedeck/core/choice"
	"github.com/tapedeck/tapedeck/core/compat"
)

// wipedRig has a node that needs a snapshot of every group, and splits all snapshots and records that it may.
func wipedRig(t *testing.T, version compat.Version) (*rig, *rigNode) {
	r := newRig(t, 3, Limits{})
	r.cfg.MaxVersion = version
	r.cfg.Choice = func(s choice.Site) bool { return s == choice.SnapshotInPieces || s == choice.RecordInParts }
	r.startAll()
	r.createTopic("orders", 1, 3)
	r.publish("n1", "orders", "m")
	n := r.nodes["n3"]
	n.crash()
	n.wipe()
	n.start()
	return r, n
}

func hasTheMessage(n *rigNode) bool {
	if n.s == nil || n.s.byGroup[firstPartition] == nil {
		return false
	}
	p, _ := n.s.byGroup[firstPartition].partition()
	return p.Next() == 1
}

func TestPiecesAndPartsNeedVersion5(t *testing.T) {
	for _, version := range []compat.Version{compat.V4, compat.V5} {
		r, n := wipedRig(t, version)
		r.until("the rebuilt replica", func() bool { return hasTheMessage(n) })
		pieces := r.nodes["n1"].s.Load().PiecesSent + r.nodes["n2"].s.Load().PiecesSent
		hasParts := slices.ContainsFunc(n.records, func(x rigRecord) bool { return x.Type == RecordPart })
		if want := version >= compat.V5; (pieces > 0) != want || hasParts != want {
			t.Errorf("version %d: %d pieces were sent, and the journal has parts: %v", version, pieces, hasParts)
		}
	}
}

func TestANodeRecoversFromACrashAfterAnyPart(t *testing.T) {
	for crashAt := 1; crashAt <= 16; crashAt++ {
		t.Run(fmt.Sprint("part ", crashAt), func(t *testing.T) {
			r, n := wipedRig(t, compat.V5)
			parts := 0
			r.stop = func(at *rigNode, e Effect) bool {
				a, isAppend := e.(JournalAppend)
				if at != n || !isAppend || a.Record.Type != RecordPart {
					return false
				}
				parts++
				if parts == crashAt {
					n.synced = len(n.records)
				}
				return parts == crashAt
			}
			r.until("the crash", func() bool { return n.s == nil })
			n.start()
			r.until("the rebuilt replica", func() bool { return hasTheMessage(n) })
			n.crash() // now the incomplete record is in the middle of the journal
			n.start()
			r.until("the recovered replica", func() bool { return hasTheMessage(n) })
		})
	}
}
