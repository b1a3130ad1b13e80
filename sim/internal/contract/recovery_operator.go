package contract

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

// This file is the operator of recoveryCheck, who makes mistakes before following the manual.

func (d *disaster) lostIDs() (ids []model.NodeID) {
	for _, n := range d.lost {
		if n != d.unknown {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

func (d *disaster) request(confirm bool) *call.RecoverCluster {
	return &call.RecoverCluster{Lost: d.lostIDs(), Confirm: confirm, WithoutStore: d.withoutStore}
}

// ask makes a request at a node, and repeats it as the client does.
func (d *disaster) ask(n *world.Node, q *call.RecoverCluster) (r *response) {
	d.resolves(func() string {
		r = d.await(d.send(n, q))
		if r.err != nil && (r.err.Code == model.Unavailable || r.err.Reason == model.ReasonThrottled) {
			return r.err.Error()
		}
		return ""
	})
	return r
}

func ignoreResponse(call.ClientResult, *model.Error) {}

func (d *disaster) anySurvivor() *world.Node { return random.Pick(d.rand, d.survivors...) }

// requireUnchanged fails if any node has begun a recovery.
func (d *disaster) requireUnchanged(after string) {
	for _, n := range d.Nodes {
		d.require(!n.Up || len(n.Host.Shard().Recovery().LostDisks) == 0, "%s refuses a data directory after %s",
			n.ID, after)
	}
}

// tryRefused confirms a recovery that must not start.
func (d *disaster) tryRefused(mistake string, q *call.RecoverCluster) {
	d.ask(d.anySurvivor(), q)
	d.wait(time.Second)
	d.requireUnchanged(mistake)
}

// tryWhileLostNodesRun recovers from survivors that are only cut off, and have a sign of that.
func (d *disaster) tryWhileLostNodesRun() {
	d.wait(2 * time.Second)
	if d.coin() {
		d.hasTriedEarly = true
		witness, running := d.anySurvivor(), random.Pick(d.rand, d.lost...)
		witness.Responds(running.ID, "it responds with a TLS error")
		d.tryRefused("a TLS error of a named node", d.request(true))
		witness.Responds(running.ID, "")
		return
	}
	if d.Objects.Store == nil || len(d.lost) <= len(d.survivors) {
		return
	}
	d.hasTriedEarly = true
	writes := true
	var write func()
	write = func() {
		if writes {
			d.Call(d.lost[0], "contract", &call.OpenProducerCall{Name: "writer"}, time.Second, ignoreResponse)
			d.Loop.After(time.Second, write)
		}
	}
	write()
	d.wait(3 * time.Second)
	d.tryRefused("the named nodes have written to the store", d.request(true))
	writes = false
	d.wait(2 * time.Second)
}

func (d *disaster) makeMistakes() {
	// Without the backup, a survivor can list objects that the lost nodes have deleted.
	d.Objects.Down, d.Objects.Damaged = d.withoutStore, d.withoutStore
	d.wait(5 * time.Second)
	switch d.rand.IntN(8) {
	case 0:
		q := d.request(true)
		q.Lost = append(q.Lost, d.anySurvivor().ID)
		d.tryRefused("a list with a running node", q)
	case 1:
		q := d.request(true)
		q.Lost = q.Lost[1:]
		d.tryRefused("an incomplete list", q)
	case 2:
		d.confirmGrownLoss()
	case 3:
		// As a StatefulSet does. The nodes wait to join.
		for _, n := range d.lost[:1+d.rand.IntN(len(d.lostIDs()))] {
			if d.isNeededForQuorum(n) {
				n.Wipe()
				n.Start()
			}
		}
		d.untouched = nil
		d.expectDamage()
	case 4:
		d.returnAfterPlan()
	default:
	}
	if d.withoutStore {
		q := d.request(true)
		q.WithoutStore = false
		d.tryRefused("an outage of the store", q)
	}
}

// isNeededForQuorum reports whether a lost node could not simply be rebuilt. One that is rebuilt is no longer lost, and
// the command rightly asks to take it off the list.
func (d *disaster) isNeededForQuorum(n *world.Node) bool {
	leader := d.LeaderOf(model.MetaGroup)
	if leader == nil {
		return true
	}
	isOnNode := func(r model.Replica) bool { return r.Node == n.ID }
	return slices.ContainsFunc(leader.Host.Shard().Catalog().Groups(), func(g *model.Group) bool {
		return d.LeaderOf(g.ID) == nil && slices.ContainsFunc(g.Replicas, isOnNode)
	})
}

// confirmGrownLoss loses the object store between the plan and the confirmation.
func (d *disaster) confirmGrownLoss() {
	if d.Objects.Store == nil || d.withoutStore {
		return
	}
	d.makePlan()
	d.Objects.Down = true
	d.wait(3 * time.Second)
	q := d.request(true)
	q.WithoutStore = true
	d.tryRefused("a confirmation of more than the plan", q)
	d.Objects.Down = false
	d.wait(3 * time.Second)
}

// returnAfterPlan brings the lost nodes back after a plan, and loses them again.
func (d *disaster) returnAfterPlan() {
	if d.withoutStore || d.damaged != "" {
		return
	}
	d.makePlan()
	for _, n := range d.lost {
		n.Start()
	}
	d.wait(3 * time.Second)
	d.tryRefused("the return of the lost nodes", d.request(true))
	stored := d.stored()
	for _, at := range slices.SortedFunc(maps.Keys(d.acked), comparePositions) {
		d.require(stored[at] == d.acked[at], "%v is lost, although no recovery has started", at)
	}
	d.settle()
	for _, n := range d.lost {
		n.Crash(config.KeepUnsynced)
	}
	d.untouched = nil
	d.wait(6 * time.Second)
	clear(d.reachable)
	d.noteReachableCopies(nil)
}

// makePlan follows the hint to name a node that the operator did not think of.
func (d *disaster) makePlan() {
	r := d.ask(d.anyNode(), d.request(false))
	if r.err != nil && d.unknown != nil {
		d.mentions(r.err.Message, string(d.unknown.ID))
		d.unknown = nil
		r = d.ask(d.anyNode(), d.request(false))
	}
	d.require(r.err == nil, "the plan failed: %v", r.err)
	d.plan = r.result.(*call.RecoveryStatus)
	d.NotePlan(d.plan)
	d.requireUnchanged("a plan")
}

// recoverCluster follows the manual, with interruptions.
func (d *disaster) recoverCluster() {
	d.makePlan()
	stopCrashes := d.crashAtRandomSteps()
	if d.LeaderOf(model.MetaGroup) == nil && !d.withoutStore && d.rand.IntN(3) == 0 {
		d.recoverStoppedNode()
	}
	if d.rand.IntN(3) == 0 {
		interrupt := d.Call(d.anyNode(), "contract", d.request(true), requestTimeout, ignoreResponse)
		d.wait(d.rand.Between(0, random.Pick(d.rand, 10*time.Millisecond, 300*time.Millisecond)))
		interrupt()
	}
	d.resolves(d.confirm)
	stopCrashes()
	d.Objects.Down = false
	for _, loss := range d.losses {
		d.require(!slices.Contains(d.untouched, loss.Group), "%s was recovered although it had a quorum", loss.Name)
		d.require(loss.WithoutStore == d.withoutStore || loss.Group == model.MetaGroup,
			"the report of %s has WithoutStore=%t", loss.Name, loss.WithoutStore)
	}
}

// recoverStoppedNode takes the steps of tapedeck node recover, on any survivor.
func (d *disaster) recoverStoppedNode() {
	d.awaitSurvivors()
	chosen := d.anySurvivor()
	chosen.Crash(config.KeepUnsynced)
	d.require(chosen.RequestRecovery(d.lostIDs()) == nil, "%s does not take the request", chosen.ID)
	chosen.Start()
	boots := d.boots()
	d.Run(30*time.Second, func() bool { return d.LeaderOf(model.MetaGroup) != nil })
	d.require(d.LeaderOf(model.MetaGroup) != nil || d.boots() != boots, "node recover has had no effect on %s", chosen.ID)
	if r := d.await(d.send(chosen, d.request(false))); r.err == nil {
		// The operator decides by this whether to bring a lost node back.
		plan := r.result.(*call.RecoveryStatus)
		isStarted, isSaid := len(plan.Recorded) > 0, len(plan.Refused) > 0
		d.require(isSaid == isStarted, "the plan says that %v are refused, after the losses %+v", plan.Refused, plan.Recorded)
	}
}

func (d *disaster) boots() (sum uint64) {
	for _, n := range d.survivors {
		sum += n.Boot
	}
	return sum
}

// confirm runs the command once, and returns what is left to do.
func (d *disaster) confirm() string {
	d.awaitSurvivors()
	if len(d.losses) > 0 && !slices.ContainsFunc(d.losses, func(l call.Loss) bool { return l.Pending }) {
		return ""
	}
	r := d.await(d.send(d.anyNode(), d.request(true)))
	if r.err != nil && r.err.Code == model.FailedPrecondition {
		// A survivor that has crashed may know less to be committed. The operator reads the plan again.
		if again := d.await(d.send(d.anyNode(), d.request(false))); again.err == nil {
			plan := again.result.(*call.RecoveryStatus)
			d.plan.Planned = append(d.plan.Planned, plan.Planned...)
			d.plan.Damaged = append(d.plan.Damaged, plan.Damaged...)
			d.NotePlan(plan)
		}
	}
	if r.err != nil {
		return r.err.Error()
	}
	d.losses = r.result.(*call.RecoveryStatus).Recorded
	if i := slices.IndexFunc(d.losses, func(l call.Loss) bool { return l.Pending }); i >= 0 {
		return fmt.Sprintf("the recovery of %s is pending", d.losses[i].Name)
	}
	return ""
}

// crashAtRandomSteps crashes survivors a few times, at operations that a recovery performs.
func (d *disaster) crashAtRandomSteps() (stop func()) {
	crashes, rarity := d.rand.IntN(4), random.Pick(d.rand, 5, 20, 60)
	d.Tap = func(op world.Operation) simdisk.Fate {
		isOwnCall := op.Class == world.ClassSend &&
			(op.Verb == "InspectNode" || op.Verb == "LeadRecovery" || op.Verb == "ReportSurvivors")
		isWrite := op.Class == world.ClassDisk || op.Class == world.ClassLog
		if crashes == 0 || !isOwnCall && !isWrite || d.rand.IntN(rarity) > 0 {
			return simdisk.Proceed
		}
		crashes--
		n, keep := op.Node, d.DrawUnsynced(d.rand)
		d.Loop.After(0, func() {
			n.Crash(keep)
			n.StartIn(300 * time.Millisecond)
		})
		return simdisk.Proceed
	}
	return func() {
		d.Tap = nil
		d.awaitSurvivors()
	}
}

func (d *disaster) awaitSurvivors() {
	d.wait(time.Millisecond)
	d.eventually("the survivors run", func() bool {
		return !slices.ContainsFunc(d.survivors, func(n *world.Node) bool { return !n.Up })
	})
}
