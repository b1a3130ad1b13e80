package pubsub

import (
	"cmp"
	"context"
	"slices"
	"strings"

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

func (s *server) listTopics(
	ctx context.Context, req *pubsubpb.ListTopicsRequest,
) (*pubsubpb.ListTopicsResponse, error) {
	name := func(t *model.Topic) string { return topicName(t.Name, t.Labels.Get(topicLabel)) }
	if req.GetProject() == nativeProject {
		name = func(t *model.Topic) string { return nativeTopicPrefix + t.Name }
	} else if _, err := parseProject("project", req.GetProject()); err != nil {
		return nil, err
	}
	all, err := submit[*call.ListTopicsResult](ctx, s, &call.ListTopics{})
	if err != nil {
		return nil, err
	}
	prefix := req.GetProject() + "/topics/"
	list := slices.DeleteFunc(all.Topics, func(t model.Topic) bool {
		return t.Detached || !strings.HasPrefix(name(&t), prefix)
	})
	list, next, err := page(req, prefix, list, name)
	out := &pubsubpb.ListTopicsResponse{NextPageToken: next}
	for i := range list {
		out.Topics = append(out.Topics, topicProto(name(&list[i]), &list[i]))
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
	all, err := submit[*call.ListSubscriptionsResult](ctx, s, &call.ListSubscriptions{})
	if err != nil {
		return nil, "", err
	}
	prefix := project + "/" + string(c) + "/"
	list := slices.DeleteFunc(all.Subscriptions, func(d model.Subscription) bool {
		return !strings.HasPrefix(d.Alias, prefix)
	})
	return page(req, prefix, list, func(d *model.Subscription) string { return d.Alias })
}

// pageOfTopic returns a page of the names of a topic's subscriptions or snapshots.
func (s *server) pageOfTopic(
	ctx context.Context, req live.PageRequest, topic string, c collection,
) ([]string, string, error) {
	native, err := nativeTopic("topic", topic)
	if err != nil {
		return nil, "", err
	}
	all, err := submit[*call.ListSubscriptionsResult](ctx, s, &call.ListSubscriptions{Topic: native})
	if err != nil {
		return nil, "", err
	}
	var names []string
	for _, d := range all.Subscriptions {
		if _, err := parseName("", d.Alias, c); err == nil {
			names = append(names, d.Alias)
		}
	}
	return page(req, topic+"/"+string(c), names, func(name *string) string { return *name })
}

func (s *server) listSubscriptions(
	ctx context.Context, req *pubsubpb.ListSubscriptionsRequest,
) (*pubsubpb.ListSubscriptionsResponse, error) {
	list, next, err := s.pageOfProject(ctx, req, req.GetProject(), subscriptions)
	if err != nil {
		return nil, err
	}
	all, err := submit[*call.ListTopicsResult](ctx, s, &call.ListTopics{})
	if err != nil {
		return nil, err
	}
	byID := map[model.TopicID]*model.Topic{}
	for i := range all.Topics {
		byID[all.Topics[i].ID] = &all.Topics[i]
	}
	out := &pubsubpb.ListSubscriptionsResponse{NextPageToken: next}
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
