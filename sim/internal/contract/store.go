package contract

import (
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/simstore"
)

func (c *cluster) startTiered() {
	c.options.Objects.Latency = 10 * time.Millisecond
	c.start(1)
	c.admin(&call.UpdateTopic{Name: "t", Settings: model.TopicSettings{LocalRetentionTime: time.Second}})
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
