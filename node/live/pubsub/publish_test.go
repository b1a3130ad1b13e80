package pubsub

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live"
)

func (c testClient) publishOrders(t *testing.T, messages ...*pubsubpb.PubsubMessage) ([]string, error) {
	response, err := c.Publish(t.Context(), &pubsubpb.PublishRequest{Topic: ordersTopic, Messages: messages})
	return response.GetMessageIds(), err
}

func longAttributes(count int) map[string]string {
	attributes := map[string]string{}
	for i := range count {
		attributes[fmt.Sprintf("%0256d", i)] = strings.Repeat("v", 1024)
	}
	return attributes
}

func TestMessageFields(t *testing.T) {
	if n := new(pubsubpb.PubsubMessage).ProtoReflect().Descriptor().Fields().Len(); n != 5 {
		t.Errorf("PubsubMessage has %d fields; support or refuse the new ones in nativeMessage", n)
	}
}

func TestPublish(t *testing.T) {
	t.Parallel()
	cluster, c := startCluster(t, 1)
	valid := &pubsubpb.PubsubMessage{Data: []byte("x")}
	_, err := c.publishOrders(t, valid)
	wantError(t, err, codes.NotFound, "orders")
	_, err = c.publishOrders(t, &pubsubpb.PubsubMessage{})
	wantError(t, err, codes.NotFound, "orders")
	newRESTClient(t, cluster.Addresses()[0]).createOrders()

	future := proto.CloneOf(valid)
	future.ProtoReflect().SetUnknown(append(protowire.AppendTag(nil, 99, protowire.VarintType), 1))
	_, err = c.publishOrders(t, future)
	wantError(t, err, codes.Unimplemented, "field number 99")
	for want, messages := range map[string][]*pubsubpb.PubsubMessage{
		"is empty":                   nil,
		"1001 entries":               slices.Repeat([]*pubsubpb.PubsubMessage{valid}, 1001),
		"messages[1] must have data": {valid, {}},
		"101 attributes":             {valid, {Attributes: longAttributes(101)}},
		"ordering_key has 1025":      {{Data: valid.Data, OrderingKey: strings.Repeat("k", 1025)}},
		`attribute "kkk`:             {{Attributes: map[string]string{strings.Repeat("k", 257): ""}}},
		`attribute "long"`:           {{Attributes: map[string]string{"long": strings.Repeat("v", 1025)}}},
		"at most 10485760":           {{Data: make([]byte, 10<<20)}},
	} {
		_, err := c.publishOrders(t, messages...)
		wantError(t, err, codes.InvalidArgument, want)
	}

	twice := func(m *pubsubpb.PubsubMessage) (ids []string) {
		for range 2 {
			more, err := c.publishOrders(t, m, m)
			if err != nil {
				t.Fatal(err)
			}
			ids = append(ids, more...)
		}
		return ids
	}
	spread := []string{model.MessageID(0, 0), model.MessageID(0, 1), model.MessageID(1, 0), model.MessageID(1, 1)}
	if got := slices.Sorted(slices.Values(twice(valid))); !slices.Equal(got, spread) {
		t.Errorf("IDs without a key: %v; want %v", got, spread)
	}
	keyed := twice(&pubsubpb.PubsubMessage{Data: valid.Data, OrderingKey: "k"})
	if !slices.IsSorted(keyed) || keyed[3] != model.MessageID(0, 5) && keyed[3] != model.MessageID(1, 5) {
		t.Errorf("IDs of one key are not consecutive: %v", keyed)
	}
}

func TestLargestMessagesWithLeastMemory(t *testing.T) {
	t.Parallel()
	cluster, c := startCluster(t, 1, func(cfg *live.Config) { cfg.Memory = 256 << 20 })
	newRESTClient(t, cluster.Addresses()[0]).createOrders()
	receive := func(want *pubsubpb.PubsubMessage) {
		t.Helper()
		response, err := c.Pull(t.Context(), &pubsubpb.PullRequest{Subscription: billing, MaxMessages: 1})
		if err != nil || len(response.ReceivedMessages) != 1 {
			t.Fatalf("no message: %v", err)
		}
		got := response.ReceivedMessages[0]
		if got.Message.PublishTime, got.Message.MessageId = nil, ""; !proto.Equal(got.Message, want) {
			t.Fatal("the message changed")
		}
		ack := &pubsubpb.AcknowledgeRequest{Subscription: billing, AckIds: []string{got.AckId}}
		if _, err := c.Acknowledge(t.Context(), ack); err != nil {
			t.Fatal(err)
		}
	}
	data := bytes.Repeat([]byte("0123456789"), model.MaxLargeMessageBytes/10)
	sent := &pubsubpb.PubsubMessage{Data: data[:10e6], Attributes: longAttributes(100),
		OrderingKey: strings.Repeat("k", 1024)}
	if _, err := c.publishOrders(t, sent); err != nil {
		t.Fatal(err)
	}
	receive(sent)

	native, err := client.New(client.Config{Addresses: cluster.Addresses()})
	if err != nil {
		t.Fatal(err)
	}
	defer native.Close()
	producer, err := native.NewProducer(t.Context(), "shop.orders")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = producer.Close(t.Context()) }()
	if _, err := producer.Publish(t.Context(), &client.Message{Payload: data[:producer.MaxMessageBytes()]}); err != nil {
		t.Fatal(err)
	}
	receive(&pubsubpb.PubsubMessage{Data: data})
}
