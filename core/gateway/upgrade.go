package gateway

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/upgrade"
	"github.com/tapedeck/tapedeck/core/model"
)

// requireFeature runs then if the cluster version has the feature. The local catalog may
// be stale, so it is refreshed before the request is refused.
func (g *Gateway) requireFeature(rq *request, f compat.Feature, then func()) {
	if f.Since <= compat.Floor || f.Check(g.h.Catalog().ClusterVersion()) == nil {
		then()
		return
	}
	check := func(c call.Catalog) (struct{}, *model.Error) { return struct{}{}, f.Check(c.ClusterVersion()) }
	fresh(g, rq, check, func(struct{}) { then() })
}

// hasCatalog reports whether the catalog has reached a version of its own, and the floor of cluster versions. Until
// then it would take a request by the rules of an earlier release.
func (g *Gateway) hasCatalog(version uint64) bool {
	c := g.h.Catalog()
	return c != nil && c.Version() >= version && c.ClusterVersion() >= compat.Floor
}

func (g *Gateway) upgradeCluster(rq *request, c *call.UpgradeCluster) {
	upgrade.Serve(upgradeHost{requestHost{g, rq}, g.h}, c, g.cfg.TryTimeout)
}

// upgradeHost implements upgrade.Host.
type upgradeHost struct {
	requestHost
	Host
}

func (h upgradeHost) Catalog() call.Catalog { return h.Host.Catalog() }
func (h upgradeHost) Reply(result call.ClientResult, err *model.Error) {
	h.requestHost.Reply(result, err)
}
func (h upgradeHost) After(d time.Duration, f func()) { h.g.timers.start(h.rq, h.Now().Add(d), f) }
