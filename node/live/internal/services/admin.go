package services

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"connectrpc.com/connect/v2"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// admin serves AdminService.
type admin struct{ *Dispatcher }

// change asks meta for a change and returns the map version that knows it.
func (n admin) change(ctx context.Context, req call.Request) (uint64, error) {
	done, err := askFor[*call.Done](ctx, n.Dispatcher, &call.Admin{Request: req})
	if err != nil {
		return 0, err
	}
	return done.MapVersion, nil
}

// CreateTopic implements AdminService.
func (n admin) CreateTopic(
	ctx context.Context, req *tapedeckv1.CreateTopicRequest,
) (*tapedeckv1.CreateTopicResponse, error) {
	c, failure := toCreateTopic(req)
	cleanup, invalid := toCleanup(req.GetCleanup())
	if failure = cmp.Or(failure, invalid); failure != nil {
		return nil, n.WireError(failure)
	}
	version, err := n.change(ctx, withCleanup(c, cleanup))
	// The refusal comes first, because a node that is catching up counts too few nodes.
	mayLackNodes := c.Settings.Replicas == 0 && connect.CodeOf(err) == connect.CodeFailedPrecondition
	if n.AllowSingleReplica && mayLackNodes && n.NodeCount() < model.DefaultReplicas {
		c.Settings.Replicas = 1
		version, err = n.change(ctx, withCleanup(c, cleanup))
	}
	if err != nil {
		return nil, err
	}
	return &tapedeckv1.CreateTopicResponse{MapVersion: version,
		Warnings: n.changeWarnings(ctx, c.Name, c.Settings, cleanup)}, nil
}

// GetTopic implements AdminService.
func (n admin) GetTopic(ctx context.Context, req *tapedeckv1.GetTopicRequest) (*tapedeckv1.GetTopicResponse, error) {
	c := &call.GetTopic{Name: req.GetTopic()}
	if req.GetTime() != nil {
		at, failure := moment("time", req.GetTime())
		if failure != nil {
			return nil, n.WireError(failure)
		}
		c.Locate = &model.Start{Kind: model.StartTime, Time: at}
	}
	if req.GetEventTime() != nil {
		at, failure := moment("event_time", req.GetEventTime())
		if c.Locate != nil { // clients of 0.7.0 probe for this error
			failure = model.Invalid("event_time", "cannot be combined with time")
		}
		if failure != nil {
			return nil, n.WireError(failure)
		}
		c.Locate = &model.Start{Kind: model.StartEventTime, Time: at}
	}
	return respond(ctx, n.Dispatcher, c, n.fromGetTopic)
}

// ListTopics implements AdminService.
func (n admin) ListTopics(
	ctx context.Context, req *tapedeckv1.ListTopicsRequest,
) (*tapedeckv1.ListTopicsResponse, error) {
	c := &call.ListTopics{Page: CatalogPage[model.Topic](req, "topics", topicsByName{})}
	r, err := askFor[*call.ListTopicsResult](ctx, n.Dispatcher, c)
	if err != nil {
		return nil, err
	}
	topics, next, failure := Page(req, "topics", r.Topics, topicsByName{}.Key)
	out := &tapedeckv1.ListTopicsResponse{NextPageToken: next}
	for i := range topics {
		out.Topics = append(out.Topics, fromTopic(&topics[i]))
	}
	return out, n.WireError(failure)
}

// UpdateTopic implements AdminService.
func (n admin) UpdateTopic(
	ctx context.Context, req *tapedeckv1.UpdateTopicRequest,
) (*tapedeckv1.UpdateTopicResponse, error) {
	c, failure := toUpdateTopic(req)
	cleanup, invalid := toCleanup(req.GetCleanup())
	if cleanup != (model.Cleanup{}) && req.Replicas != nil {
		invalid = model.Invalid("replicas", "cannot be changed together with compaction settings; send two updates")
	}
	if failure = cmp.Or(failure, invalid); failure != nil {
		return nil, n.WireError(failure)
	}
	update := &call.Admin{Request: withCleanup(topicUpdate(c), cleanup), Force: req.GetForce()}
	done, err := askFor[*call.Done](ctx, n.Dispatcher, update)
	if err != nil {
		return nil, err
	}
	return &tapedeckv1.UpdateTopicResponse{MapVersion: done.MapVersion,
		Warnings: n.changeWarnings(ctx, c.Name, c.Settings, cleanup)}, nil
}

// DeleteTopic implements AdminService.
func (n admin) DeleteTopic(
	ctx context.Context, req *tapedeckv1.DeleteTopicRequest,
) (*tapedeckv1.DeleteTopicResponse, error) {
	version, err := n.change(ctx, &call.DeleteTopic{Name: req.GetTopic(), Force: req.GetForce()})
	return &tapedeckv1.DeleteTopicResponse{MapVersion: version}, err
}

// CreateSubscription implements AdminService.
func (n admin) CreateSubscription(
	ctx context.Context, req *tapedeckv1.CreateSubscriptionRequest,
) (*tapedeckv1.CreateSubscriptionResponse, error) {
	return translate(ctx, n.Dispatcher, req, toCreateSubscription,
		func(r *call.CreateSubscriptionCallResult) *tapedeckv1.CreateSubscriptionResponse {
			return &tapedeckv1.CreateSubscriptionResponse{SubscriptionId: uint64(r.Subscription.ID),
				Warnings: append(outageWarnings(&r.Subscription.Settings), n.listenerWarnings(ctx, &r.Subscription.Settings)...)}
		})
}

// GetSubscription implements AdminService.
func (n admin) GetSubscription(
	ctx context.Context, req *tapedeckv1.GetSubscriptionRequest,
) (*tapedeckv1.GetSubscriptionResponse, error) {
	r, err := askFor[*call.GetSubscriptionResult](ctx, n.Dispatcher,
		&call.GetSubscription{Subscription: req.GetSubscription(), GivenUp: req.GetIncludeGivenUp()})
	if err != nil {
		return nil, err
	}
	keep, err := n.retentionOf(ctx, r)
	if err != nil {
		return nil, err
	}
	out := n.fromGetSubscription(r, keep, time.Now())
	addGivenUp(out, r.Description.GivenUp)
	n.describeRefusals(ctx, r, out)
	n.describePush(ctx, r, out)
	out.DeadLetterBacklog = n.deadLetterBacklog(ctx, &r.Subscription)
	mentionDeadLetters(out)
	return out, nil
}

// retentionOf is the retention of a subscription's topic; zero if nobody needs it.
func (n admin) retentionOf(ctx context.Context, r *call.GetSubscriptionResult) (retentionLimits, error) {
	if !slices.ContainsFunc(r.Partitions, func(p call.SubscriptionPartition) bool { return p.OldestTime != 0 }) {
		return retentionLimits{}, nil
	}
	found, err := askFor[*call.ListTopicsResult](ctx, n.Dispatcher,
		&call.ListTopics{IDs: &[]model.TopicID{r.Subscription.Topic}})
	if err != nil || len(found.Topics) == 0 {
		return retentionLimits{}, err
	}
	return retentionOfTopic(&found.Topics[0]), nil
}

// ListSubscriptions implements AdminService.
func (n admin) ListSubscriptions(
	ctx context.Context, req *tapedeckv1.ListSubscriptionsRequest,
) (*tapedeckv1.ListSubscriptionsResponse, error) {
	list := "subscriptions/" + req.GetTopic()
	c := &call.ListSubscriptions{Topic: req.GetTopic(),
		Page: CatalogPage[model.Subscription](req, list, subscriptionsByName{})}
	r, err := askFor[*call.ListSubscriptionsResult](ctx, n.Dispatcher, c)
	if err != nil {
		return nil, err
	}
	subscriptions, next, failure := Page(req, list, r.Subscriptions, subscriptionsByName{}.Key)
	out := &tapedeckv1.ListSubscriptionsResponse{NextPageToken: next}
	for i := range subscriptions {
		out.Subscriptions = append(out.Subscriptions, fromSubscription(&subscriptions[i]))
	}
	return out, n.WireError(failure)
}

// UpdateSubscription implements AdminService.
func (n admin) UpdateSubscription(
	ctx context.Context, req *tapedeckv1.UpdateSubscriptionRequest,
) (*tapedeckv1.UpdateSubscriptionResponse, error) {
	c, failure := toUpdateSubscription(req)
	if failure != nil {
		return nil, n.WireError(failure)
	}
	var update call.Request = c
	if req.PushSource != nil {
		update = &call.WithOptions{Request: c, Options: pushSourceOptions(req.GetPushSource())}
	}
	version, err := n.change(ctx, update)
	if err != nil {
		return nil, err
	}
	warnings := append(n.updateWarnings(ctx, c), n.listenerWarnings(ctx, &c.Settings)...)
	return &tapedeckv1.UpdateSubscriptionResponse{MapVersion: version, Warnings: warnings}, nil
}

// DeleteSubscription implements AdminService.
func (n admin) DeleteSubscription(
	ctx context.Context, req *tapedeckv1.DeleteSubscriptionRequest,
) (*tapedeckv1.DeleteSubscriptionResponse, error) {
	version, err := n.change(ctx, &call.DeleteSubscription{Subscription: req.GetSubscription()})
	return &tapedeckv1.DeleteSubscriptionResponse{MapVersion: version}, err
}

// GetCluster implements AdminService.
func (n admin) GetCluster(
	ctx context.Context, req *tapedeckv1.GetClusterRequest,
) (*tapedeckv1.GetClusterResponse, error) {
	if err := checkAlarmScope(req); err != nil {
		return nil, n.WireError(err)
	}
	switch {
	case req.GetPushSubscriptionId() != 0 && req.GetNode() != "":
		return nil, n.WireError(model.Invalid("push_subscription_id", "cannot be used with node"))
	case req.GetRefusals() && (!req.GetIdentityOnly() || req.GetNode() != ""):
		return nil, n.WireError(model.Invalid("refusals", "requires identity_only, and cannot be used with node"))
	case req.GetRefusals():
		return n.reportRefusals(ctx)
	case req.GetPushSubscriptionId() != 0:
		return n.reportPush(ctx, req.GetPushSubscriptionId())
	case req.GetNode() != "" && req.GetNode() != string(n.Engine.ID()):
		return n.relayGetCluster(ctx, req)
	case req.GetIdentityOnly():
		return n.identify(ctx)
	}
	r, err := askFor[*call.GetClusterResult](ctx, n.Dispatcher, &call.GetCluster{})
	if err != nil {
		return nil, err
	}
	// The names come from this node's copy of the catalog, which is there during an outage too.
	names := make(chan map[model.TopicID]string, 1)
	var topics map[model.TopicID]string
	found := make(chan clusterConditions, 1)
	var conditions clusterConditions
	var losses atomic.Uint32
	var access atomic.Pointer[accessStatus]
	access.Store(&accessStatus{})
	if n.Engine.Inspect(ctx, func(shard *core.Shard) {
		losses.Store(uint32(new(shard.Recovery()).RecoveredGroups()))
		access.Store(accessStatusOf(shard))
		names <- topicNames(shard.Catalog())
		found <- conditionsOf(shard)
	}) {
		topics = <-names
		conditions = <-found
	}
	view := fromCluster(r, topics)
	conditions.mark(view)
	view.RecoveryLosses = losses.Load()
	view.AccessSuspended = access.Load().suspended
	view.AccessCurrentTime = wall(access.Load().currentAt)
	view.Push = &tapedeckv1.NodePush{Allowlist: n.Push.Allowlist()}
	if usage := n.Engine.DiskUsage(); usage != nil {
		view.DiskUsage = &tapedeckv1.DiskUsage{FreeBytes: usage.FreeBytes, SizeBytes: usage.SizeBytes}
	}
	n.addAlarms(ctx, view, req.GetAlarmScope())
	return n.forClients(ctx, view), nil
}

func topicNames(catalog call.Catalog) map[model.TopicID]string {
	names := map[model.TopicID]string{}
	if catalog != nil {
		for _, t := range catalog.Topics() {
			names[t.ID] = t.Name
		}
	}
	return names
}

// CreateSnapshot implements AdminService.
func (n admin) CreateSnapshot(
	ctx context.Context, req *tapedeckv1.CreateSnapshotRequest,
) (*tapedeckv1.CreateSnapshotResponse, error) {
	r, err := askFor[*call.SnapshotsResult](ctx, n.Dispatcher,
		&call.Snapshot{Subscription: req.GetSubscription(), Name: req.GetName()})
	if err != nil {
		return nil, err
	}
	return &tapedeckv1.CreateSnapshotResponse{Snapshot: fromSnapshots(r.Snapshots)[0]}, nil
}

// ListSnapshots implements AdminService.
func (n admin) ListSnapshots(
	ctx context.Context, req *tapedeckv1.ListSnapshotsRequest,
) (*tapedeckv1.ListSnapshotsResponse, error) {
	r, err := askFor[*call.SnapshotsResult](ctx, n.Dispatcher, &call.ListSnapshots{Subscription: req.GetSubscription()})
	if err != nil {
		return nil, err
	}
	snapshots, next, failure := Page(req, "snapshots/"+req.GetSubscription(), r.Snapshots,
		func(s *call.CursorSnapshot) string { return s.Name })
	out := &tapedeckv1.ListSnapshotsResponse{Snapshots: fromSnapshots(snapshots), NextPageToken: next}
	return out, n.WireError(failure)
}

// DeleteSnapshot implements AdminService.
func (n admin) DeleteSnapshot(
	ctx context.Context, req *tapedeckv1.DeleteSnapshotRequest,
) (*tapedeckv1.DeleteSnapshotResponse, error) {
	_, err := askFor[*call.SnapshotsResult](ctx, n.Dispatcher,
		&call.Snapshot{Subscription: req.GetSubscription(), Name: req.GetName(), Forget: true})
	return &tapedeckv1.DeleteSnapshotResponse{}, err
}

func fromSnapshots(list []call.CursorSnapshot) (out []*tapedeckv1.Snapshot) {
	for i := range list {
		s := &tapedeckv1.Snapshot{Name: list[i].Name, CreateTime: wall(list[i].Created)}
		for _, c := range list[i].Cursors {
			s.Cursors = append(s.Cursors, &tapedeckv1.SeekCursor{Partition: uint32(c.Partition), Cursor: uint64(c.Offset)})
		}
		out = append(out, s)
	}
	return out
}

// MovePartition implements AdminService.
func (n admin) MovePartition(
	ctx context.Context, req *tapedeckv1.MovePartitionRequest,
) (*tapedeckv1.MovePartitionResponse, error) {
	_, err := n.change(ctx, &call.MovePartition{
		Topic: req.GetTopic(), Partition: model.Partition(req.GetPartition()),
		From: model.NodeID(req.GetFromNode()), To: model.NodeID(req.GetToNode()),
	})
	return &tapedeckv1.MovePartitionResponse{}, err
}

// TransferLeader implements AdminService.
func (n admin) TransferLeader(
	ctx context.Context, req *tapedeckv1.TransferLeaderRequest,
) (*tapedeckv1.TransferLeaderResponse, error) {
	_, err := askFor[*call.Empty](ctx, n.Dispatcher, &call.TransferPartition{
		Topic: req.GetTopic(), Partition: model.Partition(req.GetPartition()), To: model.NodeID(req.GetToNode()),
	})
	return &tapedeckv1.TransferLeaderResponse{}, err
}

// DrainNode implements AdminService.
func (n admin) DrainNode(ctx context.Context, req *tapedeckv1.DrainNodeRequest) (*tapedeckv1.DrainNodeResponse, error) {
	_, err := n.change(ctx, &call.DrainNode{Node: model.NodeID(req.GetNode()), Undo: req.GetUndo()})
	return &tapedeckv1.DrainNodeResponse{}, err
}

// RemoveNode implements AdminService.
func (n admin) RemoveNode(
	ctx context.Context, req *tapedeckv1.RemoveNodeRequest,
) (*tapedeckv1.RemoveNodeResponse, error) {
	_, err := n.change(ctx, &call.RemoveNode{Node: model.NodeID(req.GetNode())})
	return &tapedeckv1.RemoveNodeResponse{}, err
}

// RebuildNode implements AdminService.
func (n admin) RebuildNode(
	ctx context.Context, req *tapedeckv1.RebuildNodeRequest,
) (*tapedeckv1.RebuildNodeResponse, error) {
	_, err := n.change(ctx, &call.RebuildNode{Node: model.NodeID(req.GetNode())})
	return &tapedeckv1.RebuildNodeResponse{}, err
}
