package gateway

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/host"
	"github.com/tapedeck/tapedeck/core/model"
)

// requireFeature runs then if the cluster version has the feature. The local catalog may
// be stale, so it is refreshed before the request is refused.
func (g *Gateway) requireFeature(rq *request, f compat.Feature, then func()) {
	if f.Check(g.h.Catalog()) == nil {
		then()
		return
	}
	fresh(g, rq, func(c model.Catalog) (struct{}, *model.Error) { return struct{}{}, f.Check(c) },
		func(struct{}) { then() })
}

func (g *Gateway) upgradeCluster(rq *request, c *call.UpgradeCluster) {
	if _, ok := g.h.(host.Node); !ok {
		g.reply(rq, nil, model.Errorf(model.Unimplemented, "this node cannot upgrade a cluster"))
		return
	}
	g.pingNodes(rq, g.h.Now(), func(alive []model.NodeID) {
		look := func(cat model.Catalog) (*call.UpgradeClusterResult, *model.Error) { return g.planUpgrade(cat, alive) }
		fresh(g, rq, look, func(plan *call.UpgradeClusterResult) {
			if c.DryRun {
				g.reply(rq, plan, nil)
				return
			}
			g.node.PrepareUpgrade(plan.To)
			g.awaitUpgrade(rq, plan)
		})
	})
}

const pingInterval = 50 * time.Millisecond

// pingNodes runs then with the nodes that respond within TryTimeout. A node that has just
// hung still counts as reachable for seconds, and preparing the others cannot be undone.
func (g *Gateway) pingNodes(rq *request, since model.Mono, then func(alive []model.NodeID)) {
	var alive []model.NodeID
	nodes := g.h.Catalog().Nodes()
	for _, n := range nodes {
		if g.node.Ping(n.ID, since) {
			alive = append(alive, n.ID)
		}
	}
	if len(alive) == len(nodes) || g.h.Now().Sub(since) >= g.cfg.TryTimeout || g.h.DiskHangs() {
		then(alive)
		return
	}
	g.timers.start(rq, g.h.Now().Add(pingInterval), func() { g.pingNodes(rq, since, then) })
}

// planUpgrade chooses the target version, or returns an error that names each blocking node.
func (g *Gateway) planUpgrade(c model.Catalog, alive []model.NodeID) (*call.UpgradeClusterResult, *model.Error) {
	plan := &call.UpgradeClusterResult{From: compat.Active(c), To: compat.Active(c)}
	state := "no node was changed"
	for _, n := range c.Nodes() {
		supported, prepared := g.node.Versions(n)
		plan.To = max(plan.To, supported)
		if prepared > plan.From {
			state = "an earlier attempt prepared some nodes and finishes by itself once this is fixed"
		}
	}
	var blockers []string
	for _, n := range c.Nodes() {
		switch supported, prepared := g.node.Versions(n); {
		case supported == 0 || !g.h.Up(n.ID) || !slices.Contains(alive, n.ID):
			blockers = append(blockers, fmt.Sprintf("node %s is unreachable (start it or remove it)", n.ID))
		case supported < plan.To:
			blockers = append(blockers, fmt.Sprintf("node %s supports only version %d (install the newer release)",
				n.ID, supported))
		case prepared < plan.To && g.h.DiskLow(n.ID):
			// A node stops if it cannot write the new version to its data directory.
			blockers = append(blockers, fmt.Sprintf("node %s is low on disk space (free some)", n.ID))
		}
	}
	if plan.To > plan.From && len(blockers) > 0 {
		return nil, model.Errorf(model.FailedPrecondition, "cannot upgrade to cluster version %d: %s; %s",
			plan.To, strings.Join(blockers, ", "), state)
	}
	return plan, nil
}

// awaitUpgrade responds when the local catalog has reached the target version.
func (g *Gateway) awaitUpgrade(rq *request, plan *call.UpgradeClusterResult) {
	if compat.Active(g.h.Catalog()) >= plan.To {
		g.reply(rq, plan, nil)
		return
	}
	g.waitCatalog(rq, g.h.Catalog().Version()+1, func(err *model.Error) {
		if err == nil {
			g.awaitUpgrade(rq, plan)
			return
		}
		var pending []string
		for _, n := range g.h.Catalog().Nodes() {
			if _, prepared := g.node.Versions(n); prepared < plan.To {
				pending = append(pending, "node "+string(n.ID))
			}
		}
		if len(pending) == 0 {
			pending = []string{"the metadata leader"}
		}
		g.reply(rq, nil, model.Reasoned(model.Unavailable, model.ReasonUnknownOutcome, noLeaderPause,
			"the upgrade to cluster version %d has started and is waiting for %s; it continues in the background",
			plan.To, strings.Join(pending, ", ")))
	})
}
