package contract

import (
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/simstore"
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
	c.restoreFrom(c.Objects.Store.Clone())
}

// restoreFrom restores a backup in a new cluster.
func (c *cluster) restoreFrom(backup *simstore.Store) {
	c.create()
	c.Objects.Attach(backup)
	c.Objects.Restored = true
	c.startNodes()
	c.eventually("the restore ends", func() bool { return c.must(&call.Restore{}).(*call.RestoreStatus).Done })
	c.settle()
}

// failUploads fails the uploads of all objects whose keys contain a text.
func (c *cluster) failUploads(text string) (heal func()) {
	store, key := c.Objects.Store, ""
	request, inject := store.Request, store.Inject
	store.Request = func(op, k string) {
		key = ""
		if op == "put" {
			key = k
		}
		request(op, k)
	}
	store.Inject = func(f simstore.Fault) bool {
		return (f == simstore.Failure && strings.Contains(key, text)) || inject(f)
	}
	return func() { store.Request, store.Inject = request, inject }
}
