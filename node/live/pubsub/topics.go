package pubsub

import (
	"context"
	"errors"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

const day = 24 * time.Hour

var retentionRange = durationRange{least: 10 * time.Minute, most: 31 * day, unset: model.DefaultRetention}

// topicSettings converts the given fields of t, and adds their labels to patch.
func topicSettings(t *pubsubpb.Topic, fields fieldSet, patch *labelPatch) (settings model.TopicSettings, err error) {
	err = onlyFields(t, "name", "labels", "message_retention_duration", "message_storage_policy.")
	if err == nil && fields["labels"] {
		err = patch.replace(t.GetLabels())
	}
	if err == nil && fields["message_retention_duration"] {
		patch.setFlag(retentionLabel, t.GetMessageRetentionDuration() != nil)
		settings.RetentionTime, err = retentionRange.parse("message_retention_duration", t.GetMessageRetentionDuration())
	}
	return settings, err
}

func topicProto(name string, t *model.Topic) *pubsubpb.Topic {
	out := &pubsubpb.Topic{Name: name, Labels: visibleLabels(t.Labels), State: pubsubpb.Topic_ACTIVE}
	if t.Settings.RetentionTime != retentionRange.unset || t.Labels.Get(retentionLabel) != "" {
		out.MessageRetentionDuration = durationpb.New(t.Settings.RetentionTime)
	}
	return out
}

func (s *server) createTopic(ctx context.Context, t *pubsubpb.Topic) (*pubsubpb.Topic, error) {
	native, err := nativeTopic("name", t.GetName())
	if err != nil {
		return nil, err
	}
	patch := labelPatch{Options: call.Options{Exclusive: true}}
	patch.set(topicLabel, t.GetName())
	settings, err := topicSettings(t, fieldSet{"labels": true, "message_retention_duration": true}, &patch)
	if err != nil {
		return nil, err
	}
	settings.MaxMessageBytes = model.MaxLargeMessageBytes
	create := &call.CreateTopic{Name: native, Partitions: s.config.Partitions, Settings: settings}
	request := &call.WithOptions{Request: create, Options: patch.Options}
	err = s.change(ctx, request)
	if s.tooFewNodes(err) {
		create.Settings.Replicas = 1
		err = s.change(ctx, request)
	}
	if err != nil {
		return nil, err
	}
	return topicProto(t.GetName(), &model.Topic{Settings: settings, Labels: patch.Labels}), nil
}

// tooFewNodes reports whether a creation was refused in a cluster that is too small for the default
// replication factor. The count alone is not enough, because a node that is catching up knows too few.
func (s *server) tooFewNodes(err error) bool {
	if failure, ok := errors.AsType[*model.Error](err); !ok || failure.Code != model.FailedPrecondition {
		return false
	}
	n := s.backend.NodeCount()
	return n > 0 && n < model.DefaultReplicas
}

func (s *server) getTopic(ctx context.Context, req *pubsubpb.GetTopicRequest) (*pubsubpb.Topic, error) {
	found, err := s.lookup(ctx, "topic", req.GetTopic(), topics)
	if err != nil {
		return nil, err
	}
	return topicProto(req.GetTopic(), &found.Topic), nil
}

func (s *server) updateTopic(ctx context.Context, req *pubsubpb.UpdateTopicRequest) (*pubsubpb.Topic, error) {
	name := req.GetTopic().GetName()
	found, err := s.lookup(ctx, "topic.name", name, topics)
	if err != nil {
		return nil, err
	}
	t := topicProto(name, &found.Topic)
	fields, err := applyMask(t, req.GetTopic(), req.GetUpdateMask(), "name")
	if err != nil {
		return nil, err
	}
	patch := labelPatch{old: found.Topic.Labels}
	settings, err := topicSettings(t, fields, &patch)
	if err != nil {
		return nil, err
	}
	update := &call.UpdateTopic{Name: found.Topic.Name, Settings: settings}
	return t, s.change(ctx, &call.WithOptions{Request: update, Options: patch.Options})
}

func (s *server) deleteTopic(ctx context.Context, req *pubsubpb.DeleteTopicRequest) (*emptypb.Empty, error) {
	native, err := nativeTopic("topic", req.GetTopic())
	if err != nil {
		return nil, err
	}
	return &emptypb.Empty{}, s.change(ctx, &call.DetachTopic{Name: native})
}
