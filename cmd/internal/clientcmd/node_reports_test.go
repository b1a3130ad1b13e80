package clientcmd

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

func TestStatusHasWhatEachNodeKnowsOfItself(t *testing.T) {
	type cluster = tapedeckv1.GetClusterResponse
	status := &cluster{Self: "n1", Nodes: []*tapedeckv1.NodeInfo{
		{Id: "n1", Reachable: true, DiskLow: true}, {Id: "storeless", Reachable: true},
		{Id: "stalled", SignOfLife: "it is stopping"}, {Id: "silent", Reachable: true}, {Id: "down"},
	}, Groups: []*tapedeckv1.GroupInfo{
		{Id: 7, Kind: tapedeckv1.GroupKind_GROUP_KIND_PARTITION, Topic: "t", LacksSpace: true, Leader: "n1",
			Replicas: []*tapedeckv1.ReplicaInfo{{Node: "n1"}, {Node: "stalled"}}},
	}}
	views := map[string]*cluster{
		"storeless": {ObjectStoreUnusable: true, Groups: []*tapedeckv1.GroupInfo{{Id: 7, Unrepaired: true}}},
		"stalled":   {Nodes: []*tapedeckv1.NodeInfo{{Id: "stalled", DiskStalled: true}}},
	}
	view := func(_ context.Context, _ *client.Client, n *tapedeckv1.NodeInfo) (*cluster, error) {
		if own := views[n.GetId()]; own != nil {
			return own, nil
		}
		return nil, errors.New("no response")
	}
	if silent := addNodeReports(t.Context(), nil, view, status); !slices.Equal(silent, []string{"silent"}) {
		t.Errorf("the silent nodes are %v", silent)
	}
	var out strings.Builder
	if err := new(clusterStatusCmd).show(newPrinter(&cli.Stdio{Out: &out}, false), status); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"PUBLISHES FAIL  t/0", "on n1, enlarge the disk", "it fails on storeless,",
		"no write completes on stalled;", "on stalled are on stalled disks", "UNREADABLE MESSAGES"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in:\n%s", want, &out)
		}
	}
	if strings.Count(out.String(), "NOT REACHABLE") != 1 {
		t.Errorf("only one node is down:\n%s", &out)
	}
}
