package main

import (
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/disk/objectstore/filestore"
	"github.com/tapedeck/tapedeck/node/live"
	"github.com/tapedeck/tapedeck/node/livetest"
)

func TestStatusShowsANodeWithoutTheObjectStore(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cluster := livetest.StartWith(t, 3, livetest.Options{Configure: func(c *live.Config) {
		if c.ID == "n3" {
			return
		}
		store, err := filestore.Open(dir, 16)
		if err != nil {
			t.Fatal(err)
		}
		c.ObjectStore = store
	}})
	good, bad := shell{t, cluster.Addresses()[0]}, shell{t, cluster.Addresses()[2]}
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(50 * time.Millisecond) {
		out := good.ok("", "cluster wait", "complete")
		if strings.Contains(out, "warning: n3 cannot use the object store") {
			break
		} else if time.Now().After(deadline) {
			t.Fatalf("no warning in:\n%s", out)
		}
	}
	good.ok("", "cluster wait --json", `"withoutObjectStore":["n3"]`)
	bad.ok("", "cluster status", "(this node), CANNOT USE OBJECT STORE")
}
