package services

import (
	"context"
	"slices"
	"sync"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/diagnosis"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/access"
)

// refusalsTimeout is how long a description waits for the other nodes' refusals.
const refusalsTimeout = time.Second

// RecordRefusal notes an error that ends the consumer of ctx. It finds the subscription by the cause's Pub/Sub name,
// or for a share consumer by its group and topic.
func (d *Dispatcher) RecordRefusal(ctx context.Context, c RefusalCause, isShare bool, client call.ClientInfo) {
	found := make(chan string, 1)
	if d.Engine.Inspect(d.Engine.Context(), func(shard *core.Shard) { found <- refusedAt(shard.Catalog(), c, isShare) }) {
		c.Subscription = <-found
	}
	if s := access.SessionOf(ctx); s != nil {
		client.Principal = s.Principal
	}
	d.Refusals.Record("refused a consumer", c, client)
}

// refusedAt returns the reference of a refused consumer's subscription, or "". The catalog may be nil.
func refusedAt(catalog call.Catalog, c RefusalCause, isShare bool) string {
	if catalog == nil {
		return ""
	}
	if isShare && c.Topic != "" {
		return model.ShareSubscriptionRef(catalog, c.Group, c.Topic)
	}
	if s, exists := catalog.SubscriptionByAlias(c.PubSubName); exists {
		return s.Ref()
	}
	return ""
}

// Rules returns the caller's rules as this node knows them. Without authentication they allow everything.
func (d *Dispatcher) Rules(ctx context.Context) (auth.Rules, *model.Error) {
	if !d.Guard.Enabled() {
		return auth.Rules{{Permission: auth.Admin}}, nil
	}
	s := access.SessionOf(ctx)
	if s == nil {
		return nil, model.Errorf(model.Unauthenticated, "the request was not authenticated")
	}
	result, err := d.Call(ctx, &call.CheckAccess{Action: "Rules"}, 0)
	if err != nil {
		return nil, err
	}
	return result.(*auth.Policy).RulesOf(s.Caller), nil
}

// allRefusals returns the refusals of the nodes that respond in time.
func (d *Dispatcher) allRefusals(ctx context.Context) []*tapedeckv1.ConsumerRefusal {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	return slices.Concat(d.peerRefusals.List(ctx, d.fetchRefusals), d.Refusals.List())
}

// fetchRefusals asks the other nodes, unless the cluster has only native clients and no quotas.
func (d *Dispatcher) fetchRefusals() []*tapedeckv1.ConsumerRefusal {
	ctx, cancel := context.WithTimeout(d.Engine.Context(), refusalsTimeout)
	defer cancel()
	if !d.ServesPubSub && !d.Guard.Enabled() && !d.clusterServesKafka(ctx) {
		return nil
	}
	result, err := d.Engine.Submit(ctx, &call.GetCluster{Group: model.MetaGroup}, 0)
	if err != nil {
		return nil
	}
	nodes, cluster := result.(*call.GetClusterResult).Nodes, d.Engine.ClusterID(ctx)
	lists := make([][]*tapedeckv1.ConsumerRefusal, len(nodes))
	var asking sync.WaitGroup
	for i, n := range nodes {
		if n.ID == d.Engine.ID() || !n.Reachable {
			continue
		}
		asking.Go(func() {
			req := &tapedeckv1.GetClusterRequest{IdentityOnly: true, Refusals: true}
			view, err := d.Directory.GetCluster(ctx, n.Address, n.ID, req)
			if err == nil && view.GetSelf() == string(n.ID) && view.GetClusterId() == cluster {
				lists[i] = view.GetRefusals()
			}
		})
	}
	asking.Wait()
	return slices.Concat(lists...)
}

func (d *Dispatcher) clusterServesKafka(ctx context.Context) bool {
	serves := make(chan bool, 1)
	return d.Engine.Inspect(ctx, func(shard *core.Shard) {
		serves <- shard.Catalog() != nil && len(model.BrokersOf(shard.Catalog())) > 0
	}) && <-serves
}

// reportRefusals responds to another node's fetchRefusals.
func (d *Dispatcher) reportRefusals(ctx context.Context) (*tapedeckv1.GetClusterResponse, error) {
	if err := d.Guard.CheckAccess(ctx, auth.Monitor, "GetCluster"); err != nil {
		return nil, d.WireError(err)
	}
	view, err := d.identify(ctx)
	if err != nil {
		return nil, err
	}
	view.Refusals = d.Refusals.List()
	return view, nil
}

// visibleRefusals returns the selected refusals as the caller may see them, and the newest for a diagnosis.
func (d *Dispatcher) visibleRefusals(ctx context.Context, selected []*tapedeckv1.ConsumerRefusal,
) ([]*tapedeckv1.ConsumerRefusal, *diagnosis.Refusal) {
	if len(selected) == 0 {
		return nil, nil
	}
	rules, _ := d.Rules(ctx) // without any, the caller sees least
	redactRefusals(selected, rules)
	newest := &diagnosis.Refusal{Reason: selected[0].GetReason(), Age: selected[0].GetAge().AsDuration()}
	if isForUnknownName(selected[0]) {
		newest.UnknownName = selected[0].GetPubsubName()
	}
	return selected, newest
}

// describeRefusals adds a subscription's refusals to its description.
func (d *Dispatcher) describeRefusals(
	ctx context.Context, r *call.GetSubscriptionResult, out *tapedeckv1.GetSubscriptionResponse,
) {
	all := d.allRefusals(ctx)
	list, newest := d.visibleRefusals(ctx, refusalsOfSubscription(all, &r.Subscription))
	throttles := throttlesOfSubscription(all, r.Subscription.Ref())
	if newest == nil && len(throttles) == 0 {
		return
	}
	found := withThrottle(diagnosis.Of(r), throttles)
	if newest != nil {
		found = newest.AmendSubscription(found, r)
	}
	out.Refusals = list
	out.Diagnosis = fromDiagnosis(found)
}

// groupRefusals is visibleRefusals for a group that the caller may see. It need not exist.
func (d *Dispatcher) groupRefusals(ctx context.Context, group string,
) ([]*tapedeckv1.ConsumerRefusal, *diagnosis.Refusal) {
	return d.visibleRefusals(ctx, refusalsOfGroup(d.allRefusals(ctx), group))
}
