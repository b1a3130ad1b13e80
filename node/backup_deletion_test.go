package node_test

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/sim/simstore"
)

func TestTheCatalogsBackupDoesNotWaitForDeletions(t *testing.T) {
	const partitions = 40
	store := simstore.New()
	c := newClusterOn(t, 1, core.Config{Coordinators: 1, Timing: core.Timing{BackupEvery: 400 * time.Millisecond}}, store)
	c.createTopic("old", partitions, 1)
	c.pass(2 * time.Second)
	objects := len(store.Objects(""))
	if objects < partitions {
		t.Fatalf("the store has only %d objects", objects)
	}

	c.objectDelay = 100 * time.Millisecond
	must[*call.Done](t)(c.call("n1", &call.Admin{Request: &call.DeleteTopic{Name: "old"}}))
	c.until("the first deletions", func() bool { return len(store.Objects("")) < objects-1 })
	c.createTopic("new", 1, 1)
	c.pass(2 * time.Second)
	left := len(store.Objects(""))
	if age := c.nodes["n1"].host.Shard().Tier().CatalogAge; age > 0 || left < partitions/4 {
		t.Errorf("the new topic has waited %v for its backup, and the store has %d objects", age, left)
	}
	c.until("the last deletion", func() bool { return len(store.Objects("")) == objects-partitions+1 })
}
