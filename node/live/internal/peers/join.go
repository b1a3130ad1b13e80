package peers

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	joinInterval = 500 * time.Millisecond
	// joinContacts is the number of nodes introduced to the shard at a time. The others make
	// contact themselves once this node is in the metadata.
	joinContacts = 8
)

// discoverPeers implements Config.Join. It only finds addresses: the node joins through the peer
// transport like any other, so the same certificate and version checks apply.
func (s *Startup) discoverPeers() {
	ticker := time.NewTicker(joinInterval)
	defer ticker.Stop()
	want, introduced, warned := s.JoinClusterID, false, map[string]time.Time{}
	for attempt := 0; len(s.Join) > 0; attempt++ {
		own, address := s.Engine.ClusterID(s.Engine.Context()), s.Join[attempt%len(s.Join)]
		if id := s.JoinClusterID; own != "" && id != "" && !strings.EqualFold(own, id) {
			s.Engine.Fail(fmt.Errorf("its data directory belongs to cluster %s, not to cluster %s", own, id))
			return
		}
		view, err := s.viewForJoin(address, cmp.Or(own, want))
		if err == nil && own == "" && !introduced {
			if err := s.checkIDUnused(view); err != nil {
				s.Engine.Fail(err)
				return
			}
		}
		if err == nil {
			s.introduce(view.GetNodes())
			want, introduced = view.GetClusterId(), true // never ask two clusters for admission
		} else if time.Since(warned[address]) > time.Minute && !s.Engine.Stopping() {
			warned[address] = time.Now()
			s.Log.Warn("cannot use a --join address; retrying", "address", address, "cause", err)
		}
		select {
		case <-ticker.C:
		case <-s.Engine.Ready():
			return
		case <-s.Engine.Context().Done():
			return
		}
	}
}

// viewForJoin asks the node at an address for its cluster, which must have the given id unless that is empty.
func (s *Startup) viewForJoin(address, cluster string) (*tapedeckv1.GetClusterResponse, error) {
	ctx, cancel := context.WithTimeout(s.Engine.Context(), RelayTimeout)
	defer cancel()
	view, err := s.Directory.GetCluster(ctx, address, "", &tapedeckv1.GetClusterRequest{})
	switch {
	case err != nil:
		return nil, err
	case len(view.GetGroups()) == 0:
		return nil, fmt.Errorf("node %s is not part of a cluster yet", view.GetSelf())
	case cluster != "" && !strings.EqualFold(cluster, view.GetClusterId()):
		return nil, fmt.Errorf("it belongs to cluster %s, not to cluster %s", view.GetClusterId(), cluster)
	}
	return view, nil
}

// checkIDUnused stops an empty node that has a running node's id. It would otherwise replace that
// node at its next restart.
func (s *Startup) checkIDUnused(view *tapedeckv1.GetClusterResponse) error {
	for _, node := range view.GetNodes() {
		running := node.GetReachable() || node.GetId() == view.GetSelf()
		isElsewhere := node.GetPeerAddress() != s.Directory.PeerAddress(s.Engine.ID())
		if node.GetId() == string(s.Engine.ID()) && running && isElsewhere {
			return fmt.Errorf("the cluster already has a running node %s at %s; choose another --id, "+
				"or stop that node to replace it", s.Engine.ID(), node.GetPeerAddress())
		}
	}
	return nil
}

func (s *Startup) introduce(nodes []*tapedeckv1.NodeInfo) {
	for _, i := range rand.Perm(len(nodes))[:min(len(nodes), joinContacts)] {
		peer := model.Node{ID: model.NodeID(nodes[i].GetId()), Address: nodes[i].GetPeerAddress()}
		s.Engine.Event(core.PeerFound{Node: peer})
	}
}
