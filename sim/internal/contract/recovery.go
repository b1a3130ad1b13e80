package contract

import (
	"cmp"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

// This file has the disaster and the operator of recoveryCheck; recovery_checks.go has its clients.

// disaster is a cluster that loses more nodes than it tolerates.
type disaster struct {
	*cluster
	lost, survivors []*world.Node
	lagging         bool // the lost nodes went on for a while without the survivors

	acked      map[call.PartitionOffset]string // payloads
	processed  map[call.PartitionOffset]bool   // delivered to the consumer
	consumer   *member
	producer   *call.OpenProducerCallResult
	sequence   model.Sequence // the producer's next one
	unanswered *call.Publish  // the producer repeats it
	late       lateIDs
	untouched  []model.GroupID // keep their quorum
	losses     []call.Loss
}

const disasterPartitions = 4

// lostQuorum destroys most replicas of some groups, and recovers them while the survivors crash.
func lostQuorum(c *cluster) {
	d := &disaster{cluster: c, acked: map[call.PartitionOffset]string{}, processed: map[call.PartitionOffset]bool{}}
	d.build()
	d.refused(model.FailedPrecondition, &call.RecoverCluster{Lost: d.lostIDs(), Confirm: true})
	if d.lagging = c.coin(); d.lagging {
		d.leaveSurvivorsBehind()
	}
	d.noteQuorums()
	if !d.lagging && d.rand.IntN(3) == 0 {
		d.startChanges()
	}
	d.strike()

	stopCrashes := d.crashAtRandomSteps()
	d.recoverMetadata()
	d.recoverGroups()
	stopCrashes()

	d.checkMessages()
	d.checkLateIDs()
	d.checkNewMessages()
	d.checkCompacted()
	d.returnLostNodes()
	d.replaceLostNodes()
	d.checkMessages()
	d.checkNewMessages()
	d.admin(&call.ClearLosses{})
	d.equal("losses after clearing", len(d.must(&call.RecoverCluster{}).(*call.RecoveryStatus).Recorded), 0)
}

func (d *disaster) build() {
	d.options.Nodes = random.Pick(d.rand, 3, 3, 5)
	d.options.Operator.Placement.RepairAfter = time.Hour
	d.options.Objects.Latency = random.Pick(d.rand, 0, 10*time.Millisecond)
	d.options.Limits.SegmentBytes = random.Pick[int64](d.rand, 0, 200)
	d.create()
	d.startNodes()
	topic := model.TopicSettings{Replicas: random.Pick[uint32](d.rand, 3, 3, 3, 1)}
	if d.Objects.Store != nil && d.coin() {
		topic.LocalRetentionTime = time.Second
	}
	d.admin(&call.CreateTopic{Name: "t", Partitions: disasterPartitions, Settings: topic})
	d.subscribe("s", settings{Mode: d.anyMode(), AckDeadline: 10 * time.Second})
	d.createCompacted(topic)
	d.settle()
	d.consumer, d.producer = d.member(sub), d.openProducer("p")
	d.publishEverywhere()
	d.consumeAll()
	d.publishEverywhere()

	lostCount := 2
	if len(d.Nodes) == 5 && d.coin() {
		lostCount = 3
	}
	for place, i := range d.rand.Perm(len(d.Nodes)) {
		if place < lostCount {
			d.lost = append(d.lost, d.Nodes[i])
		} else {
			d.survivors = append(d.survivors, d.Nodes[i])
		}
	}
}

func (d *disaster) lostIDs() (ids []model.NodeID) {
	for _, n := range d.lost {
		ids = append(ids, n.ID)
	}
	return ids
}

// leaveSurvivorsBehind goes on with whatever has a quorum on the nodes that will be lost.
func (d *disaster) leaveSurvivorsBehind() {
	for _, survivor := range d.survivors {
		for _, n := range d.lost {
			d.Net.CutBoth(survivor.ID, n.ID)
		}
	}
	d.useLostNodes()
}

// startChanges lets the disaster interrupt changes of members. A survivor may then be a learner without data.
func (d *disaster) startChanges() {
	d.lagging, d.untouched = true, nil
	d.send(d.anyNode(), admin(&call.RebuildNode{Node: random.Pick(d.rand, d.lost...).ID}))
	d.wait(d.rand.Between(0, 300*time.Millisecond))
}

func (d *disaster) noteQuorums() {
	catalog := d.survivors[0].Host.Shard().Catalog()
	for _, g := range catalog.Groups() {
		surviving := 0
		for _, r := range g.Replicas {
			if !r.Learner && !slices.Contains(d.lostIDs(), r.Node) {
				surviving++
			}
		}
		if surviving > world.Voters(g)/2 {
			d.untouched = append(d.untouched, g.ID)
		}
	}
}

// strike ends the lost nodes. Their directories are kept for their return.
func (d *disaster) strike() {
	for _, n := range d.lost {
		n.Crash(config.KeepUnsynced)
	}
	d.Net.HealAll(d.IDs)
}

// crashAtRandomSteps crashes survivors a few times, at operations that a recovery performs.
func (d *disaster) crashAtRandomSteps() (stop func()) {
	crashes, rarity := d.rand.IntN(4), random.Pick(d.rand, 5, 20, 60)
	d.Tap = func(op world.Operation) simdisk.Fate {
		isOwnCall := op.Class == world.ClassSend && (op.Verb == "InspectReplicas" || op.Verb == "ReportSurvivors")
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

// recoverMetadata follows the manual until the metadata has a leader. Sometimes the operator chooses the wrong node.
func (d *disaster) recoverMetadata() {
	hasLeader := func() bool { return d.LeaderOf(model.MetaGroup) != nil }
	d.wait(5 * time.Second)
	for attempt := 0; !hasLeader(); attempt++ {
		d.require(attempt < 8, "the metadata has no leader after %d attempts", attempt)
		d.awaitSurvivors()
		chosen := slices.MaxFunc(d.survivors, compareMetadata)
		if attempt == 0 && d.coin() {
			chosen = d.survivors[0]
		}
		chosen.Crash(config.KeepUnsynced)
		d.require(chosen.RequestRecovery(d.lostIDs()) == nil, "%s does not take the request", chosen.ID)
		chosen.Start()
		d.Run(20*time.Second, hasLeader)
	}
}

func compareMetadata(a, b *world.Node) int {
	x, y := a.Host.Shard().Replica(model.MetaGroup).View(), b.Host.Shard().Replica(model.MetaGroup).View()
	return cmp.Or(cmp.Compare(x.LastTerm, y.LastTerm), cmp.Compare(x.Last, y.Last))
}

// recoverGroups repeats the command until it has nothing left to do.
func (d *disaster) recoverGroups() {
	d.resolves(func() string {
		d.awaitSurvivors()
		r := d.await(d.send(d.anyNode(), &call.RecoverCluster{Lost: d.lostIDs(), Confirm: true}))
		if r.err != nil {
			return r.err.Error()
		}
		d.losses = r.result.(*call.RecoveryStatus).Recorded
		if slices.ContainsFunc(d.losses, func(l call.Loss) bool { return l.Pending }) {
			return "a recovery is pending"
		}
		return ""
	})
	for _, loss := range d.losses {
		d.require(!slices.Contains(d.untouched, loss.Group), "%s was recovered although it had a quorum", loss.Name)
	}
}

// returnLostNodes starts them together, so that they have a quorum of the old members.
func (d *disaster) returnLostNodes() {
	if len(d.losses) == 0 {
		return // nothing was declared lost
	}
	for _, n := range d.lost {
		n.Harm.Unchecked = true
		n.Start()
	}
	d.wait(3 * time.Second)
	for _, n := range d.lost {
		d.require(!n.Up, "%s runs on a data directory that was declared lost", n.ID)
	}
}

func (d *disaster) replaceLostNodes() {
	for _, n := range d.lost {
		if len(d.losses) > 0 {
			n.Wipe()
		}
		n.Harm.Unchecked, n.Harm.Retired = false, false
	}
	d.startNodes()
	d.resolves(func() string { return cmp.Or(d.Unsettled(), d.Unbalanced()) })
}
