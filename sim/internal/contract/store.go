package contract

import (
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

func (c *cluster) startTiered() {
	c.options.Objects.Latency = 10 * time.Millisecond
	c.start(1)
	c.admin(&call.UpdateTopic{Name: "t", Settings: model.TopicSettings{LocalRetentionTime: time.Second}})
}

func (c *cluster) publishAndEvict() []batch.Message {
	messages := c.publish(2)
	c.eventually("the messages are evicted", func() bool { return c.Objects.Unfinished() == "" })
	return messages
}

func storeProblems(c *cluster) {
	c.lostObject()
	c.checkIdle()
	c.storeOutage()
	c.checkIdle()
	c.restoreGroupOffset()
}

// storeOutage checks that only reads of evicted messages fail while the store is down.
func (c *cluster) storeOutage() {
	c.startTiered()
	c.subscribe("s", settings{Mode: c.anyMode()})
	// Only the object has the append time of a batch in its middle, which a lag query looks for.
	c.publish(1)
	c.equal("deliveries", c.member(sub).drain(), span(0, 1))
	c.publish(1)
	c.publishAndEvict()
	c.restart(c.Nodes...) // empties the caches
	c.Objects.Down = true
	c.publish(1)
	c.equal("lag during the outage", c.subscription().Partitions[0].Lag, 4)
	c.eventually("a fetch reports the outage", func() bool {
		err := c.await(c.send(c.anyNode(), &call.Fetch{Topic: "t"})).err
		c.require(err != nil, "a fetch of evicted messages succeeded without the store")
		return err.Reason == model.ReasonObjectStore
	})
	c.Objects.Heal()
	c.equal("deliveries after the outage", c.member(sub).drain(), span(1, 5))
}

// lostObject loses an evicted message's object, and then restores from a damaged backup.
func (c *cluster) lostObject() {
	c.startTiered()
	c.subscribe("s", settings{Mode: c.anyMode()})
	c.publishAndEvict()
	c.publishAndEvict()
	c.failed("restore without a backup", c.restore(0), model.NotFound)
	store, source, group := c.Objects.Store, c.Objects.ClusterID, c.topic("t").Topic.Partitions[0]
	backup := store.Clone()
	key := c.awaitLeader(group).Host.Shard().Replica(group).Machine().(*partition.Machine).ObjectKeys()[0]
	c.Objects.Damaged = true
	store.Lose(key)
	c.restart(c.Nodes...) // empties the caches
	c.mentions(c.refused(model.ReasonObjectLost, &call.Fetch{Topic: "t"}).Message, key)
	c.eventually("a pull reports the lost object", func() bool {
		r := c.try(&call.Pull{Subscription: sub, Member: "m", Wait: time.Second})
		c.require(r.err != nil || len(r.result.(*call.PullResult).Ranges) == 0, "a pull skipped the lost object")
		return r.err != nil && r.err.Reason == model.ReasonObjectLost
	})
	c.equal("cursor", c.subscription().Partitions[0].Cursor, 0)
	c.publish(1)

	c.create()
	c.Objects.Attach(backup)
	c.Objects.Restored = true
	c.startNodes()
	c.failed("restore of an unknown cluster", c.restore(source+1), model.NotFound)
	switch c.rand.IntN(3) {
	case 0:
		c.admin(&call.CreateTopic{Name: "used"})
		c.failed("restore into a cluster with topics", c.restore(source), model.FailedPrecondition)
	case 1:
		for _, o := range backup.Objects(model.FormatClusterID(source)) {
			backup.Corrupt(o.Key)
		}
		c.failed("restore of a corrupt catalog", c.restore(source), model.DataLoss)
	default:
		err := c.restore(0)
		c.require(err == nil, "restore: %v", err)
		c.equal("restored messages", c.member(sub).drain(), span(0, 4))
		c.failed("second restore", c.restore(source+1), model.FailedPrecondition)
	}
}

func (c *cluster) restore(source uint64) (err *model.Error) {
	c.eventually("the restore ends", func() bool {
		r := c.try(&call.Restore{Source: source})
		err = r.err
		return err != nil || r.result.(*call.RestoreStatus).Done
	})
	return err
}

// restoreGroupOffset restores a consumer group's offset. One beyond the end of the log must be lowered, or the
// group would skip new messages.
func (c *cluster) restoreGroupOffset() {
	c.startTiered()
	end := int64(len(c.publishAndEvict()))
	group, committed := call.GroupRef{Group: "g"}, random.Pick(c.rand, end-1, end+1, end+100)
	c.must(&call.CommitOffsets{GroupMemberRef: call.GroupMemberRef{GroupRef: group, Generation: -1},
		Offsets: []call.GroupOffset{{Topic: "t", Offset: committed}}})
	c.restoreLatest()
	found := c.must(&call.GetGroup{GroupRef: group, Offsets: true}).(*call.GroupDescription).Offsets
	c.equal("restored offsets", len(found), 1)
	c.equal("restored offset", found[0].Offset, min(committed, end))
}

// restoreLatest waits for the backup, and restores it into a new cluster.
func (c *cluster) restoreLatest() {
	c.wait(3 * c.options.Timing.BackupEvery)
	backup := c.Objects.Store.Clone()
	c.create()
	c.Objects.Attach(backup)
	c.Objects.Restored = true
	c.startNodes()
	err := c.restore(0)
	c.require(err == nil, "restore: %v", err)
}
