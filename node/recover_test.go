package node_test

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node"
)

func TestRecoveryRequestOnAFullDiskUsesTheReserve(t *testing.T) {
	c := newCluster(t, 3, spaced())
	survivor := c.nodes["n1"].disk
	c.free("n1", 1<<20)
	c.pass(time.Second)
	c.crash("n1")
	if len(filesIn(survivor, "RESERVE")) == 0 {
		t.Fatal("the node has no reserve")
	}
	survivor.SetFree(0)

	if err := node.RequestRecovery(survivor.FS(), []model.NodeID{"n2", "n3"}); err != nil {
		t.Fatal(err)
	}
	if files := filesIn(survivor, "RECOVER"); len(files) != 1 || files[0] != "RECOVER" {
		t.Fatalf("the request left the files %v, want RECOVER", files)
	}
}
