package node_test

import (
	"errors"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk/objectstore"
	"github.com/tapedeck/tapedeck/sim/simstore"
)

// replaceable is a store whose contents can vanish, as by an unmount.
type replaceable struct{ objectstore.Store }

// unreachable is a store during an outage.
type unreachable struct{ objectstore.Store }

func (unreachable) Get(string, int64, []byte) (int, error) {
	return 0, errors.New("connection refused")
}

func newTieredCluster(t *testing.T, store objectstore.Store) *cluster {
	c := newClusterOn(t, 3, tieredConfig(), store)
	c.createTopic("t", 1, 3)
	c.pass(2 * time.Second)
	return c
}

func (c *cluster) isReady(id model.NodeID) bool {
	h := c.nodes[id].host.Shard().Health()
	return h.CaughtUp && !h.AwaitsStore
}

func (c *cluster) restartOn(id model.NodeID, store objectstore.Store) {
	c.crash(id)
	c.store = store
	c.start(id)
}

// staysUnready checks after every event, because readiness lasts.
func (c *cluster) staysUnready(id model.NodeID, d time.Duration) {
	c.t.Helper()
	end := c.now.Add(d)
	c.until("time to pass", func() bool { return c.now >= end || c.isReady(id) })
	if c.isReady(id) {
		c.t.Fatalf("%s is ready without the cluster's store", id)
	}
}

func TestANodeThatStartsWithoutTheClustersStoreIsNotReady(t *testing.T) {
	for name, wrong := range map[string]objectstore.Store{"none": nil, "another": simstore.New()} {
		t.Run(name, func(t *testing.T) {
			store := simstore.New()
			c := newTieredCluster(t, store)
			c.objectDelay = 2 * time.Second // the replicas catch up before the store answers
			c.restartOn("n3", wrong)
			c.staysUnready("n3", 6*time.Second)

			// Silent peers do not show that the store is gone.
			c.crash("n1")
			c.crash("n2")
			c.staysUnready("n3", time.Second)
			c.store = store
			c.start("n1")
			c.start("n2")

			c.restartOn("n3", store)
			c.until("n3 to be ready", func() bool { return c.isReady("n3") })
		})
	}
}

func TestAnOutageOfTheStoreLeavesNodesReady(t *testing.T) {
	for name, broken := range map[string]objectstore.Store{"down": unreachable{simstore.New()}, "empty": simstore.New()} {
		t.Run(name, func(t *testing.T) {
			store := &replaceable{simstore.New()}
			c := newTieredCluster(t, store)
			store.Store = broken
			c.pass(2 * time.Second)
			c.restartOn("n3", store)
			c.until("n3 to be ready", func() bool {
				if !c.isReady("n1") || !c.isReady("n2") {
					t.Fatal("a running node is not ready")
				}
				return c.isReady("n3")
			})
			if waitsForPeers := name == "empty"; !waitsForPeers && c.now > model.Mono(15*time.Second) {
				t.Errorf("n3 was ready only at %v", time.Duration(c.now))
			}
		})
	}
}

func TestARollingRestartCanAddAStore(t *testing.T) {
	c := newTieredCluster(t, nil)
	if c.nodes["n1"].host.Shard().Tier().InUse {
		t.Error("a cluster without a store has its metrics")
	}
	store := simstore.New()
	for _, id := range c.names {
		c.restartOn(id, store)
		c.pass(4 * time.Second)
		for _, other := range c.names {
			if !c.isReady(other) {
				t.Fatalf("%s is not ready after %s got the store", other, id)
			}
		}
	}
}

func TestTheBackupAgesWhileNoNodeHasTheStore(t *testing.T) {
	c := newTieredCluster(t, simstore.New())
	for _, id := range c.names {
		c.restartOn(id, nil)
	}
	c.pass(10 * time.Second)
	var messages, cursors, catalog time.Duration
	for _, id := range c.names {
		stats := c.nodes[id].host.Shard().Tier()
		if !stats.InUse || stats.Available || !c.isReady(id) {
			t.Errorf("%s: ready %v, %+v", id, c.isReady(id), stats)
		}
		messages = max(messages, stats.MessagesAge)
		cursors = max(cursors, stats.CursorsAge)
		catalog = max(catalog, stats.CatalogAge)
	}
	if min(messages, cursors, catalog) < 5*time.Second {
		t.Errorf("the ages are %v, %v and %v", messages, cursors, catalog)
	}
}
