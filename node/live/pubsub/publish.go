package pubsub

import (
	"cmp"
	"context"
	"fmt"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/protobuf/proto"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// Google's limits.
const (
	maxPublishBytes        = 10 << 20 // covers both readings of "10 MB"
	maxPublishMessages     = 1000
	maxAttributes          = 100
	maxAttributeKeyBytes   = 256
	maxAttributeValueBytes = 1024
	maxOrderingKeyBytes    = 1024
)

// publish fails if any message fails. The client then retries all of them, which duplicates
// those that other partitions have stored.
func (s *server) publish(ctx context.Context, request *pubsubpb.PublishRequest) (*pubsubpb.PublishResponse, error) {
	topic, err := nativeTopic("topic", request.GetTopic())
	if err != nil {
		return nil, err
	}
	messages, err := nativeMessages(request)
	if err != nil {
		// Google reports a missing topic before an invalid message.
		_, missing := submit[*call.LookupResult](ctx, s, &call.Lookup{Topic: topic})
		return nil, cmp.Or(missing, err)
	}
	result, err := submit[*call.PublishResult](ctx, s, &call.Publish{Topic: topic, Messages: messages})
	if err != nil {
		return nil, err
	}
	ids := make([]string, len(result.Results))
	for i, r := range result.Results {
		if r.Err != nil {
			return nil, r.Err
		}
		ids[i] = model.MessageID(r.Partition, r.Offset)
	}
	return &pubsubpb.PublishResponse{MessageIds: ids}, nil
}

func nativeMessages(request *pubsubpb.PublishRequest) ([]batch.Message, error) {
	if err := onlyFields(request, "topic", "messages"); err != nil {
		return nil, err
	}
	if count := len(request.GetMessages()); count > maxPublishMessages {
		return nil, model.Invalid("messages", "has %d entries; at most %d are allowed", count, maxPublishMessages)
	}
	if size := proto.Size(request); size > maxPublishBytes {
		return nil, model.Invalid("request", "has %d bytes; at most %d are allowed", size, maxPublishBytes)
	}
	messages := make([]batch.Message, len(request.GetMessages()))
	for i, m := range request.GetMessages() {
		// onlyFields is too slow to run per message. TestMessageFields notices new fields instead.
		if len(m.ProtoReflect().GetUnknown()) > 0 {
			return nil, onlyFields(m)
		}
		var problem string
		if messages[i], problem = nativeMessage(m); problem != "" {
			return nil, model.Invalid(fmt.Sprintf("messages[%d]", i), "%s", problem)
		}
	}
	return messages, nil
}

// nativeMessage drops message_id and publish_time, which the server assigns, so that a received
// message can be published again.
func nativeMessage(m *pubsubpb.PubsubMessage) (out batch.Message, problem string) {
	key, attributes := m.GetOrderingKey(), m.GetAttributes()
	switch {
	case len(m.GetData()) == 0 && len(attributes) == 0:
		return out, "must have data or at least one attribute"
	case len(key) > maxOrderingKeyBytes:
		return out, fmt.Sprintf("ordering_key has %d bytes; at most %d are allowed", len(key), maxOrderingKeyBytes)
	case len(attributes) > maxAttributes:
		return out, fmt.Sprintf("has %d attributes; at most %d are allowed", len(attributes), maxAttributes)
	}
	out = batch.Message{Key: []byte(key), Payload: m.GetData(), Attributes: make([]batch.Attribute, 0, len(attributes))}
	for name, value := range attributes {
		if name == "" || len(name) > maxAttributeKeyBytes || len(value) > maxAttributeValueBytes {
			return out, fmt.Sprintf("attribute %.40q must have a key of 1 to %d bytes and a value of at most %d",
				name, maxAttributeKeyBytes, maxAttributeValueBytes)
		}
		out.Attributes = append(out.Attributes, batch.Attribute{Name: name, Value: value})
	}
	return out, ""
}
