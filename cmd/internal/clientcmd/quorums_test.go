package clientcmd

import (
	"strings"
	"testing"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

func TestTheAdviceAfterARecoveryFitsEachLostNode(t *testing.T) {
	cluster := &tapedeckv1.GetClusterResponse{Self: "n1", Nodes: []*tapedeckv1.NodeInfo{
		{Id: "n1"}, {Id: "rejoined", Reachable: true}, {Id: "rejoining", OtherDirectory: true}, {Id: "down"},
	}}
	got := adviseOnLostNodes([]string{"rejoined", "rejoining", "down", "removed"}, cluster)
	for _, want := range []string{"new data directories: rejoined, rejoining;", "not running: down;"} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in %q", want, got)
		}
	}
	if got := adviseOnLostNodes([]string{"rejoined"}, cluster); strings.Contains(got, "start") {
		t.Errorf("a running node is to be started: %q", got)
	}
	if got := adviseOnLostNodes([]string{"rejoined"}, nil); !strings.Contains(got, "already run") {
		t.Errorf("without a status, the advice omits nodes that run: %q", got)
	}
}
