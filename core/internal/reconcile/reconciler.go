package reconcile

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	// MaxIncoming is how many replicas the reconciler copies to one node at a time.
	MaxIncoming = 4
	maxOutgoing = 8    // copies from one leader at a time
	maxMoves    = 1000 // in one command, one balancing pass or one status response

	// ReportInterval is the time between two reports of a node.
	ReportInterval = time.Second
	reportLifetime = 3 * ReportInterval
)

// SettingsOf returns the settings of a catalog, which may be nil.
func SettingsOf(c call.Catalog) model.Reconciler {
	if c == nil {
		return model.Reconciler{}
	}
	return c.Reconciler()
}

// Reconciler holds one node's unreplicated observations.
type Reconciler struct {
	// Unfit, if set, reports whether a node is closed to replicas for lack of the object store.
	Unfit func(model.NodeID) bool

	repairAfter time.Duration
	info, warn  func(format string, args ...any)

	cat       call.Catalog
	now       model.Mono
	nodes     map[model.NodeID]*observation
	suspended string
	sizes     map[model.GroupID]uint64 // the last reported bytes of the groups that have any

	finished map[model.GroupID]uint64 // completed changes for the next command
	status   call.RebalanceStatus     // of the last plan
	crowded  map[model.NodeID]bool    // likewise
	planAt   model.Mono               // when to plan although the catalog is unchanged
	version  uint64                   // of the catalog at the last plan
	warnAt   model.Mono               // the earliest next warning about blocked moves
	moving   bool                     // moves were started since the plan was last empty
}

// New returns a reconciler that replaces nodes after they have been down for repairAfter.
func New(repairAfter time.Duration, info, warn func(format string, args ...any)) *Reconciler {
	return &Reconciler{repairAfter: repairAfter, info: info, warn: warn,
		nodes: map[model.NodeID]*observation{}, finished: map[model.GroupID]uint64{}, sizes: map[model.GroupID]uint64{}}
}

// Report records a node's report.
func (r *Reconciler) Report(now model.Mono, report *call.NodeReport) {
	if o := r.nodes[report.Node]; o != nil {
		o.report, o.reportedAt = report, now
	}
	for _, l := range report.Leads {
		if l.Bytes > 0 {
			r.sizes[l.Group] = l.Bytes
		} else {
			delete(r.sizes, l.Group)
		}
	}
}

// forgetDeletedGroups visits the sizes only when at least half of them are obsolete.
func (r *Reconciler) forgetDeletedGroups() {
	if len(r.sizes) < 2*r.cat.GroupCount() {
		return
	}
	maps.DeleteFunc(r.sizes, func(id model.GroupID, _ uint64) bool {
		_, exists := r.cat.Group(id)
		return !exists
	})
}

// Finish queues a completed change for the next command. Every node processes every metadata
// entry, so an entry per move would cost nodes × moves. A group's leader repeats a lost report.
func (r *Reconciler) Finish(g model.GroupID, change uint64) {
	r.finished[g] = max(r.finished[g], change)
}

// Next returns the command to propose, or nil.
func (r *Reconciler) Next(probe Probe) *call.Reconcile {
	if cmd := r.UpdateNodes(probe); cmd != nil {
		return cmd // the next call plans with the new states
	}
	cmd := &call.Reconcile{Round: SettingsOf(r.cat).Round}
	for _, g := range slices.Sorted(maps.Keys(r.finished)) {
		cmd.Finished = append(cmd.Finished, call.ReportChange{Group: g, Change: r.finished[g]})
	}
	clear(r.finished)
	if version := r.cat.DefinitionsVersion(); version != r.version || r.now >= r.planAt {
		p := r.plan()
		r.version, r.planAt = version, r.now.Add(ReportInterval*time.Duration(1+len(p.groups)/1000))
		cmd.Moves, cmd.Cancels = p.starts, p.cancels
		r.status = p.status()
		r.crowded = p.crowdedNodes()
		r.forgetDeletedGroups()
		r.logProgress(len(p.starts) > 0)
	}
	if len(cmd.Finished)+len(cmd.Moves)+len(cmd.Cancels) == 0 {
		return nil
	}
	return cmd
}

// DiscardPlan forgets the last plan, which would be outdated when this node leads again.
func (r *Reconciler) DiscardPlan() {
	r.status = call.RebalanceStatus{}
	r.crowded = nil
	r.planAt = 0
	clear(r.sizes)
}

func (r *Reconciler) logProgress(starting bool) {
	s := &r.status
	switch pending := s.Running + s.Queued; {
	case starting && !r.moving:
		r.moving = true
		r.info("rebalancing started: %d moves planned", pending)
	case r.moving && pending+s.Blocked == 0:
		r.moving = false
		r.info("rebalancing finished")
	}
	i := slices.IndexFunc(s.Moves, r.needsWarning)
	if i < 0 || s.Paused {
		r.warnAt = r.now.Add(r.settleTime())
	} else if m := s.Moves[i]; r.now >= r.warnAt {
		r.warnAt = r.now.Add(5 * time.Minute)
		r.warn("%d moves are blocked, such as %s (%s): %s; list them with: "+
			"tapedeck cluster rebalance --dry-run", s.Blocked, m.Name, m.Reason, m.Blocker)
	}
}

// needsWarning reports whether a move is blocked in a way that the operator should act on. The plan says early that an
// unreachable node could not be replaced, but that node may be back before it counts as failed.
func (r *Reconciler) needsWarning(m call.MoveStatus) bool {
	mayReturn := func(n *model.Node) bool { return n.ID == m.From && !evacuating(n) }
	isForecast := m.Reason == "repair" && slices.ContainsFunc(r.cat.Nodes(), mayReturn)
	// While repair is suspended, no node comes to count as failed.
	return m.State == call.MoveBlocked && (!isForecast || r.suspended != "")
}

// Status computes the current plan and starts nothing.
func (r *Reconciler) Status() call.RebalanceStatus { return r.plan().status() }

// LastStatus returns the plan that Next last computed.
func (r *Reconciler) LastStatus() call.RebalanceStatus { return r.status }

func (p *plan) status() call.RebalanceStatus {
	s := call.RebalanceStatus{Paused: p.paused, Suspended: p.suspended, Disks: p.diskStatus()}
	for _, m := range p.moves {
		switch m.State {
		case call.MoveRunning:
			s.Running++
		case call.MoveBlocked:
			s.Blocked++
		case call.MoveQueued:
			s.Queued++
		}
	}
	for _, g := range p.groups {
		if g.Pinned {
			s.Pinned++
		}
	}
	slices.SortStableFunc(p.moves, func(a, b call.MoveStatus) int { return cmp.Compare(a.State, b.State) })
	s.Moves = p.moves[:min(len(p.moves), maxMoves)]
	for i := range s.Moves {
		s.Moves[i].Name = groupName(p.cat, s.Moves[i].Group)
	}
	return s
}

func groupName(cat call.Catalog, id model.GroupID) string {
	if id == model.MetaGroup {
		return "metadata"
	}
	g, _ := cat.Group(id)
	if t, ok := cat.TopicByID(g.Topic); ok {
		return fmt.Sprintf("%s/%d", t.Name, g.Partition)
	}
	return fmt.Sprintf("coordinator %d", id)
}
