package core

import (
	"fmt"
	"slices"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/choice"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

// wipedRig has a node that needs a snapshot of every group, and splits all snapshots and records that it may.
func wipedRig(t *testing.T) (*rig, *rigNode) {
	r := newRig(t, 3, Limits{})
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

func TestASnapshotArrivesInPiecesAndIsStoredInParts(t *testing.T) {
	r, n := wipedRig(t)
	r.until("the rebuilt replica", func() bool { return hasTheMessage(n) })
	pieces := r.nodes["n1"].s.Load().PiecesSent + r.nodes["n2"].s.Load().PiecesSent
	hasParts := slices.ContainsFunc(n.records, func(x rigRecord) bool { return x.Type == RecordPart })
	if pieces == 0 || !hasParts {
		t.Errorf("%d pieces were sent, and the journal has parts: %v", pieces, hasParts)
	}
}

func TestANodeThatHasNotJoinedRespondsInTheVersionOfTheRequest(t *testing.T) {
	r, n := wipedRig(t)
	n.hold = true // it cannot join
	sender := r.nodes["n1"]
	p := sender.s.peers.get(n.id)
	r.until("the first hello", func() bool { return p.inc.Disk == n.disk })
	responses := 0
	r.stop = func(at *rigNode, e Effect) bool {
		send, isSend := e.(Send)
		if at != n || !isSend || n.s.founding != nil {
			return false
		}
		view, err := DecodePacket(slices.Concat(send.Data...))
		if err != nil || view.CallVersion > view.Version {
			t.Errorf("a packet of version %d has data of version %d (%v)", view.Version, view.CallVersion, err)
		}
		if view.CallVersion == compat.V5 {
			responses++
		}
		return false
	}
	snapshot := &pb.Message{Type: pb.MsgSnap.Enum(), Snapshot: &pb.Snapshot{Data: make([]byte, 100)}}
	sender.s.peers.queuePieces(firstPartition, model.Replica{Node: n.id, Disk: n.disk}, snapshot, 64)
	sender.step(Tick{})
	r.deliver()
	sender.s.peers.request(p, 1<<40, model.MetaGroup, &call.UpdateWatch{Session: 1, Open: true, Sync: 1})
	sender.s.peers.request(p, 1<<40+1, model.MetaGroup, &call.PollWatch{Session: 1})
	sender.s.peers.flush()
	for _, e := range sender.s.effects {
		sender.effect(e)
	}
	r.deliver()
	if responses < 2 {
		t.Errorf("%d responses needed version 5, want those to the piece and the poll", responses)
	}
}

func TestANodeRecoversFromACrashAfterAnyPart(t *testing.T) {
	for crashAt := 1; crashAt <= 16; crashAt++ {
		t.Run(fmt.Sprint("part ", crashAt), func(t *testing.T) {
			r, n := wipedRig(t)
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
