package services

import (
	"slices"
	"sync"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

// This file adds to one node's view of the cluster what each other node knows only about itself.

// maxParallelViews bounds the views in memory, each of which lists all groups.
const maxParallelViews = 8

// addNodeReports asks the other nodes that seem to run, and starts no request after askUntil. It returns the
// reachable nodes whose reports are missing.
func addNodeReports(view *tapedeckv1.GetClusterResponse, ask func(node string) (*tapedeckv1.GetClusterResponse, error),
	askUntil time.Time,
) (silent []string) {
	var asking sync.WaitGroup
	var mu sync.Mutex // guards reported, and the groups of view
	reported := map[string]bool{view.GetSelf(): true}
	slots := make(chan struct{}, maxParallelViews)
	for _, n := range view.GetNodes() {
		seemsToRun := n.GetReachable() || n.GetSignOfLife() != ""
		if n.GetId() == view.GetSelf() || !seemsToRun {
			continue
		}
		slots <- struct{}{}
		if time.Now().After(askUntil) {
			break
		}
		asking.Go(func() {
			defer func() { <-slots }()
			own, err := ask(n.GetId())
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			reported[n.GetId()] = true
			addNodeReport(view, n, own)
		})
	}
	asking.Wait()
	return nodesWith(view, func(n *tapedeckv1.NodeInfo) bool { return n.GetReachable() && !reported[n.GetId()] })
}

func addNodeReport(view *tapedeckv1.GetClusterResponse, n *tapedeckv1.NodeInfo, own *tapedeckv1.GetClusterResponse) {
	n.ObjectStoreUnusable = own.GetObjectStoreUnusable()
	n.DiskStalled = slices.ContainsFunc(own.GetNodes(), (*tapedeckv1.NodeInfo).GetDiskStalled)
	if n.GetDiskStalled() {
		n.SignOfLife = "" // the cause is known
	}
	theirs := map[uint64]*tapedeckv1.GroupInfo{}
	for _, g := range own.GetGroups() {
		theirs[g.GetId()] = g
	}
	for _, g := range view.GetGroups() {
		their := theirs[g.GetId()]
		g.Unrepaired = g.GetUnrepaired() || their.GetUnrepaired()
		// A node learns who leads a group on other nodes only when it has a request for that group.
		leads := n.GetReachable() && their.GetLeader() == n.GetId() && their.GetTerm() >= g.GetTerm()
		if leads && !hasReplicaOn(g, view.GetSelf()) {
			g.Leader = their.GetLeader()
			g.Term = their.GetTerm()
		}
	}
}

func hasReplicaOn(g *tapedeckv1.GroupInfo, node string) bool {
	return slices.ContainsFunc(g.GetReplicas(), func(r *tapedeckv1.ReplicaInfo) bool { return r.GetNode() == node })
}

// nodesWith names the nodes that have a condition.
func nodesWith(view *tapedeckv1.GetClusterResponse, has func(*tapedeckv1.NodeInfo) bool) (names []string) {
	for _, n := range view.GetNodes() {
		if has(n) {
			names = append(names, n.GetId())
		}
	}
	return names
}
