package world

import (
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/replica"
	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/disk/record"
	"github.com/tapedeck/tapedeck/node"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

// A missing fsync loses data only if the power fails within a short window, which a run rarely hits. The
// power-loss check needs no such luck: right after a remove, rename or truncation, a copy of the disk loses
// power, and a node must start on that copy with all that the real one has acknowledged.
// The check leaves the trace unchanged, and skips disks that were corrupted.

const (
	survivesPowerLoss     = "power loss keeps acknowledged data"
	probePowerLossChecked = "power loss checked on a copy"
)

// The cost of a check is estimated in events of the loop, because CPU time would differ between runs of a seed.
const (
	eventsPerCheck   = 40
	eventsPerReplica = 10
	bytesPerEvent    = 1 << 10
	// budgetPercent is the share of a run's events that the checks may cost.
	budgetPercent = 15
)

// powerLossMode says which unsynced changes reach the disk.
type powerLossMode struct {
	name        string
	keep        simdisk.Keep
	keepsLatest bool
}

var powerLossModes = []powerLossMode{
	{"nothing unsynced", simdisk.KeepNone, false},
	{"only that change", simdisk.KeepNone, true},
	{"that change and some earlier ones", simdisk.KeepSome, true},
}

// powerLossKind is the unit among which the budget is shared.
type powerLossKind struct {
	op, file, extension string
	inRecovery          bool
	mode                powerLossMode
}

type batchPosition struct {
	group model.GroupID
	base  model.Offset
}

// powerLossChecks is the state of a run's checks.
type powerLossChecks struct {
	rand    *random.Stream
	spent   int // in events
	checked map[powerLossKind]int
	// committed has the hashes of the batches in committed entries. A position has several if Apply rejected one.
	committed map[batchPosition][]uint64
}

func newPowerLossChecks(seed uint64) powerLossChecks {
	// World.Stream would consume the bytes of a tape, and so change the run.
	return powerLossChecks{rand: random.NewStream(seed, "power loss"), checked: map[powerLossKind]int{},
		committed: map[batchPosition][]uint64{}}
}

func (c *powerLossChecks) noteCommitted(view *replica.View, entry []byte, hash uint64) {
	if _, isBatch := batch.StampOf(entry); !isBatch || view.Kind != model.GroupPartition {
		return
	}
	at := batchPosition{view.Group, batch.View(entry).Base()}
	if !slices.Contains(c.committed[at], hash) {
		c.committed[at] = append(c.committed[at], hash)
	}
}

// admit decides whether to run a check, and charges it. The more often a kind was checked, the more unspent
// budget it needs, so frequent kinds leave some for the first occurrence of a rare one.
func (c *powerLossChecks) admit(kind powerLossKind, cost, events int) bool {
	unspent := events*budgetPercent/100 - c.spent
	if unspent < cost*c.checked[kind] {
		return false
	}
	// Otherwise the budget would always go to the first of several calls that follow each other.
	if c.rand.IntN(2) == 0 {
		return false
	}
	c.spent += cost
	c.checked[kind]++
	return true
}

// promises are what a node has told its peers is durable.
type promises struct {
	disk           *simdisk.Disk
	catalogVersion uint64
	replicas       []replica.View // without their machines
}

// promises returns those of the running node, or those that it had made when it stopped.
func (n *Node) promises() promises {
	if n.Host == nil {
		if n.promisedAtStop.disk != n.Disk {
			return promises{} // the directory was replaced
		}
		return n.promisedAtStop
	}
	shard := n.Host.Shard()
	p := promises{disk: n.Disk, catalogVersion: catalogVersion(shard)}
	for _, id := range shard.Replicas() {
		view := shard.Replica(id).View()
		view.Machine = nil
		p.replicas = append(p.replicas, view)
	}
	return p
}

func catalogVersion(s *core.Shard) uint64 {
	if c := s.Catalog(); c != nil {
		return c.Version()
	}
	return 0
}

// samplePowerLoss runs inside the file system call that has discarded data.
func (n *Node) samplePowerLoss(change simdisk.Discard) {
	w, c := n.World, &n.World.Invariants.powerLoss
	lostDurableData := n.Harm.Damaged || n.Harm.Past || n.Disk.Corrupted()
	if lostDurableData || n.Harm.Unchecked || n.crashing || w.Broken != nil {
		return
	}
	replicas := len(n.promisedAtStop.replicas)
	if n.Host != nil {
		replicas = len(n.Host.Shard().Replicas())
	}
	cost := eventsPerCheck + replicas*eventsPerReplica + int(n.Disk.Used()/bytesPerEvent)
	kind := powerLossKind{op: change.Op, file: fileKind(change.Name), inRecovery: n.Host == nil,
		mode: random.Pick(c.rand, powerLossModes...)}
	if kind.file == "segments" {
		kind.extension = path.Ext(change.Name)
	}
	// A new manifest declares that all segments are durable, whatever lane is still syncing them.
	overtakesWork := change.Op == "rename" && kind.file == "MANIFEST" && n.hasSegmentWork()
	if !overtakesWork && !c.admit(kind, cost, int(w.Loop.Ran)) {
		return
	}

	w.Probe(probePowerLossChecked)
	var kept *simdisk.Discard
	if kind.mode.keepsLatest {
		kept = &change
	}
	copied := n.Disk.AfterPowerLoss(simdisk.CrashMode{Keep: kind.mode.keep}, kept, c.rand.Rand)
	if err := n.checkRecovery(copied.FS()); err != nil {
		w.Violate(survivesPowerLoss, "%s: after %s %s, with %s on disk: %v",
			n.ID, change.Op, change.Name, kind.mode.name, err)
	}
}

func (n *Node) hasSegmentWork() bool {
	for name, l := range n.lanes { // order: any will do
		if name.Kind != node.LaneCheckpoint && l.last > n.World.Loop.Now {
			return true
		}
	}
	return false
}

// checkRecovery starts a node on a copy of the directory, and returns the first promise that it breaks.
func (n *Node) checkRecovery(fs disk.FS) (err error) {
	w := n.World
	engine := w.NewEngine(fs)
	defer func() { err = errors.Join(err, engine.Close()) }()
	host, err := node.Open(node.Config{Core: core.Config{Self: n.ID, Timing: w.Opts.Timing, Limits: w.Opts.Limits,
		AwaitCluster: true}, FS: fs, Journal: engine, NewDisk: 1, Random: 1})
	if refused, ok := errors.AsType[*record.Refused](err); ok && refused.Removed {
		return nil // Node.removed checks that the node was right to give up its directory
	}
	if err != nil {
		return fmt.Errorf("the directory does not open: %w", err)
	}
	defer func() { err = errors.Join(err, host.Close()) }()

	promised := n.promises()
	for i := range promised.replicas {
		if view := &promised.replicas[i]; view.Kind == model.GroupPartition && !slices.Contains(w.Destroyed, view.Group) {
			if err := w.Invariants.powerLoss.checkMessages(fs, host.Loaded(), view.Group); err != nil {
				return fmt.Errorf("group %d: %w", view.Group, err)
			}
		}
	}
	if !host.Loaded().Founded() {
		return promised.checkReplicas(nil)
	}
	host.Start(isolatedEnv{n.Now()})
	return promised.checkReplicas(host.Shard())
}

// checkMessages reads a partition's segments, which must hold all committed batches that the log no longer has.
// Opening a directory does not read them.
func (c *powerLossChecks) checkMessages(fs disk.FS, loaded *core.Loaded, g model.GroupID) error {
	stored, err := loaded.Partition(g)
	if err != nil || stored == nil {
		return err
	}
	stored.Journal = nil // it can end with uncommitted batches
	next := max(stored.Segments.Start, stored.LogStart)
	damage, err := node.ScanPartition(fs, stored, func(v batch.View) error {
		// A batch of a deposed leader has a valid checksum, too.
		hashes := c.committed[batchPosition{g, v.Base()}]
		if len(hashes) > 0 && !v.IsGap() && !slices.Contains(hashes, xxhash.Sum64(v)) {
			return fmt.Errorf("the batch at offset %d is not the committed one", v.Base())
		}
		next = v.Next()
		return nil
	})
	switch {
	case err != nil:
		return err
	case len(damage) > 0:
		return damage[0]
	case next < stored.Segments.End:
		return fmt.Errorf("offsets [%d, %d) are missing", next, stored.Segments.End)
	}
	return nil
}

// checkReplicas compares the logs, terms and votes of a recovered shard, which is nil if it has no cluster.
func (p *promises) checkReplicas(recovered *core.Shard) error {
	for i := range p.replicas {
		want := &p.replicas[i]
		// A founder starts with entry 1 of term 1 before it has written anything.
		if want.Last <= 1 && want.DurableTerm <= 1 {
			continue
		}
		var r *replica.Replica
		if recovered != nil {
			r = recovered.Replica(want.Group)
		}
		if r == nil || r.Self() != want.Replica {
			if recovered != nil && catalogVersion(recovered) > p.catalogVersion {
				continue // it has applied more of the metadata log, which may remove the replica
			}
			return fmt.Errorf("group %d: replica %d is missing", want.Group, want.Replica)
		}
		got := r.View()
		forgotVote := got.DurableTerm == want.DurableTerm && want.DurableVote != 0 && got.DurableVote != want.DurableVote
		if got.DurableTerm < want.DurableTerm || forgotVote {
			return fmt.Errorf("group %d has term %d and vote %d; term %d and vote %d were durable",
				want.Group, got.DurableTerm, got.DurableVote, want.DurableTerm, want.DurableVote)
		}
		if (logEnd{got.LastTerm, got.Last}).before(logEnd{want.LastTerm, want.Last}) {
			return fmt.Errorf("group %d: its log ends at entry %d of term %d; entry %d of term %d was durable",
				want.Group, got.Last, got.LastTerm, want.Last, want.LastTerm)
		}
	}
	return nil
}

// isolatedEnv is the node.Env of a node that only starts. It drops all work and packets.
type isolatedEnv struct{ now model.Instant }

func (e isolatedEnv) Now() model.Instant                          { return e.now }
func (isolatedEnv) Run(node.Lane, node.Work)                      {}
func (isolatedEnv) RunJournal(*node.JournalWork)                  {}
func (isolatedEnv) Wake(model.Mono)                               {}
func (isolatedEnv) Send(model.NodeID, [][]byte)                   {}
func (isolatedEnv) Reply(uint64, call.ClientResult, *model.Error) {}
func (isolatedEnv) Fatal(error)                                   {}
