//go:build integration

package node_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/simstore"
)

// Their filters make a catalog of 70 MB, which exceeds a packet and a journal record.
const largeCatalogSubscriptions = 17_100

func (c *cluster) hasLargeCatalog(id model.NodeID) bool {
	catalog := c.nodes[id].host.Shard().Catalog()
	return catalog != nil && len(catalog.Subscriptions()) == largeCatalogSubscriptions
}

// A cluster with a large catalog adds a node, restarts, backs up and restores.
func TestIntegrationLargeCatalog(t *testing.T) {
	store := simstore.New()
	c := newClusterOn(t, 1, core.Config{}, store)
	c.createTopic("orders", 1, 1)
	settings := model.SubscriptionSettings{Filter: `attributes.k == "` + strings.Repeat("x", 4070) + `"`}
	for i := range largeCatalogSubscriptions {
		must[*call.CreateSubscriptionCallResult](t)(c.call("n1",
			&call.CreateSubscriptionCall{Topic: "orders", Name: fmt.Sprint("s", i), Settings: settings}))
	}
	c.add("n2")
	c.until("the catalog on the new node", func() bool { return c.hasLargeCatalog("n2") })
	c.crash("n2")
	c.start("n2")
	if !c.hasLargeCatalog("n2") {
		t.Fatal("the new node has lost the catalog in a restart")
	}

	c.until("the backup", func() bool { return c.nodes["n1"].host.Shard().Tier().BackupsBehind == 0 })
	restored := newClusterOn(t, 2, core.Config{Coordinators: 1}, store.Clone())
	restored.pass(2 * time.Second)
	for range 20 {
		if must[*call.RestoreStatus](t)(restored.call("n1", &call.Restore{})).Source != 0 {
			break
		}
		restored.pass(500 * time.Millisecond)
	}
	restored.until("the restored catalog", func() bool {
		return restored.hasLargeCatalog("n1") && restored.hasLargeCatalog("n2")
	})
}
