package gateway

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/host"
	"github.com/tapedeck/tapedeck/core/internal/upgrade"
	"github.com/tapedeck/tapedeck/core/model"
)

// requireFeature runs then if the cluster version has the feature. The local catalog may
// be stale, so it is refreshed before the request is refused.
func (g *Gateway) requireFeature(rq *request, f compat.Feature, then func()) {
	if f.Since <= compat.Floor || f.Check(compat.Recorded(g.h.Catalog())) == nil {
		then()
		return
	}
	check := func(c model.Catalog) (struct{}, *model.Error) { return struct{}{}, f.Check(compat.Recorded(c)) }
	fresh(g, rq, check, func(struct{}) { then() })
}

// hasCatalog reports whether the catalog has reached a version of its own, and the floor of cluster versions. Until
// then it would take a request by the rules of an earlier release.
func (g *Gateway) hasCatalog(version uint64) bool {
	c := g.h.Catalog()
	return c != nil && c.Version() >= version && compat.Recorded(c) >= compat.Floor
}

func (g *Gateway) upgradeCluster(rq *request, c *call.UpgradeCluster) {
	if _, ok := g.h.(host.Node); !ok {
		g.reply(rq, nil, model.Errorf(model.Unimplemented, "this node cannot upgrade a cluster"))
		return
	}
	upgrade.Serve(upgradeHost{requestHost{g, rq}, g.node}, c, g.cfg.TryTimeout)
}

// upgradeHost implements upgrade.Host.
type upgradeHost struct {
	requestHost
	host.Node
}

func (h upgradeHost) Now() model.Mono                 { return h.g.h.Now() }
func (h upgradeHost) Up(n model.NodeID) bool          { return h.g.h.Up(n) }
func (h upgradeHost) DiskLow(n model.NodeID) bool     { return h.g.h.DiskLow(n) }
func (h upgradeHost) DiskHangs() bool                 { return h.g.h.DiskHangs() }
func (h upgradeHost) After(d time.Duration, f func()) { h.g.timers.start(h.rq, h.Now().Add(d), f) }
