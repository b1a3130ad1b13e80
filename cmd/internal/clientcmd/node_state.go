package clientcmd

import (
	"slices"
	"strings"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

// hasStalledDisk reports whether the node that has sent a view says so of its disk.
func hasStalledDisk(own *tapedeckv1.GetClusterResponse) bool {
	return slices.ContainsFunc(own.GetNodes(), (*tapedeckv1.NodeInfo).GetDiskStalled)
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
