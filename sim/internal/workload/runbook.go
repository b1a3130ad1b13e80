package workload

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// This file holds the operator's responses to permanent faults. They use only the steps of the manual.

// freeDiskSpace follows "A disk fills up" for each node whose alert holds.
func (o *operator) freeDiskSpace(s *random.Stream) func() {
	w := o.r.World
	for _, n := range w.Nodes {
		if !n.Up || n.Harm.Capacity == 0 || !world.FiringAlerts(n)[world.DiskLow] {
			continue
		}
		if w.Opts.Operator.Retention > 0 && s.IntN(2) == 0 { // only such runs expect messages to be deleted
			o.retention(s)
			continue
		}
		w.Probe(world.ProbeDiskEnlarged)
		o.say("enlarges the disk of %s", n.ID)
		n.SetCapacity(n.Harm.Capacity + w.Opts.Harm.Capacity)
	}
	return nil
}

// enlargeDisks makes room for the rest of the run.
func (o *operator) enlargeDisks() {
	w := o.r.World
	w.Opts.Harm.Capacity = 0
	for _, n := range w.Nodes {
		if n.Harm.Capacity > 0 {
			n.SetCapacity(0)
		}
	}
}

// loseNode stops a node for good, once in a run, and then follows "A node is lost".
func (o *operator) loseNode(s *random.Stream) func() {
	w := o.r.World
	n := random.Pick(s, w.Nodes...)
	if o.replaced || o.leaving != nil || o.joined != nil || len(o.drained) > 0 || !w.MayHarm(n) {
		return nil
	}
	o.replaced, o.leaving = true, n
	w.Fault(n.ID, world.KindNotice, "lost for good")
	w.Harmed++
	w.Retire(n)
	w.Loop.After(s.About(2*time.Second), func() {
		added := w.AddNode()
		if o.stopped { // it has the first release, and the upgrade may be complete by now
			o.completeUpgrade()
		}
		o.replace(n, added)
	})
	return nil
}

// replace drains and removes a lost node, after the added one has joined.
func (o *operator) replace(lost, added *world.Node) {
	w := o.r.World
	cat, why := w.Catalog()
	listed := func(n *world.Node) bool {
		return slices.ContainsFunc(cat.Nodes(), func(m *model.Node) bool { return m.ID == n.ID })
	}
	again := func(*model.Error) { w.Loop.After(500*time.Millisecond, func() { o.replace(lost, added) }) }
	switch {
	case why != "" || !listed(added):
		again(nil)
	case listed(lost):
		o.try(&call.Admin{Request: &call.DrainNode{Node: lost.ID}}, func(err *model.Error) {
			if err != nil && err.Code == model.FailedPrecondition {
				o.lowerReplication(cat)
			}
			o.try(&call.Admin{Request: &call.RemoveNode{Node: lost.ID}}, again)
		})
	default:
		w.Probe(world.ProbeNodeReplaced)
		o.leaving = nil
		o.keepOut(lost)
	}
}

// lowerReplication follows the advice of a refused drain. A topic may have grown while the lost node still counted.
func (o *operator) lowerReplication(cat call.Catalog) {
	for _, t := range cat.Topics() {
		needsEveryNode := int(t.Settings.Replicas) >= len(cat.Nodes())
		if needsEveryNode && t.Settings.Replicas > 1 && !t.IsHidden() {
			update := call.UpdateTopic{Name: t.Name}
			update.Settings.Replicas = t.Settings.Replicas - 2
			o.ask(&call.Admin{Request: &call.ResizeTopic{UpdateTopic: update}})
		}
	}
}
