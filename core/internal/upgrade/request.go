package upgrade

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	pingInterval = 50 * time.Millisecond
	retryAfter   = 200 * time.Millisecond // the delay that a client is told if the upgrade has not finished
)

// Host is the node as one UpgradeCluster request sees it. The end of the request cancels the waits in progress.
type Host interface {
	Now() model.Mono
	// After runs f after a delay.
	After(d time.Duration, f func())
	// Reply ends the request.
	Reply(result call.ClientResult, err *model.Error)

	// Catalog returns the local catalog, which can be behind.
	Catalog() call.Catalog
	// WithFreshCatalog runs then with a catalog that has all changes committed so far. A failure ends the request.
	WithFreshCatalog(then func(call.Catalog))
	// WaitCatalog runs then when the local catalog has reached a version, or with an error after a timeout.
	WaitCatalog(version uint64, then func(*model.Error))

	// Ping reports whether a node was heard after the given time, and otherwise asks it to respond.
	Ping(n model.NodeID, since model.Mono) bool
	// Up reports whether a node is connected and not stopping.
	Up(n model.NodeID) bool
	// Versions returns what a node advertised, or zeros if that is unknown.
	Versions(n *model.Node) (supported, prepared compat.Version)
	// DiskLow reports whether a node's disk is nearly full.
	DiskLow(n model.NodeID) bool
	// DiskHangs reports whether the local disk has stalled.
	DiskHangs() bool
	// PrepareUpgrade starts the first phase, which then continues without the request.
	PrepareUpgrade(v compat.Version)
}

// Serve checks that every node supports the target version, starts the upgrade and replies when it has finished.
// A node that does not respond within pingTimeout blocks it.
func Serve(h Host, c *call.UpgradeCluster, pingTimeout time.Duration) {
	pingNodes(h, h.Now(), pingTimeout, func(alive []model.NodeID) {
		h.WithFreshCatalog(func(catalog call.Catalog) {
			plan, err := makePlan(h, catalog, alive)
			switch {
			case err != nil:
				h.Reply(nil, err)
			case c.DryRun:
				h.Reply(plan, nil)
			default:
				h.PrepareUpgrade(plan.To)
				awaitVersion(h, plan)
			}
		})
	})
}

// pingNodes runs then with the nodes that respond within the timeout. A node that has just
// hung still counts as reachable for seconds, and preparing the others cannot be undone.
func pingNodes(h Host, since model.Mono, timeout time.Duration, then func(alive []model.NodeID)) {
	var alive []model.NodeID
	nodes := h.Catalog().Nodes()
	for _, n := range nodes {
		if h.Ping(n.ID, since) {
			alive = append(alive, n.ID)
		}
	}
	if len(alive) == len(nodes) || h.Now().Sub(since) >= timeout || h.DiskHangs() {
		then(alive)
		return
	}
	h.After(pingInterval, func() { pingNodes(h, since, timeout, then) })
}

// makePlan chooses the target version, or returns an error that names each blocking node.
func makePlan(h Host, c call.Catalog, alive []model.NodeID) (*call.UpgradeClusterResult, *model.Error) {
	plan := &call.UpgradeClusterResult{From: c.ClusterVersion(), To: c.ClusterVersion()}
	state := "no node was changed"
	for _, n := range c.Nodes() {
		supported, prepared := h.Versions(n)
		plan.To = max(plan.To, supported)
		if prepared > plan.From {
			state = "an earlier attempt prepared some nodes and finishes by itself once this is fixed"
		}
	}
	var blockers []string
	for _, n := range c.Nodes() {
		switch supported, prepared := h.Versions(n); {
		case supported == 0 || !h.Up(n.ID) || !slices.Contains(alive, n.ID):
			blockers = append(blockers, fmt.Sprintf("node %s is unreachable (start it or remove it)", n.ID))
		case supported < plan.To:
			blockers = append(blockers, fmt.Sprintf("node %s supports only version %d (install the newer release)",
				n.ID, supported))
		case prepared < plan.To && h.DiskLow(n.ID):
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

// awaitVersion responds when the local catalog has reached the target version.
func awaitVersion(h Host, plan *call.UpgradeClusterResult) {
	if h.Catalog().ClusterVersion() >= plan.To {
		h.Reply(plan, nil)
		return
	}
	h.WaitCatalog(h.Catalog().Version()+1, func(err *model.Error) {
		if err == nil {
			awaitVersion(h, plan)
			return
		}
		var pending []string
		for _, n := range h.Catalog().Nodes() {
			if _, prepared := h.Versions(n); prepared < plan.To {
				pending = append(pending, "node "+string(n.ID))
			}
		}
		if len(pending) == 0 {
			pending = []string{"the metadata leader"}
		}
		h.Reply(nil, model.Reasoned(model.Unavailable, model.ReasonUnknownOutcome, retryAfter,
			"the upgrade to cluster version %d has started and is waiting for %s; it continues in the background",
			plan.To, strings.Join(pending, ", ")))
	})
}
