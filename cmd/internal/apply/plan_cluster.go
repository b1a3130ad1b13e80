package apply

import (
	"context"
	"fmt"
	"net/url"
	"slices"

	"connectrpc.com/connect/v2"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/internal/egress"
)

// checkCluster checks the changes against the cluster's nodes, and for a monitor its version and push allowlist.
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
	version := max(compat.V1, compat.Version(cluster.GetClusterVersion()))
	for _, c := range p.Changes {
		if c.definition == nil {
			continue
		}
		if feature := call.FeatureOf(c.definition); isMonitor && feature.Since > version {
			p.found.addf(c.at, "%s needs cluster version %d, but the cluster is at version %d; "+
				"install this release on every node, then run: tapedeck cluster upgrade", feature.Name, feature.Since, version)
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
	return p.checkPushIsComparable(ctx, cl)
}

// checkPushIsComparable refuses to set push settings through a node that could not compare them afterwards, because
// the files would then apply only once.
func (p *planner) checkPushIsComparable(ctx context.Context, cl *client.Client) error {
	affected := slices.DeleteFunc(slices.Clone(p.Changes), func(c *Change) bool {
		want := p.files.subscriptions[c.Name].spec
		return c.Kind != subscriptions.noun || want.Push.URL == "" || !want.needsNewerNode()
	})
	if len(affected) == 0 {
		return nil
	}
	// Release 0.6.0 added this call, and refuses an empty request before it checks permissions or writes an audit record.
	_, err := cl.SkipMessage(ctx, &tapedeckv1.SkipMessageRequest{})
	switch {
	case hasCode(err, connect.CodeUnimplemented):
		for _, c := range affected {
			p.refuseOlderNode(c.at, c.Name)
		}
	case err != nil && !hasCode(err, connect.CodeInvalidArgument):
		return fmt.Errorf("find the node's release: %w", err)
	}
	return nil
}

func (p *planner) refuseOlderNode(at source, ref string) {
	p.found.addf(at, "comparing the push settings of %s needs a node of release 0.6.0 or later; "+
		"install this release on every node", ref)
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
