package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/node"
)

func TestWhatARebuildWouldLose(t *testing.T) {
	group := func(changing bool, nodes ...string) *tapedeckv1.GroupInfo {
		g := &tapedeckv1.GroupInfo{Kind: partitionKind, Topic: "orders", Partition: uint32(len(nodes)), Changing: changing}
		for _, n := range nodes {
			g.Replicas = append(g.Replicas, &tapedeckv1.ReplicaInfo{Node: n})
		}
		return g
	}
	for _, c := range []struct {
		name  string
		down  string
		group *tapedeckv1.GroupInfo
		says  string // "": nothing
	}{
		{"its only copy", "", group(false, "n2"), "the only replica of orders/1"},
		{"another's only copy", "", group(false, "n1"), ""},
		{"one of three", "", group(false, "n1", "n2", "n3"), ""},
		{"one of three, another is down", "n3", group(false, "n1", "n2", "n3"), "unreachable"},
		{"one of three, another is being made", "", group(true, "n1", "n2", "n3"), "being rebuilt"},
		{"one of five, another is down", "n3", group(false, "n1", "n2", "n3", "n4", "n5"), ""},
	} {
		s := &tapedeckv1.GetClusterResponse{Self: "n1", Groups: []*tapedeckv1.GroupInfo{c.group}}
		for _, n := range []string{"n1", "n2", "n3", "n4", "n5"} {
			s.Nodes = append(s.Nodes, &tapedeckv1.NodeInfo{Id: n, Reachable: n != c.down && n != "n2"})
		}
		got := strings.Join(lossesOf(s, "n2"), "\n")
		if (got == "") != (c.says == "") || !strings.Contains(got, c.says) {
			t.Errorf("%s: says %q", c.name, got)
		}
	}
}

// A file system that is damaged may show a file as long as it likes: no memory is
// taken for it before the file says the same.
func TestAFileOfAbsurdLengthIsRefused(t *testing.T) {
	dir := t.TempDir()
	n := lastOf(t, startTestCluster(t, 1, dir), dir)
	if err := os.Truncate(filepath.Join(n.dir, node.IdentityFile), 1<<40); err != nil {
		t.Skipf("no such file can be made here: %v", err)
	}
	if code, said := tapedeck(t, "", "verify", "--data", n.dir); code != 1 || !strings.Contains(said,
		"length in its header") {
		t.Fatalf("%d %s", code, said)
	}
}
