package clientcmd

import (
	"context"
	"errors"
	"slices"
	"testing"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

// viewOfThree is what self sees of one group on three nodes.
func viewOfThree(self string, reachable ...string) *tapedeckv1.GetClusterResponse {
	s := &tapedeckv1.GetClusterResponse{Self: self, Groups: []*tapedeckv1.GroupInfo{{}},
		AlarmReport: &tapedeckv1.AlarmReport{}}
	if len(reachable) == 0 {
		s.AlarmReport.Alarms = []*tapedeckv1.Alarm{{Kind: tapedeckv1.AlarmKind_ALARM_KIND_NO_QUORUM}}
	}
	for _, id := range []string{"n1", "n2", "n3"} {
		s.Nodes = append(s.Nodes, &tapedeckv1.NodeInfo{Id: id, Reachable: slices.Contains(reachable, id)})
		s.Groups[0].Replicas = append(s.Groups[0].Replicas, &tapedeckv1.ReplicaInfo{Node: id})
	}
	return s
}

func TestAnIsolatedNodeDoesNotSpeakForTheCluster(t *testing.T) {
	for name, c := range map[string]struct {
		n3   *tapedeckv1.GetClusterResponse
		want string
	}{
		"the others have a quorum": {viewOfThree("n3", "n2"), "n3"},
		"no node reaches another":  {viewOfThree("n3"), ""},
		"the others are down":      {nil, ""},
	} {
		viewOf := func(_ context.Context, _ *client.Client, n *tapedeckv1.NodeInfo,
		) (*tapedeckv1.GetClusterResponse, error) {
			if n.GetId() != "n3" || c.n3 == nil {
				return nil, errors.New("connection refused")
			}
			return c.n3, nil
		}
		if got := nodeWithQuorum(t.Context(), nil, viewOf, viewOfThree("n1")).GetId(); got != c.want {
			t.Errorf("%s: the view is that of %q, want %q", name, got, c.want)
		}
	}
}
