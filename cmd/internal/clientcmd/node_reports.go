package clientcmd

import (
	"context"
	"slices"
	"strings"
	"sync"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

// This file adds to one node's view of the cluster what each other node knows only about itself.

// maxParallelViews bounds the views in memory, each of which lists all groups.
const maxParallelViews = 8

// addNodeReports asks the other nodes that seem to run. It returns the reachable ones that did not respond.
func addNodeReports(ctx context.Context, cl *client.Client, view viewFunc, s *tapedeckv1.GetClusterResponse,
) (silent []string) {
	var asking sync.WaitGroup
	var mu sync.Mutex // guards silent, and the groups of s
	slots := make(chan struct{}, maxParallelViews)
	for _, n := range s.GetNodes() {
		if n.GetId() == s.GetSelf() {
			continue
		}
		if !n.GetReachable() && n.GetSignOfLife() == "" {
			continue
		}
		slots <- struct{}{}
		asking.Go(func() {
			defer func() { <-slots }()
			own, err := view(ctx, cl, n)
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				addNodeReport(s, n, own)
			} else if n.GetReachable() {
				silent = append(silent, n.GetId())
			}
		})
	}
	asking.Wait()
	slices.Sort(silent)
	return silent
}

func addNodeReport(s *tapedeckv1.GetClusterResponse, n *tapedeckv1.NodeInfo, own *tapedeckv1.GetClusterResponse) {
	n.ObjectStoreUnusable = own.GetObjectStoreUnusable()
	n.DiskStalled = hasStalledDisk(own)
	if n.GetDiskStalled() {
		n.SignOfLife = "" // the cause is known
	}
	unrepaired := map[uint64]bool{}
	for _, g := range own.GetGroups() {
		if g.GetUnrepaired() {
			unrepaired[g.GetId()] = true
		}
	}
	for _, g := range s.GetGroups() {
		g.Unrepaired = g.GetUnrepaired() || unrepaired[g.GetId()]
	}
}

// hasStalledDisk reports whether the node that has sent a view says so of its disk.
func hasStalledDisk(own *tapedeckv1.GetClusterResponse) bool {
	return slices.ContainsFunc(own.GetNodes(), (*tapedeckv1.NodeInfo).GetDiskStalled)
}

func warnOfSilentNodes(p *printer, silent []string) {
	if len(silent) > 0 {
		warn(p.std, []string{someOf(silent) + " did not report on its disk and the object store"})
	}
}

// nodesWith names the nodes that have a condition.
func nodesWith(s *tapedeckv1.GetClusterResponse, has func(*tapedeckv1.NodeInfo) bool) (names []string) {
	for _, n := range s.GetNodes() {
		if has(n) {
			names = append(names, n.GetId())
		}
	}
	return names
}

// nodeState lists a node's conditions. A role, such as "draining", comes first and replaces "reachable".
func nodeState(n *tapedeckv1.NodeInfo, role string, isSelf bool) string {
	var states []string
	isMissing := !n.GetReachable() && !isSelf
	if role != "" {
		states = append(states, role)
	} else if !isMissing && !n.GetDiskStalled() {
		states = append(states, "reachable")
	}
	switch {
	case n.GetDiskStalled():
		states = append(states, "DISK STALLED")
	case isMissing && n.GetSignOfLife() != "":
		states = append(states, "NOT REACHABLE", "MAY BE RUNNING")
	case isMissing:
		states = append(states, "NOT REACHABLE")
	}
	if n.GetObjectStoreUnusable() {
		states = append(states, "CANNOT USE OBJECT STORE")
	}
	if n.GetOtherDirectory() { // it cannot rejoin with its new directory, for lack of a quorum
		states = append(states, "WITHOUT ITS DATA DIRECTORY")
	}
	if n.GetDiskLow() {
		states = append(states, "DISK NEARLY FULL")
	}
	return strings.Join(states, ", ")
}

// showNodeFaults says what the conditions of the nodes mean for clients, and what to do.
func showNodeFaults(p *printer, s *tapedeckv1.GetClusterResponse) {
	if refusing := nameGroups(s, (*tapedeckv1.GroupInfo).GetLacksSpace); refusing != "" {
		low := someOf(nodesWith(s, (*tapedeckv1.NodeInfo).GetDiskLow))
		p.facts("PUBLISHES FAIL", refusing, "cause", "too few of their replicas are up and have disk space",
			"action", "on "+low+", enlarge the disk or shorten a topic's retention; start any node that is down "+
				"(see docs/operations/cluster.md#a-disk-fills-up)")
	}
	if stalled := nodesWith(s, (*tapedeckv1.NodeInfo).GetDiskStalled); len(stalled) > 0 {
		p.facts("DISK STALLED", "no write completes on "+someOf(stalled)+"; check the kernel log and the volume, "+
			"and stop no other node (see docs/operations/cluster.md#a-disk-stalls)")
	}
	if failing := nodesWith(s, (*tapedeckv1.NodeInfo).GetObjectStoreUnusable); len(failing) > 0 {
		p.facts("OBJECT STORE", "it fails on "+someOf(failing)+", so uploads and backups wait, and reads of evicted "+
			"messages can fail; the log there has the error")
	}
}
