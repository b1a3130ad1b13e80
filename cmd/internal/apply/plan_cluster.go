package apply

import (
	"context"
	"fmt"
	"net/url"
	"slices"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/internal/egress"
)

// checkCluster checks the changes against the cluster's nodes, and for a monitor its push allowlist.
func (p *planner) checkCluster(ctx context.Context, cl *client.Client) error {
	if len(p.Changes) == 0 {
		return nil
	}
	isMonitor := p.have.may(auth.Monitor, "")
	describe := cl.GetClusterIdentity
	if isMonitor {
		describe = cl.GetCluster
	}
	cluster, err := describe(ctx)
	if err != nil {
		return fmt.Errorf("describe the cluster: %w", err)
	}
	for _, c := range p.Changes {
		if c.definition == nil {
			continue
		}
		switch r := call.Unwrap(c.definition).(type) {
		case *call.CreateTopic:
			if c.Action == create || c.changes("replicas") || c.changes("partitions") {
				p.checkReplicas(c, r.Settings.Replicas, cluster)
			}
		case *call.CreateSubscription:
			if isMonitor && r.Settings.Push.URL != "" && c.changes("push-url") {
				p.checkEndpoint(c, r, cluster)
			}
		}
	}
	return nil
}

func (c *Change) changes(field string) bool {
	return slices.ContainsFunc(c.Differences, func(d Difference) bool { return d.Field == field })
}

func (p *planner) checkReplicas(c *Change, replicas uint32, cluster *tapedeckv1.GetClusterResponse) {
	var nodes uint32
	for _, n := range cluster.GetNodes() {
		if !n.GetDraining() && !n.GetLeaving() {
			nodes++
		}
	}
	if replicas > nodes {
		p.found.addf(c.at.of("replicas"), "topic %s needs %d nodes for its replicas, but the cluster has %d; "+
			"lower replicas, or add nodes", c.Name, replicas, nodes)
	}
}

func (p *planner) checkEndpoint(c *Change, r *call.CreateSubscription, cluster *tapedeckv1.GetClusterResponse) {
	allowlist, err := egress.Parse(cluster.GetPush().GetAllowlist())
	if err != nil {
		return // it has an entry of a later release, so the node decides
	}
	endpoint, _ := url.Parse(string(r.Settings.Push.URL)) // loadPush has checked it
	if !allowlist.MayPermit(endpoint.Hostname()) {
		p.found.addf(c.at.of("push-url"), "--push-allow of node %s does not permit %v", cluster.GetSelf(),
			r.Settings.Push.URL)
	}
}
