package world

import (
	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/disk/record"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

var diskKeeps = map[config.Unsynced]simdisk.Keep{
	config.KeepUnsynced: simdisk.KeepAll, config.LoseUnsynced: simdisk.KeepNone, config.TearUnsynced: simdisk.KeepSome,
}

// dying carries out part of the disk work that was waiting, none of its syncs,
// and then lets the disk lose what it may.
func (n *Node) dying(keep config.Unsynced) {
	n.crashing = true
	defer func() { n.crashing = false }()
	s := n.World.Crashes
	how, upTo := s.Uint64(), s.Uint64()
	works := append(n.journal.doing[:len(n.journal.doing):len(n.journal.doing)], n.journal.queue...)
	if keep != config.LoseUnsynced && len(works) > 0 && how%4 > 0 {
		n.Disk.FailSync("", 1<<30)
		n.Host.DoJournal(works[:1+upTo%uint64(len(works))])
	}
	n.Disk.Crash(simdisk.CrashMode{Keep: diskKeeps[keep]}, s.Rand)
	n.closeEngine()
}

// NewEngine is a journal engine over a node's disk.
func (w *World) NewEngine(fsys disk.FS) record.Engine {
	if w.Opts.Journal.New == nil {
		return simdisk.NewEngine(fsys, "journal")
	}
	return w.Opts.Journal.New(fsys, "journal")
}

// closeEngine frees what the engine of a boot that is over holds outside of the
// simulation; nothing reaches the disk by it.
func (n *Node) closeEngine() {
	if n.Engine == nil {
		return
	}
	if err := n.Engine.Close(); err != nil {
		n.World.Violate("journal engine", "%s: closing the journal engine failed: %v", n.ID, err)
	}
}

// CloseEngines is the end of a run.
func (w *World) CloseEngines() {
	for _, n := range w.Nodes {
		n.closeEngine()
	}
}

// DrawUnsynced draws what a crash does to unsynced data.
func (w *World) DrawUnsynced(s *random.Stream) config.Unsynced {
	torn, keep := s.Hit(w.Opts.Disk.TornTail), s.Hit(2500)
	switch {
	case torn:
		return config.TearUnsynced
	case keep:
		return config.KeepUnsynced
	}
	return config.LoseUnsynced
}
