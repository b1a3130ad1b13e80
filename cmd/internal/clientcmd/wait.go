package clientcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect/v2"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

// clusterWaitCmd is what an operator does between two nodes of an upgrade.
type clusterWaitCmd struct {
	Flags
	Within time.Duration `help:"Maximum time to wait." default:"10m" least:"1ms"`
}

// run waits.
func (c *clusterWaitCmd) run(ctx context.Context, cl *client.Client, p *printer) error {
	ctx, cancel := context.WithTimeout(ctx, c.Within)
	defer cancel()
	var last *tapedeckv1.GetClusterResponse
	var withoutStore []string
	lacks := "the nodes did not respond in time"
	wait := waitFlags{Within: c.Within}
	viewer := portChecked{cl, &c.Flags}
	// A silent node must not use up a short wait, or the others would be reported as silent too.
	nodeView := relayedView(min(c.Timeout, max(viewTimeout, c.Within/10)))
	if err := wait.until(ctx, p.std, viewer, "waiting for all replicas", func(s *tapedeckv1.GetClusterResponse) bool {
		newest, unfit, lack := clusterLacks(ctx, cl, nodeView, s)
		// Near the deadline, a missing response says nothing about the node.
		deadline, _ := ctx.Deadline()
		if lack == "" || ctx.Err() == nil && (last == nil || time.Until(deadline) > watchEvery) {
			last, withoutStore, lacks = newest, unfit, lack
		}
		return lack == ""
	}); endsWait(err) {
		return err
	} else if err != nil && errors.Is(ctx.Err(), context.Canceled) {
		return cli.ErrInterrupted
	} else if err != nil {
		return fmt.Errorf("not complete after %v: %s", c.Within, lacks)
	}
	nodes, groups := len(last.GetNodes()), len(last.GetGroups())
	if len(withoutStore) > 0 { // no failure: an outage of the store must not block a rolling restart
		warn(p.std, []string{strings.Join(withoutStore, ", ") + " cannot use the object store; the log gives the cause"})
	}
	return p.value(map[string]any{"nodes": nodes, "groups": groups, "lowDisks": warnOfLowDisks(p.std, last),
		"withoutObjectStore": withoutStore}, "complete: %s, %s", cli.Count(nodes, "node"), cli.Count(groups, "group"))
}

// warnOfLowDisks returns the nodes whose disks are low. They do not fail the wait, because the
// remedy can be a rolling restart with larger disks.
func warnOfLowDisks(std *cli.Stdio, s *tapedeckv1.GetClusterResponse) []string {
	low := []string{}
	for _, n := range s.GetNodes() {
		if n.GetDiskLow() {
			low = append(low, n.GetId())
		}
	}
	if len(low) > 0 {
		warn(std, []string{"the disk of " + strings.Join(low, ", ") + " is nearly full; a partition refuses " +
			"publishes if most of its replicas are on such disks or down, so make room now, and before any restart"})
	}
	return low
}

// clusterLacks says what is missing from a cluster, "" is nothing, and how the node sees it that
// knows most. One that came back empty knows of no group, and a majority of such have lost
// what there was: they answer, and yet nothing is complete.
// Every node is asked, because only a group's leader knows whether its replicas are complete.
func clusterLacks(ctx context.Context, cl *client.Client, view viewFunc, s *tapedeckv1.GetClusterResponse,
) (newest *tapedeckv1.GetClusterResponse, withoutStore []string, lack string) {
	withoutStore = []string{}
	var away, stalled, blank, incomplete []string
	var views []*tapedeckv1.GetClusterResponse
	var noRelay string
	complete := map[uint64]bool{}
	for _, n := range s.GetNodes() {
		seen, err := view(ctx, cl, n)
		if failure, ok := errors.AsType[*client.Error](err); ok && failure.Code == connect.CodeUnimplemented {
			noRelay = " (" + failure.Message + ")"
		}
		if err != nil {
			away = append(away, n.GetId())
			continue
		}
		if hasStalledDisk(seen) {
			stalled = append(stalled, n.GetId())
		} else {
			views = append(views, seen) // a node with a stalled disk would look like the end of a cut link
		}
		if seen.GetObjectStoreUnusable() {
			withoutStore = append(withoutStore, n.GetId())
		}
		if len(seen.GetGroups()) == 0 {
			blank = append(blank, n.GetId())
		} else if len(s.GetGroups()) == 0 || seen.GetMapVersion() > s.GetMapVersion() {
			s = seen
		}
		for _, g := range seen.GetGroups() {
			complete[g.GetId()] = complete[g.GetId()] || g.GetComplete()
		}
	}
	for _, g := range s.GetGroups() {
		if !complete[g.GetId()] {
			incomplete = append(incomplete, groupName(g))
		}
	}
	var out []string
	if len(away) > 0 {
		out = append(out, "no response from "+strings.Join(away, ", ")+noRelay)
	}
	if len(stalled) > 0 {
		out = append(out, "the disk of "+strings.Join(stalled, ", ")+" has stalled")
	}
	out = append(out, cutLinks(views)...)
	if len(blank) > 0 {
		out = append(out, "no cluster metadata yet on "+strings.Join(blank, ", "))
	}
	if n := len(incomplete); n > 0 {
		slices.SortFunc(incomplete, func(a, b string) int { // topics first
			return cmp.Or(strings.Count(b, "/")-strings.Count(a, "/"), strings.Compare(a, b))
		})
		names := slices.Compact(incomplete)
		some := strings.Join(names[:min(len(names), 5)], ", ")
		if len(names) > 5 {
			some += ", …"
		}
		out = append(out, fmt.Sprintf("%d of %s under-replicated: %s", n, cli.Count(len(s.GetGroups()), "group"), some))
	}
	return s, withoutStore, strings.Join(out, "; ")
}

// cutLinks describes the nodes that responded to the command, but that another node cannot reach.
// A leader does not notice a cut link between its followers, which would have no quorum without it.
func cutLinks(views []*tapedeckv1.GetClusterResponse) (cuts []string) {
	responded := map[string]bool{}
	for _, view := range views {
		responded[view.GetSelf()] = true
	}
	for _, view := range views {
		var unreachable []string
		for _, n := range view.GetNodes() {
			if responded[n.GetId()] && !n.GetReachable() {
				unreachable = append(unreachable, n.GetId())
			}
		}
		if len(unreachable) > 0 {
			cuts = append(cuts, view.GetSelf()+" cannot reach "+strings.Join(unreachable, ", "))
		}
	}
	return cuts
}
