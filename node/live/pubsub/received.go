package pubsub

import (
	"context"
	"strings"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/deadletter"
	"github.com/tapedeck/tapedeck/core/model"
)

// receivedMessages converts a pull's result. name is the subscription as the client wrote it.
func (s *server) receivedMessages(
	ctx context.Context, name string, sub *subscription, result *call.PullResult,
) ([]*pubsubpb.ReceivedMessage, error) {
	if result.Generation >= model.FirstGeneration(sub.ID+1) {
		return nil, model.Errorf(model.Unavailable, "%s was created again during the request; retry", name)
	}
	c := converter{slicer: s.backend.NewSlicer(), ids: newAckIDCodec(name), result: result,
		countsAttempts: sub.Settings.MaxAttempts > 0}
	if failure := s.backend.Decode(ctx, result.Ranges, c.convert); failure != nil {
		return nil, failure
	}
	return c.out, nil
}

type converter struct {
	slicer         *batch.Slicer
	ids            *ackIDCodec
	result         *call.PullResult
	countsAttempts bool
	out            []*pubsubpb.ReceivedMessage
}

func (c *converter) convert() *model.Error {
	for _, r := range c.result.Ranges {
		for _, view := range r.Batches {
			messages, err := c.slicer.Messages(view, r.From, r.To)
			if err != nil {
				return model.Errorf(model.DataLoss, "partition %d: cannot decode the batch at offset %d: %v",
					r.Partition, view.Base(), err)
			}
			c.appendBatch(r.Range, view, messages)
		}
	}
	return nil
}

func (c *converter) appendBatch(r call.Range, view batch.View, messages []batch.Message) {
	// The Python client rounds to the nearest microsecond. If it rounded up, a seek to a message's
	// publish time would skip that message.
	published := timestamppb.New(time.Unix(0, int64(view.AppendTime())).Truncate(time.Microsecond))
	first := call.PartitionOffset{Partition: r.Partition, Offset: max(r.From, view.Base())}
	id := ackID{first, c.result.Generation, c.result.Delivery}
	received, bodies := make([]pubsubpb.ReceivedMessage, len(messages)), make([]pubsubpb.PubsubMessage, len(messages))
	for i, m := range messages {
		bodies[i] = pubsubpb.PubsubMessage{Data: m.Payload, Attributes: receivedAttributes(m.Attributes),
			MessageId: model.MessageID(id.Partition, id.Offset), PublishTime: published, OrderingKey: validText(string(m.Key))}
		received[i] = pubsubpb.ReceivedMessage{AckId: c.ids.format(id), Message: &bodies[i]}
		if c.countsAttempts {
			received[i].DeliveryAttempt = 1
			if id.Offset == r.From {
				received[i].DeliveryAttempt = int32(r.Attempt)
			}
		}
		c.out = append(c.out, &received[i])
		id.Offset++
	}
}

// validText makes bytes from native publishers fit a protobuf string, which must be UTF-8.
func validText(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }

func receivedAttributes(attributes []batch.Attribute) map[string]string {
	if len(attributes) == 0 {
		return nil
	}
	out := make(map[string]string, len(attributes))
	for _, a := range deadletter.WithGoogleAttributes(attributes) {
		out[validText(a.Name)] = validText(a.Value)
	}
	return out
}
