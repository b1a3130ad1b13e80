package upgrade

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

// A cluster below compat.Floor reaches it in four steps. Each follows from durable state, so a crash repeats it.
//
//	wait    a node whose directory is below the floor writes nothing, and only exchanges hellos (FloorWait)
//	mark    it prepares its directory for the floor, which releases below the floor then refuse
//	raise   the metadata leader proposes SetClusterVersion before any other command (core/meta)
//	serve   a node takes requests once its catalog records the floor (core/gateway)
//
// Safety does not depend on the wait. It keeps a node that was upgraded by mistake able to roll back.

// FloorWait decides when a node may mark its directory.
type FloorWait struct {
	Self   model.NodeID
	Voters []model.Replica // of the metadata, as far as the node's log knows
	Nodes  []model.NodeID  // all members
	// Silence is how long a hello counts. Until AnswersDue, a member without one may still turn out to run.
	Silence    time.Duration
	AnswersDue model.Mono

	hellos map[model.NodeID]hello
}

type hello struct {
	Advertisement
	from model.Incarnation
	at   model.Mono
}

// Heard records a hello of a node that is in no other cluster.
func (w *FloorWait) Heard(now model.Mono, n model.NodeID, from model.Incarnation, a Advertisement) {
	if last := w.hellos[n].from; last.Disk == from.Disk && last.Boot > from.Boot {
		return // a delayed packet of the process that the operator has replaced
	}
	if w.hellos == nil {
		w.hellos = map[model.NodeID]hello{}
	}
	w.hellos[n] = hello{a, from, now}
}

// Obstacle says why the node must go on waiting and what the operator can do, or returns "".
func (w *FloorWait) Obstacle(now model.Mono) string {
	maps.DeleteFunc(w.hellos, func(_ model.NodeID, h hello) bool { return now.Sub(h.at) >= w.Silence })
	var outdated []string
	for _, n := range slices.Sorted(maps.Keys(w.hellos)) {
		h := w.hellos[n]
		if h.Prepared >= compat.Floor {
			return ""
		}
		// A release runs its own cluster version and its predecessor's, so a higher one has at least this floor.
		if h.Supported <= compat.Floor && slices.Contains(w.Nodes, n) {
			outdated = append(outdated, string(n))
		}
	}
	if len(outdated) > 0 {
		return fmt.Sprintf("an earlier release still runs on %s, and a cluster below version %d cannot upgrade one node "+
			"at a time; stop all nodes and start them on this release, or return this node to its previous release, "+
			"which can still open its data", strings.Join(outdated, ", "), compat.Floor)
	}
	var missing []string
	for _, v := range w.Voters {
		if v.Node != w.Self && w.hellos[v.Node].from.Disk != v.Disk {
			missing = append(missing, string(v.Node))
		}
	}
	if 2*len(missing) >= len(w.Voters) {
		return fmt.Sprintf("the upgrade to cluster version %d needs a majority of the metadata's voters, and is waiting "+
			"for %s; start them on this release, or run tapedeck node recover if their data is lost",
			compat.Floor, strings.Join(missing, ", "))
	}
	isSilent := func(n model.NodeID) bool { return n != w.Self && w.hellos[n].from.Boot == 0 }
	if now < w.AnswersDue && slices.ContainsFunc(w.Nodes, isSilent) {
		return "it is asking the other nodes for their release"
	}
	return ""
}
