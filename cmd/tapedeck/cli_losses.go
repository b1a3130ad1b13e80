package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

// lossesWithin is how long the cluster has to say what a folder holds alone.
const lossesWithin = 5 * time.Second

// losses asks the cluster what it would be without if a stopped node's folder went.
// Nothing is said when no node answers: then none is up, or --server names none.
func (f *clientFlags) losses(ctx context.Context, node string) []string {
	cl, err := f.connect()
	if err != nil || node == "" {
		return nil
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, min(f.Timeout, lossesWithin))
	defer cancel()
	s, err := cl.GetCluster(ctx)
	if err != nil {
		return nil
	}
	return lossesOf(s, node)
}

// lossesOf finds the partitions with no other copy, and those too few of whose other
// copies are whole and answer.
func lossesOf(s *tapedeckv1.GetClusterResponse, node string) []string {
	up := map[string]bool{s.GetSelf(): true}
	for _, n := range s.GetNodes() {
		up[n.GetId()] = up[n.GetId()] || n.GetReachable()
	}
	var only, few []string
	for _, g := range s.GetGroups() {
		if !on(g, node) || g.GetKind() != partitionKind {
			continue
		}
		there, voters := 0, 0
		for _, r := range g.GetReplicas() {
			if r.GetLearner() {
				continue
			}
			if voters++; r.GetNode() != node && up[r.GetNode()] {
				there++
			}
		}
		name := fmt.Sprintf("%s/%d", g.GetTopic(), g.GetPartition())
		switch {
		case voters == 1:
			only = append(only, name)
		case g.GetChanging() || 2*there <= voters:
			few = append(few, name)
		}
	}
	var out []string
	if len(only) > 0 {
		out = append(out, "this directory has the only replica of "+someOf(only)+".")
	}
	if len(few) > 0 {
		out = append(out, "other replicas of "+someOf(few)+" are unreachable or still being rebuilt. Messages may be lost "+
			"unless you start those nodes or wait (tapedeck cluster status --groups).")
	}
	return out
}

// mostNamed bounds how many partitions a warning names.
const mostNamed = 10

// someOf lists names, the first of them if there are many.
func someOf(names []string) string {
	if n := len(names) - mostNamed; n > 0 {
		return strings.Join(names[:mostNamed], ", ") + fmt.Sprintf(" and %d more", n)
	}
	return strings.Join(names, ", ")
}
