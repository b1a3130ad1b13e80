package pubsub

import (
	"cmp"
	"context"
	"slices"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live"
)

const defaultPageSize, maxPageSize = 100, 1000

// boundedPage applies the default and the maximum to a request's page size.
type boundedPage struct{ live.PageRequest }

func (r boundedPage) GetPageSize() int32 {
	return min(cmp.Or(r.PageRequest.GetPageSize(), defaultPageSize), maxPageSize)
}

// page returns the requested page of items, in name order, and the next page's token.
func page[T any](req live.PageRequest, list string, items []T, name func(*T) string) ([]T, string, error) {
	items, next, err := live.Page(boundedPage{req}, list, items, name)
	switch {
	case err != nil:
		return nil, "", err
	case next == nil:
		return items, "", nil
	}
	return items, *next, nil
}

// catalogPage selects the items with a prefix that page needs for req.
func catalogPage[T any](req live.PageRequest, list, prefix string, order call.Order[T]) call.CatalogPage[T] {
	selected := live.CatalogPage(boundedPage{req}, list, order)
	selected.Prefix = prefix
	return selected
}

// topicsByName orders topics by their names in a project, or in nativeProject.
type topicsByName struct{ isNative bool }

func (o topicsByName) Key(t *model.Topic) string {
	switch {
	case t.Detached:
		return ""
	case o.isNative:
		return nativeTopicPrefix + t.Name
	}
	return topicName(t.Name, t.Labels.Get(topicLabel))
}

// byAlias orders the subscriptions or the snapshots by name.
type byAlias struct{ of collection }

func (o byAlias) Key(d *model.Subscription) string {
	if _, err := parseName("", d.Alias, o.of); err != nil {
		return ""
	}
	return d.Alias
}

func (s *server) listTopics(
	ctx context.Context, req *pubsubpb.ListTopicsRequest,
) (*pubsubpb.ListTopicsResponse, error) {
	order := topicsByName{isNative: req.GetProject() == nativeProject}
	if _, err := parseProject("project", req.GetProject()); err != nil && !order.isNative {
		return nil, err
	}
	prefix := req.GetProject() + "/topics/"
	c := &call.ListTopics{Page: catalogPage[model.Topic](req, prefix, prefix, order)}
	found, err := submit[*call.ListTopicsResult](ctx, s, c)
	if err != nil {
		return nil, err
	}
	list, next, err := page(req, prefix, found.Topics, order.Key)
	out := &pubsubpb.ListTopicsResponse{NextPageToken: next}
	for i := range list {
		out.Topics = append(out.Topics, topicProto(order.Key(&list[i]), &list[i]))
	}
	return out, err
}

// pageOfProject returns a page of a project's subscriptions or snapshots.
func (s *server) pageOfProject(
	ctx context.Context, req live.PageRequest, project string, c collection,
) ([]model.Subscription, string, error) {
	if _, err := parseProject("project", project); err != nil {
		return nil, "", err
	}
	prefix, order := project+"/"+string(c)+"/", byAlias{c}
	found, err := submit[*call.ListSubscriptionsResult](ctx, s,
		&call.ListSubscriptions{Page: catalogPage[model.Subscription](req, prefix, prefix, order)})
	if err != nil {
		return nil, "", err
	}
	return page(req, prefix, found.Subscriptions, order.Key)
}

// pageOfTopic returns a page of the names of a topic's subscriptions or snapshots.
func (s *server) pageOfTopic(
	ctx context.Context, req live.PageRequest, topic string, c collection,
) ([]string, string, error) {
	native, err := nativeTopic("topic", topic)
	if err != nil {
		return nil, "", err
	}
	list := topic + "/" + string(c)
	found, err := submit[*call.ListSubscriptionsResult](ctx, s,
		&call.ListSubscriptions{Topic: native, Page: catalogPage[model.Subscription](req, list, "", byAlias{c})})
	if err != nil {
		return nil, "", err
	}
	var names []string
	for _, d := range found.Subscriptions {
		names = append(names, d.Alias)
	}
	return page(req, list, names, func(name *string) string { return *name })
}

func (s *server) listSubscriptions(
	ctx context.Context, req *pubsubpb.ListSubscriptionsRequest,
) (*pubsubpb.ListSubscriptionsResponse, error) {
	list, next, err := s.pageOfProject(ctx, req, req.GetProject(), subscriptions)
	if err != nil {
		return nil, err
	}
	out := &pubsubpb.ListSubscriptionsResponse{NextPageToken: next}
	if len(list) == 0 {
		return out, nil
	}
	ids := make([]model.TopicID, len(list))
	for i := range list {
		ids[i] = list[i].Topic
	}
	slices.Sort(ids)
	found, err := submit[*call.ListTopicsResult](ctx, s, &call.ListTopics{IDs: new(slices.Compact(ids))})
	if err != nil {
		return nil, err
	}
	byID := map[model.TopicID]*model.Topic{}
	for i := range found.Topics {
		byID[found.Topics[i].ID] = &found.Topics[i]
	}
	for i := range list {
		out.Subscriptions = append(out.Subscriptions, subscriptionProto(&list[i], byID[list[i].Topic]))
	}
	return out, nil
}

func (s *server) listSnapshots(
	ctx context.Context, req *pubsubpb.ListSnapshotsRequest,
) (*pubsubpb.ListSnapshotsResponse, error) {
	list, next, err := s.pageOfProject(ctx, req, req.GetProject(), snapshots)
	out := &pubsubpb.ListSnapshotsResponse{NextPageToken: next}
	for i := range list {
		out.Snapshots = append(out.Snapshots, snapshotProto(&list[i]))
	}
	return out, err
}

func (s *server) listTopicSubscriptions(
	ctx context.Context, req *pubsubpb.ListTopicSubscriptionsRequest,
) (*pubsubpb.ListTopicSubscriptionsResponse, error) {
	names, next, err := s.pageOfTopic(ctx, req, req.GetTopic(), subscriptions)
	return &pubsubpb.ListTopicSubscriptionsResponse{Subscriptions: names, NextPageToken: next}, err
}

func (s *server) listTopicSnapshots(
	ctx context.Context, req *pubsubpb.ListTopicSnapshotsRequest,
) (*pubsubpb.ListTopicSnapshotsResponse, error) {
	names, next, err := s.pageOfTopic(ctx, req, req.GetTopic(), snapshots)
	return &pubsubpb.ListTopicSnapshotsResponse{Snapshots: names, NextPageToken: next}, err
}
