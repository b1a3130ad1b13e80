package peers

import (
	"context"
	"log/slog"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// Startup takes a node from its start to readiness.
type Startup struct {
	Engine    *engine.Engine
	Directory *Directory
	Log       *slog.Logger
	// The fields of live.Config with these names:
	Peers         []model.Node
	Join          []string
	JoinClusterID string
}

// Run looks for the cluster in the background, and marks the engine ready once it knows a leader.
func (s *Startup) Run() {
	s.Engine.Go(s.awaitReady)
	s.Engine.Go(s.discoverPeers)
}

const readyPoll = 25 * time.Millisecond

// awaitReady closes ready once this node knows a leader of the meta group.
func (s *Startup) awaitReady() {
	ticker := time.NewTicker(readyPoll)
	defer ticker.Stop()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	patience := firstWait
	for quiet := time.Now(); !s.Engine.Stopping(); {
		result, _ := s.Engine.Submit(ctx, &call.GetCluster{Group: model.MetaGroup}, 0)
		r, ok := result.(*call.GetClusterResult)
		s.Engine.ClusterID(ctx) // loads the id for the response header
		if ok && engine.Serves(r) {
			s.Engine.MarkReady()
			s.comparePeers(ctx, r)
			return
		}
		if ok && time.Since(quiet) >= patience {
			s.Log.Warn(s.waitReason(r))
			quiet, patience = time.Now(), min(2*patience, lastWait)
		}
		select {
		case <-ticker.C:
		case <-s.Engine.Draining():
		case <-s.Engine.Failed():
		}
	}
}
