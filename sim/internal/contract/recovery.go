package contract

import (
	"cmp"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// This file has the course of recoveryCheck. The other recovery_*.go files have the state of the survivors, the
// operator, and the clients with their checks.

// disaster is a cluster that loses more nodes than it tolerates.
type disaster struct {
	*cluster
	lost, survivors []*world.Node
	unknown         *world.Node     // is lost, and no survivor knows of it; usually nil
	untouched       []model.GroupID // keep their quorum
	withoutStore    bool            // the object store is down during the recovery
	leavesTwoOfFive bool            // replicas of each partition, so that the recovery has to choose

	acked            map[call.PartitionOffset]string // payloads
	reachable        map[call.PartitionOffset]string // where an intact copy was after the disaster
	unreadable       map[call.PartitionOffset]bool   // fetches fail with DATA_LOSS
	processed        map[call.PartitionOffset]bool   // delivered to the consumer
	consumer         *member
	producer         *call.OpenProducerCallResult
	sequence         model.Sequence // the producer's next one
	unanswered       *call.Publish  // the producer repeats it
	late             lateIDs
	newTopicMessages int
	access           accessChanges

	hasTriedEarly bool   // while the lost nodes ran
	damaged       string // the payload that was destroyed on a survivor, or ""
	damageIsKnown bool   // to that node, before the plan

	plan   *call.RecoveryStatus // the last one before the recovery
	losses []call.Loss
}

const disasterPartitions = 4

// lostQuorum destroys most replicas of some groups, and recovers them while the survivors crash.
func lostQuorum(c *cluster) {
	d := &disaster{
		cluster:    c,
		acked:      map[call.PartitionOffset]string{},
		reachable:  map[call.PartitionOffset]string{},
		unreadable: map[call.PartitionOffset]bool{},
		processed:  map[call.PartitionOffset]bool{},
	}
	d.build()
	d.refused(model.FailedPrecondition, d.request(true))
	d.prepareSurvivors()
	d.strike()

	d.makeMistakes()
	d.recoverCluster()

	d.checkAccess()
	d.checkMessages()
	d.checkGaps()
	d.checkLateIDs()
	d.checkNewTopic()
	d.checkNewMessages()
	if !d.withoutStore { // its chunks can have been only in the store
		d.checkCompacted()
	}
	d.returnLostNodes()
	d.replaceLostNodes()
	d.checkMessages() // first, because it finds damage that a cache has hidden so far
	d.checkGaps()
	d.checkCompactedGaps("c")
	d.checkNewTopic()
	d.checkNewMessages()
	d.resumeCompaction()
	d.admin(&call.ClearLosses{})
	d.equal("losses after clearing", len(d.must(&call.RecoverCluster{}).(*call.RecoveryStatus).Recorded), 0)
	if len(d.unreadable) > 0 {
		d.admin(&call.DeleteTopic{Name: "t", Force: true}) // its replicas would go on trying to repair it
	}
}

func (d *disaster) build() {
	d.options.Nodes = random.Pick(d.rand, 3, 3, 3, 3, 5)
	d.leavesTwoOfFive = d.rand.IntN(3) == 0
	if d.leavesTwoOfFive {
		d.options.Nodes = 5
	}
	// A cluster without a quorum cannot finalize an upgrade.
	d.options.Operator.Upgrade.From = random.Pick(d.rand, compat.Floor, compat.Latest())
	d.options.Operator.Placement.RepairAfter = time.Hour
	d.options.Objects.Latency = random.Pick(d.rand, 0, 10*time.Millisecond)
	d.options.Limits.SegmentBytes = random.Pick[int64](d.rand, 0, 200, 200)
	d.create()
	d.startNodes()
	topic := model.TopicSettings{Replicas: random.Pick(d.rand, 3, 3, uint32(len(d.Nodes)), 1)}
	if d.leavesTwoOfFive {
		topic.Replicas = 5
	}
	if d.Objects.Store != nil && d.coin() {
		topic.LocalRetentionTime = time.Second
	}
	d.admin(&call.CreateTopic{Name: "t", Partitions: disasterPartitions, Settings: topic})
	d.subscribe("s", settings{Mode: d.anyMode(), AckDeadline: 10 * time.Second})
	d.createCompacted(topic)
	d.grantAccess()
	d.settle()
	d.consumer, d.producer = d.member(sub), d.openProducer("p")
	d.publishEverywhere()
	d.consumeAll()
	d.publishEverywhere()

	lostCount := 2
	if len(d.Nodes) == 5 && (d.leavesTwoOfFive || d.coin()) {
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

// returnLostNodes starts them together, so that they have a quorum of the old members.
func (d *disaster) returnLostNodes() {
	if len(d.losses) == 0 {
		return // nothing was declared lost
	}
	returning := slices.DeleteFunc(slices.Clone(d.lost), func(n *world.Node) bool { return n.Up })
	for _, n := range returning {
		n.Harm.Unchecked = true
		n.Start()
	}
	d.wait(3 * time.Second)
	for _, n := range returning {
		d.require(!n.Up, "%s runs on a data directory that was declared lost", n.ID)
	}
}

func (d *disaster) replaceLostNodes() {
	for _, n := range d.lost {
		if len(d.losses) > 0 && !n.Up {
			n.Wipe()
		}
		n.Harm.Unchecked, n.Harm.Retired = false, false
	}
	d.expectDamage()
	d.admin(&call.DrainNode{Node: d.survivors[0].ID, Undo: true}) // see replaceSurvivor
	d.startNodes()
	d.resolves(func() string { return cmp.Or(d.Unsettled(), d.Unbalanced()) })
}
