package services

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/diagnosis"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/egress"
	"github.com/tapedeck/tapedeck/node/live/internal/access"
)

// pushStatusTimeout is how long a description waits for the other nodes.
const pushStatusTimeout = time.Second

func toPush(c *tapedeckv1.PushConfig) (model.Push, *model.Error) {
	if c == nil {
		return model.Push{}, nil
	}
	p := model.Push{URL: model.PushURL(c.GetUrl()), Secret: model.PushSecret(c.GetSigningSecret()),
		Format: model.PushFormat(min(uint32(c.GetFormat()), math.MaxUint8)), Concurrency: c.GetConcurrency()}
	switch {
	case p.URL == model.NoPush || p.Secret == model.NoSecret:
		return p, model.Invalid("push", `has "-" as its URL or signing secret`)
	case c.Url == nil && c.SigningSecret == nil && c.ContentType == nil && p == model.Push{}:
		return p, model.Invalid("push", "is empty; set url, which is the empty string to end push delivery")
	}
	if c.Url != nil {
		p.URL = cmp.Or(p.URL, model.NoPush)
	}
	if c.SigningSecret != nil && p.URL != model.NoPush {
		p.Secret = cmp.Or(p.Secret, model.NoSecret)
	}
	return p, nil
}

func fromPush(s *model.Subscription) *tapedeckv1.PushSettings {
	p := s.Settings.Push
	if p.URL == "" {
		return nil
	}
	return &tapedeckv1.PushSettings{Url: string(p.URL), Format: tapedeckv1.PushFormat(p.Format),
		Concurrency: p.Concurrency, Signed: p.Secret != "", Principal: p.Principal,
		SigningSecretDigest: egress.SecretDigest(s.ID, p.Secret), Restored: &p.Restored,
		ContentType: s.Settings.PushContentType}
}

// checkPush refuses a call that sets an endpoint which this node would not post to. A caller that
// may manage nothing learns nothing about the allowlist; the gateway denies its call.
func (d *Dispatcher) checkPush(ctx context.Context, c call.Client) *model.Error {
	endpoint := call.PushOf(c).URL
	if !endpoint.IsSet() {
		return nil
	}
	refusal := d.Push.CheckURL(endpoint)
	s := access.SessionOf(ctx)
	if refusal == nil || s == nil {
		return refusal
	}
	policy, err := d.Guard.Ask(ctx, &call.CheckAccess{Action: "CheckPushURL"}, 0)
	if err != nil {
		return err
	}
	manages := func(r auth.Rule) bool { return r.Permission == auth.Manage || r.Permission == auth.Admin }
	if slices.ContainsFunc(policy.(*auth.Policy).RulesOf(s.Caller), manages) {
		return d.Guard.Refuse(ctx, c, refusal)
	}
	return nil
}

// describePush sets the push status, and the diagnosis if the worker is blocked. It adds the coordinator's state to
// the worker's, because to a worker, a pause looks like an idle topic.
func (d *Dispatcher) describePush(
	ctx context.Context, r *call.GetSubscriptionResult, out *tapedeckv1.GetSubscriptionResponse,
) {
	if r.Subscription.Settings.Push.URL == "" {
		out.PushStatus = keptPushStatus(r.Subscription.Settings.Push)
		return
	}
	status, health := d.workerStatus(ctx, &r.Subscription), &r.Description.Health
	state := status.GetState()
	isDelivering := state == tapedeckv1.PushState_PUSH_STATE_ACTIVE || state == tapedeckv1.PushState_PUSH_STATE_FAILING
	hasBacklog := slices.ContainsFunc(r.Partitions, func(p call.SubscriptionPartition) bool { return p.Lag > 0 })
	switch {
	case state == tapedeckv1.PushState_PUSH_STATE_BLOCKED:
		// Its reason outlasts a pause.
		out.Diagnosis = fromDiagnosis(diagnosis.WithPush(r, status.GetReason()))
	case health.Pause.Paused:
		// PUSH_STATE_PAUSED would mean that the endpoint is down.
		status.State = tapedeckv1.PushState_PUSH_STATE_BLOCKED
		status.Reason = "the subscription is paused"
		status.NextProbeTime = nil
	case isDelivering && hasBacklog && health.Breaker.State == call.BreakerOpen:
		status.State = tapedeckv1.PushState_PUSH_STATE_PAUSED
		status.Reason = "the circuit breaker is open"
	}
	out.PushStatus = status
}

// keptPushStatus describes the push settings of a pull subscription, or returns nil if it has none. They are not
// among its settings, because clients take a subscription with PushSettings for one that posts.
func keptPushStatus(p model.Push) *tapedeckv1.PushStatus {
	if p == (model.Push{}) {
		return nil
	}
	kept := fmt.Sprintf("the format and a concurrency of %d", p.Concurrency)
	if p.Secret != "" {
		kept = "the signing secret, " + kept
	}
	return &tapedeckv1.PushStatus{State: tapedeckv1.PushState_PUSH_STATE_BLOCKED,
		Reason: "a Pub/Sub client has removed the endpoint; the next one gets " + kept}
}

// workerStatus asks every node, because one has the worker and any other may get it after a failover.
func (d *Dispatcher) workerStatus(ctx context.Context, s *model.Subscription) *tapedeckv1.PushStatus {
	timeout := pushStatusTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	status := &tapedeckv1.PushStatus{Reason: "the coordinator's leader did not report; try again"}
	result, err := d.Engine.Submit(ctx, &call.GetCluster{Group: s.Coordinator}, 0)
	if err != nil {
		return status
	}
	cluster := result.(*call.GetClusterResult)
	views := make([]*tapedeckv1.NodePush, len(cluster.Nodes))
	var asking sync.WaitGroup
	for i, n := range cluster.Nodes {
		asking.Go(func() { views[i] = d.askNodePush(ctx, n, s.ID) })
	}
	asking.Wait()
	i := slices.IndexFunc(cluster.Groups, func(g call.GroupStatus) bool { return g.ID == s.Coordinator })
	reference, allowlist := d.Engine.ID(), d.Push.Allowlist()
	for k, view := range views {
		// A deposed leader can still have a worker, so the known leader's report wins.
		id := cluster.Nodes[k].ID
		if view.GetStatus() != nil && (status.GetNode() == "" || i >= 0 && cluster.Groups[i].Leader == id) {
			status, reference, allowlist = view.GetStatus(), id, view.GetAllowlist()
		}
	}
	for k, view := range views {
		switch id := cluster.Nodes[k].ID; {
		case view == nil:
			status.Warnings = append(status.Warnings, fmt.Sprintf("node %s did not report its --push-allow", id))
		case !slices.Equal(view.GetAllowlist(), allowlist):
			status.Warnings = append(status.Warnings,
				fmt.Sprintf("--push-allow of node %s differs from that of node %s", id, reference))
		}
	}
	return status
}

// askNodePush returns nil if the node does not respond.
func (d *Dispatcher) askNodePush(ctx context.Context, n call.NodeStatus, id model.SubscriptionID) *tapedeckv1.NodePush {
	if n.ID == d.Engine.ID() {
		return d.nodePush(ctx, id)
	}
	req := &tapedeckv1.GetClusterRequest{PushSubscriptionId: uint64(id)}
	view, err := d.Directory.GetCluster(ctx, n.Address, n.ID, req)
	if err != nil || view.GetSelf() != string(n.ID) || view.GetClusterId() != d.Engine.ClusterID(ctx) {
		return nil
	}
	return view.GetPush()
}

func (d *Dispatcher) nodePush(ctx context.Context, id model.SubscriptionID) *tapedeckv1.NodePush {
	return &tapedeckv1.NodePush{Allowlist: d.Push.Allowlist(), Status: d.Push.Status(ctx, id)}
}

// reportPush responds to another node's askNodePush.
func (d *Dispatcher) reportPush(ctx context.Context, id uint64) (*tapedeckv1.GetClusterResponse, error) {
	if err := d.Guard.CheckAccess(ctx, auth.Monitor, "GetCluster"); err != nil {
		return nil, d.WireError(err)
	}
	return &tapedeckv1.GetClusterResponse{Self: string(d.Engine.ID()), ClusterId: d.Engine.ClusterID(ctx),
		Push: d.nodePush(ctx, model.SubscriptionID(id))}, nil
}
