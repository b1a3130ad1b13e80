package world

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/disk/record"
	"github.com/tapedeck/tapedeck/disk/segment"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

// Harm costs something that was promised to be durable only within the budget:
// at most one node at a time has copies that are damaged or gone, the next one
// not before every group has all its replicas again, each a member in force, as
// meta has it; and never a node that holds the only copy of something.
// So of each group at most one machine's copy is damaged or lost at a time.
//
// What no rule of recovery can see - a durable tail that vanishes without a
// witness - would cost such a copy without anybody knowing, to be lent to a
// quorum: it is not done. Damage in a journal falls on records that a later one
// testifies to.

// Harm is what was done to one node's disk.
type Harm struct {
	Damaged  bool // durable bytes were changed and the folder is still in use
	Past     bool // the folder is an old copy of itself
	Watching bool // the shard is told how much room there is
	stopping bool // it said Fatal: nothing it does counts any more
	Retired  bool // it was removed from the cluster, and is stopped for good
	Setback  *simdisk.Disk

	// Recognizes reports whether a running peer knows that the directory is an old copy. It may be nil.
	Recognizes func(peer *Node) bool

	Capacity  uint64 // bytes of the disk; 0: no limit
	Filled    bool   // another program has used its space at some time
	Unchecked bool   // it may be in a second cluster, to which the invariants do not apply
}

// notStarted judges a node that does not open its folder.
func (n *Node) notStarted(err error) {
	w := n.World
	var refused *record.Refused
	n.checkSpaceFailure(err)
	switch {
	case n.rollbackRefused(err):
	case errors.As(err, &refused) && n.Harm.Unchecked:
		w.Fault(n.ID, KindNotice, "refused: %v", err)
	case errors.As(err, &refused) && refused.Removed: // meta knows it again, by a request of before
		n.Wipe()
		n.StartIn(w.Harms.Between(0, time.Second))
	case errors.As(err, &refused) && n.Harm.Damaged:
		if strings.HasPrefix(refused.File, "segments/") {
			w.Violate("recovery", "%s refuses to start because of a damaged segment: %v", n.ID, err)
		}
		w.Fault(n.ID, KindNotice, "refused: %v", err)
		w.Probe("damaged folder refused")
		if w.Nemesis != nil { // the operator rebuilds it
			n.Wipe()
			n.StartIn(w.Harms.Between(0, time.Second))
		}
	case injected(err), n.Harm.stopping:
		w.Fault(n.ID, KindNotice, "does not start: %v", err)
		w.Probe("start failed by the disk")
		// After a failed sync the kernel may show what is not on the disk, and say
		// that a later sync succeeded: the machine is started anew, not the process.
		n.dying(w.DrawUnsynced(w.Harms))
		if w.Nemesis != nil {
			n.StartIn(500 * time.Millisecond)
		}
	default:
		w.Violate("recovery", "%s refuses to start although its disk lost no synced data: %v", n.ID, err)
	}
}

// injected says that an error is one that the simulated disk was made to give.
func injected(err error) bool {
	// A node does not wrap the cause of a failed directory fsync, so that nothing retries it.
	return errors.Is(err, simdisk.ErrFault) || strings.HasSuffix(err.Error(), simdisk.ErrFault.Error()) ||
		errors.Is(err, disk.ErrNoSpace)
}

// StartIn starts the node after a while, if nobody did so meanwhile.
func (n *Node) StartIn(d time.Duration) {
	starts := n.starts
	n.World.Loop.After(d, func() {
		// If it was started and is down again, that is another fault, which may be meant to last.
		if n.starts == starts && !n.Up && !n.Harm.Retired {
			n.Start()
		}
	})
}

// Fatal implements node.Env: a node must not stop by itself on a disk that
// works, and must on one whose journal failed. It is started again later, from
// what is durable.
func (n *Node) Fatal(err error) {
	w := n.World
	var refused *record.Refused
	if errors.As(err, &refused) && refused.Removed {
		n.removed()
		return
	}
	var damaged *segment.Damaged
	n.checkSpaceFailure(err)
	expected := injected(err) || errors.Is(err, simdisk.ErrCrashed) && n.Harm.stopping ||
		n.Harm.Unchecked && refused != nil ||
		n.Harm.Damaged && (errors.As(err, &refused) || errors.As(err, &damaged))
	if !expected {
		if refused != nil {
			w.Violate("recovery", "%s: %v", n.ID, err)
			return
		}
		w.Violate("fatal", "%s stopped although its disk is healthy: %v", n.ID, err)
		return
	}
	if n.Harm.stopping {
		return
	}
	w.Fault(n.ID, KindNotice, "stops: %v", err)
	w.Probe("stopped by its disk")
	n.Harm.stopping = true
	boot := n.Boot
	w.Loop.After(n.stopDelay(), func() {
		if n.Boot != boot || !n.Up {
			return
		}
		n.Crash(w.DrawUnsynced(w.Harms))
		if w.Nemesis != nil {
			n.StartIn(w.Harms.About(max(w.Opts.Harm.FailFor, time.Second)))
		}
	})
}

// removed judges a node that was told that it is none any more, and stops it for good.
func (n *Node) removed() {
	w := n.World
	newest := w.stoppedCatalog // a follower may have applied what the leader has not
	for _, o := range w.Nodes {
		if o.Up {
			if c := o.Host.Shard().Catalog(); c != nil && (newest == nil || c.Version() > newest.Version()) {
				newest = c
			}
		}
	}
	if newest != nil && slices.ContainsFunc(newest.Nodes(), func(m *model.Node) bool {
		return m.ID == n.ID && m.Disk == n.Host.Disk() && !isDeclaredLost(newest, m.Disk)
	}) {
		w.Violate("recovery", "%s stopped as removed but is still part of the cluster", n.ID)
		return
	}
	n.Harm.stopping = true
	boot := n.Boot
	w.Loop.After(0, func() {
		if n.Boot == boot && n.Up {
			w.Retire(n)
		}
	})
}

// WatchDisk tells the shard of the free space, as the host does at intervals.
func (n *Node) WatchDisk() {
	if !n.watchesDisk() {
		return
	}
	n.World.Loop.After(500*time.Millisecond, n.live(func() {
		if free, err := n.fs.Free(); err == nil {
			n.enter(kindLane, xxhash.Sum64String("space"), func() { n.Host.Step(core.DiskSpace{Free: free}) })
		}
		n.WatchDisk()
	}))
}

// Wipe takes the whole folder of a node that is down: it comes back empty.
func (n *Node) Wipe() {
	n.World.Fault(n.ID, KindNotice, "data directory wiped")
	n.Disk, n.Harm.Damaged, n.Harm.Past = simdisk.New(), false, false
	n.World.Harmed++
	n.World.Probe("wiped")
}

// wipeUnrecognizedCopies follows a node's start. Its crash may have lost what it knew of another node's
// directory. The two could then form a majority that has forgotten, which no rule of recovery can see.
func (n *Node) wipeUnrecognizedCopies() {
	for _, p := range n.World.Nodes {
		if p != n && p.Harm.Past && p.Harm.Recognizes != nil && !p.Harm.Recognizes(n) {
			up := p.Up
			p.Crash(config.KeepUnsynced)
			if p.Wipe(); up {
				p.Start()
			}
		}
	}
}

// Unsettled says what keeps the cluster from being whole: every group has all
// the replicas that meta gives it, on folders that are there, and no change of
// members is under way. "" is whole. Only a cluster whose nodes are all up can tell.
func (w *World) Unsettled() string {
	for _, n := range w.Nodes {
		if !n.Harm.Retired && !n.Up {
			return string(n.ID) + " is down"
		}
		if !n.Harm.Retired && n.Host.Shard().Catalog() == nil {
			return string(n.ID) + " is not part of the cluster"
		}
	}
	cat, why := w.Catalog()
	if why != "" {
		return why
	}
	folders := map[model.NodeID]model.DiskID{}
	for _, m := range cat.Nodes() {
		folders[m.ID] = m.Disk
		if n := w.Node(m.ID); n == nil || n.Harm.Retired || n.Host.Disk() != m.Disk {
			return "the catalog lists another data directory for " + string(m.ID)
		}
	}
	for _, g := range cat.Groups() {
		if g.Change.ID != 0 {
			return "group " + strconv.Itoa(int(g.ID)) + " is changing its members"
		}
		for _, m := range g.Replicas {
			r := w.Node(m.Node)
			if folders[m.Node] != m.Disk || r == nil {
				return "group " + strconv.Itoa(int(g.ID)) + " has a replica on a folder that is gone"
			}
			if at := r.Host.Shard().Replica(g.ID); at == nil || at.Self() != m.ID {
				return "group " + strconv.Itoa(int(g.ID)) + " lacks its replica on " + string(m.Node)
			}
		}
	}
	return ""
}

// members holds the voters that a leader counts to those that meta names, at rest.
func (w *World) members(n *Node, id model.GroupID) {
	r := n.Host.Shard().Replica(id)
	if !r.Leading() {
		return
	}
	var named []uint64
	for _, m := range r.Group().Replicas {
		if !m.Learner {
			named = append(named, uint64(m.ID))
		}
	}
	slices.Sort(named)
	if counted := slices.Sorted(slices.Values(r.Voters())); !slices.Equal(named, counted) && r.Group().Change.ID == 0 {
		w.Violate("members as meta names them",
			"group %d after recovery: its leader on %s has voters %v, but the catalog lists %v",
			id, n.ID, counted, named)
	}
}

// Catalog is what meta's leader has applied, if no replica has seen a later term.
func (w *World) Catalog() (call.Catalog, string) {
	lead := w.LeaderOf(model.MetaGroup)
	if lead == nil {
		return nil, "meta has no leader"
	}
	term := lead.Host.Shard().Replica(model.MetaGroup).View().Term
	for _, n := range w.Nodes {
		if !n.Up {
			continue
		}
		if r := n.Host.Shard().Replica(model.MetaGroup); r != nil && r.View().Term > term {
			return nil, "meta is electing"
		}
	}
	return lead.Host.Shard().Catalog(), ""
}

// MayHarm says whether the budget allows that a node's copies are damaged or lost.
func (w *World) MayHarm(n *Node) bool {
	for _, o := range w.Nodes {
		if o.Harm.Damaged {
			return false
		}
	}
	if n.Harm.Retired || w.Rebuilds > 0 || w.Unsettled() != "" {
		return false
	}
	p := &w.Opts.Operator
	for _, t := range w.Opts.Topics {
		// The only replica of a partition that is made or moved meanwhile could come
		// into the folder that is gone, or that is wiped in the end.
		if single := t.Replicas < 3 || p.Placement.Resize > 0 && p.Placement.MinReplicas < 3; single &&
			(w.Objects.Restored || p.Partitions+p.Move+p.Drain+p.Join+p.Topic+p.Names+p.Placement.RepairAfter > 0) {
			return false
		}
	}
	cat, why := w.Catalog()
	if why != "" {
		return false
	}
	for _, g := range cat.Groups() {
		here := slices.ContainsFunc(g.Replicas, func(r model.Replica) bool { return r.Node == n.ID })
		if here && Voters(g) < 3 {
			return false
		}
	}
	return true
}

func Voters(g *model.Group) (n int) {
	for _, r := range g.Replicas {
		if !r.Learner {
			n++
		}
	}
	return n
}

// HealHarm ends all faults of disks. A folder set back to an old copy is rebuilt;
// what is damaged is refused at a start, and rebuilt, or mended by the node itself.
func (w *World) HealHarm() {
	for _, n := range w.Nodes {
		n.Disk.Heal()
		if n.Harm.Past {
			n.Crash(config.KeepUnsynced)
			n.Wipe()
		}
	}
}
