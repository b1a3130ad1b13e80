package contract

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/node"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/faults"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// This file is the part of recoveryCheck that draws the state in which the disaster finds the survivors.

func (d *disaster) prepareSurvivors() {
	d.noteQuorums()
	state := d.rand.IntN(7)
	if d.leavesTwoOfFive && d.coin() {
		state = 3
	}
	switch state {
	case 0: // they are current
	case 1:
		d.startChanges()
	case 2:
		d.cutOffSurvivors()
		d.useLostNodes()
		d.tryWhileLostNodesRun()
	case 3:
		d.deposeSurvivor()
		d.useLostNodes()
		d.tryWhileLostNodesRun()
	case 4:
		d.cutOneLink()
	default:
		d.replaceSurvivor()
	}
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

// startChanges lets the disaster interrupt changes of members. A survivor may then be a learner without data.
func (d *disaster) startChanges() {
	d.untouched = nil
	d.send(d.anyNode(), admin(&call.RebuildNode{Node: random.Pick(d.rand, d.lost...).ID}))
	d.wait(d.rand.Between(0, 300*time.Millisecond))
}

func (d *disaster) cutOffSurvivors() {
	for _, survivor := range d.survivors {
		for _, n := range d.lost {
			d.Net.CutBoth(survivor.ID, n.ID)
		}
	}
}

// cutOneLink leaves the survivors current in some groups and behind in others, while a topic is compacted.
func (d *disaster) cutOneLink() {
	d.awaitCompaction()
	d.try(&call.TransferPartition{Topic: "c", To: d.lost[0].ID})
	d.try(&call.TransferPartition{Topic: model.ChunkTopicName("c"), To: d.lost[1].ID})
	d.wait(time.Second)
	unreachable := random.Pick(d.rand, d.lost[:2]...)
	for _, survivor := range d.survivors {
		d.Net.CutBoth(survivor.ID, unreachable.ID)
	}
	d.await(d.send(d.lost[0], d.keyed("a", "a")))
	d.wait(10 * time.Second)
}

// deposeSurvivor leaves a leader with entries that are never committed. They can outnumber those of its successors.
func (d *disaster) deposeSurvivor() {
	survivor := d.survivors[0]
	for p := range model.Partition(disasterPartitions) {
		d.try(&call.TransferPartition{Topic: "t", Partition: p, To: survivor.ID})
	}
	d.wait(time.Second)
	if leader := d.LeaderOf(model.MetaGroup); d.coin() && slices.Contains(d.lost, leader) {
		d.lost[slices.Index(d.lost, leader)] = survivor
		d.survivors[0] = leader
		d.untouched = nil
		d.noteQuorums()
		survivor = leader
	}
	if d.leavesTwoOfFive {
		d.eachLink(survivor, d.Net.CutBoth) // the other survivor then follows a later term
	} else {
		d.cutOffSurvivors()
	}
	for range random.Pick(d.rand, 1, 20, 20) {
		for p := range model.Partition(disasterPartitions) {
			q := publishTo(p, d.messages(1+d.rand.IntN(2))...)
			d.Call(survivor, "contract", q, time.Second, func(r call.ClientResult, err *model.Error) {
				if err == nil {
					d.noteAcked(q, r) // its partition has kept its quorum
				}
			})
		}
		d.Call(survivor, "contract", &call.OpenProducerCall{Name: "deposed"}, time.Second, ignoreResponse)
		d.wait(time.Millisecond)
	}
}

// replaceSurvivor moves a survivor's replicas to a new node while it is down. It returns with a catalog that does not
// know the new node, which survives or not.
func (d *disaster) replaceSurvivor() {
	d.untouched = nil
	old := d.survivors[0]
	disk := old.Host.Disk()
	old.Crash(config.KeepUnsynced)
	added := d.AddNode()
	d.eventually("the new node joins", func() bool {
		r := d.try(admin(&call.DrainNode{Node: old.ID}))
		return r.err == nil
	})
	d.eventually("the replicas move", func() bool {
		catalog, _ := d.Catalog()
		return catalog != nil && !slices.ContainsFunc(catalog.Groups(), func(g *model.Group) bool {
			_, isOnOld := g.On(old.ID, disk)
			holdsTopic := g.Kind == model.GroupPartition && len(g.Replicas) > 1
			return holdsTopic && (isOnOld || g.Change.ID != 0)
		})
	})
	d.useLostNodes()
	if d.coin() {
		d.survivors = append(d.survivors, added)
		return
	}
	d.lost = append(d.lost, added)
	d.unknown = added
}

// strike ends the lost nodes. Their directories are kept for their return.
func (d *disaster) strike() {
	for _, n := range d.lost {
		n.Crash(config.KeepUnsynced)
	}
	d.Net.HealAll(d.IDs)
	for _, n := range d.survivors {
		if !n.Up {
			n.Start()
		}
	}
	d.wait(time.Second)
	d.withoutStore = d.Objects.Store != nil && d.rand.IntN(6) == 0
	var damagedNode *world.Node
	if d.rand.IntN(4) == 0 || d.leavesTwoOfFive {
		damagedNode = d.damageSurvivor()
	}
	d.noteReachableCopies(damagedNode)
}

// damageSurvivor destroys an acknowledged message in a segment file. It returns the node, or nil if it has none.
func (d *disaster) damageSurvivor() *world.Node {
	n := random.Pick(d.rand, d.survivors...)
	at := random.Pick(d.rand, slices.SortedFunc(maps.Keys(d.acked), comparePositions)...)
	if d.leavesTwoOfFive {
		n = d.mostCurrentSurvivor(at.Partition) // a recovery keeps its copy
	}
	if !faults.HasMessage(n, []byte(d.acked[at])) {
		return nil
	}
	// The node may have just caught up. Until its next sync mark, damage to that write counts as a torn write.
	d.wait(2 * config.MaxMarkAfter)
	if !faults.DamageMessage(n, []byte(d.acked[at]), false) {
		return nil
	}
	d.damaged = d.acked[at]
	d.expectDamage()
	// A node reads its files once for all the attempts of a day, unless it restarts.
	if d.hasTriedEarly {
		n.Crash(config.KeepUnsynced)
		n.Start()
	}
	if !d.leavesTwoOfFive && d.coin() {
		d.damageIsKnown = true
		d.Configure = append(d.Configure, func(c *node.Config) { c.Core.Timing.ScrubEvery = time.Second })
		n.Crash(config.KeepUnsynced)
		n.Start()
		d.wait(5 * time.Second)
	}
	return n
}

func (d *disaster) mostCurrentSurvivor(p model.Partition) *world.Node {
	topic, _ := d.survivors[0].Host.Shard().Catalog().Topic("t")
	progress := func(n *world.Node) []uint64 {
		r := n.Host.Shard().Replica(topic.Partitions[p])
		if r == nil {
			return nil
		}
		v := r.View()
		return []uint64{v.LastTerm, v.Last, v.Applied}
	}
	return slices.MaxFunc(d.survivors, func(a, b *world.Node) int {
		return cmp.Or(slices.Compare(progress(a), progress(b)), cmp.Compare(b.ID, a.ID))
	})
}

// expectDamage lets every node lack the damaged message, because new replicas are copied from the damaged one.
func (d *disaster) expectDamage() {
	for _, n := range d.Nodes {
		n.Harm.Damaged = d.damaged != ""
	}
}

// noteReachableCopies records the messages that the survivors and the backup have.
func (d *disaster) noteReachableCopies(damagedNode *world.Node) {
	topic, _ := d.survivors[0].Host.Shard().Catalog().Topic("t")
	var backupEnds map[model.GroupID]model.Offset
	if d.Objects.Store != nil && !d.withoutStore {
		backupEnds = d.Objects.Snapshot().Promised
	}
	for _, at := range slices.SortedFunc(maps.Keys(d.acked), comparePositions) {
		group := topic.Partitions[at.Partition]
		if at.Offset < backupEnds[group] {
			d.reachable[at] = "the backup"
		}
		for _, n := range d.survivors {
			// The damage affects the message's whole batch.
			isNearDamage := n == damagedNode && d.isNearDamage(at)
			if !isNearDamage && d.hasOnDisk(n, group, at) {
				d.reachable[at] = string(n.ID)
			}
		}
	}
}

func (d *disaster) isNearDamage(at call.PartitionOffset) bool {
	const batchMessages = 3
	for offset := at.Offset - min(at.Offset, batchMessages-1); offset < at.Offset+batchMessages; offset++ {
		if d.acked[call.PartitionOffset{Partition: at.Partition, Offset: offset}] == d.damaged && d.damaged != "" {
			return true
		}
	}
	return false
}

// hasOnDisk reports whether a node's replica has an acknowledged message, committed or not.
func (d *disaster) hasOnDisk(n *world.Node, group model.GroupID, at call.PartitionOffset) bool {
	r := n.Host.Shard().Replica(group)
	if r == nil {
		return false
	}
	m := r.Machine().(*partition.Machine)
	if at.Offset < m.Next() {
		return at.Offset >= m.LocalStart()
	}
	for _, e := range r.Unapplied() {
		v, err := batch.Parse(e.Data)
		if err != nil || at.Offset < v.Base() || at.Offset >= v.Next() {
			continue
		}
		messages, _ := v.Messages(world.Decompress)
		return string(messages[at.Offset-v.Base()].Payload) == d.acked[at]
	}
	return false
}
