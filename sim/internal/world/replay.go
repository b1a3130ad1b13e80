package world

import (
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

// replayLater holds what a checkpoint and the journal give to the live state,
// shortly after the checkpoint, at the share of checkpoints that the options say.
func (n *Node) replayLater() {
	if n.World.replays.Hit(n.World.Opts.Harm.Replay) {
		n.World.Loop.After(time.Millisecond, n.live(n.replay))
	}
}

// replay opens a copy of the folder, as if the process had died now, and compares
// each group's machine with the live one at the index that the live one applied.
func (n *Node) replay() {
	w := n.World
	if n.Harm.Damaged {
		return
	}
	copied := n.Disk.Clone()
	copied.Heal()
	copied.Crash(simdisk.CrashMode{Keep: simdisk.KeepAll}, nil)
	fs := copied.FS()
	host, err := node.Open(node.Config{Core: core.Config{Self: n.ID, Timing: w.Opts.Timing, Limits: w.Opts.Limits},
		FS: fs, Journal: w.NewEngine(fs), NewDisk: 1, Random: 1})
	if err != nil {
		w.Violate("live state equals replayed state", "%s: a copy of its data directory does not open: %v", n.ID, err)
		return
	}
	defer host.Close()
	loaded := host.Loaded()
	for _, id := range n.Host.Shard().Replicas() {
		v := n.Host.Shard().Replica(id).View()
		m, self, ok := loaded.Replay(id, v.Applied, w.Opts.Limits, follower{new(group.Offline), n, id})
		if !ok || self != v.Replica {
			continue // the live one applied what a snapshot brought, or began just now
		}
		w.Probe("state replayed")
		if got, want := xxhash.Sum64(m.Snapshot()), xxhash.Sum64(v.Machine.Snapshot()); got != want {
			w.Violate("live state equals replayed state", "%s group %d at index %d: replayed state is %016x, live %016x",
				n.ID, id, v.Applied, got, want)
		}
	}
}

// follower is the host of a machine that only applies entries. It reports a machine that acts as a leader, and shows
// what the machine would tell the operator in the trace.
type follower struct {
	*group.Offline
	node  *Node
	group model.GroupID
}

var _ group.Host = follower{}

func (f follower) Note(text string) {
	w := f.node.World
	w.Trace.Say(w.Loop.Now, string(f.node.ID), KindNotice, "replay of group %d: %s", f.group, text)
}

func (f follower) forbid(action string) {
	f.node.World.Violate("only a leader acts on an entry", "%s group %d %s during a replay", f.node.ID, f.group, action)
}

func (f follower) Propose([]byte) bool {
	f.forbid("proposes")
	return false
}

func (f follower) Reply(group.Ref, call.Response, *model.Error) { f.forbid("replies") }
func (f follower) ReadIndex(group.Ref)                          { f.forbid("confirms its leadership") }
func (f follower) Ask(uint64, model.GroupID, call.Request)      { f.forbid("calls another group") }
