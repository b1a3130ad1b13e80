package pubsub

import (
	"fmt"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/grpc/codes"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

// consume requires that the next pull returns exactly words, and acknowledges them.
func (q queue) consume(words string) []*pubsubpb.ReceivedMessage {
	q.Helper()
	messages := q.pull(100)
	q.ok(q.ack(q.expect(messages, words)...))
	return messages
}

func TestSeekAndSnapshots(t *testing.T) {
	c := startTextClient(t)
	source := newQueue(t, c.client, "orders", &pubsubpb.Subscription{})
	source.publish("a b")
	source.consume("a b")
	source.publish("c d")
	c.must("CreateSnapshot", "name:'N/orders' subscription:'S/orders' labels{key:'k'}")
	c.fails("CreateSnapshot", "name:'N/orders' subscription:'S/orders'", codes.AlreadyExists, "")
	published := source.consume("c d")[0].GetMessage().GetPublishTime()
	if published.GetNanos()%1000 != 0 {
		t.Errorf("publish_time %v is finer than a microsecond, so a client may round it up", published)
	}
	c.must("DeleteSubscription", "subscription:'S/orders'")

	c.must("CreateSubscription", "name:'S/later' topic:'T/orders'")
	later := queue{t, c.client, &pubsubpb.Subscription{Name: "projects/shop/subscriptions/later"}}
	later.expect(later.pull(0), "")
	for target, want := range map[string]string{
		"snapshot:'N/orders'": "c d", fmt.Sprintf("time{%v}", published): "c d", "time{seconds:-62135596800}": "a b c d",
	} {
		c.must("Seek", "subscription:'S/later' "+target)
		later.expect(later.pull(100), want)
	}
	c.must("Seek", "subscription:'S/later' time{seconds:253402300799}")
	source.publish("e")
	later.consume("e")
	newQueue(t, c.client, "other", &pubsubpb.Subscription{})
	c.fails("Seek", "subscription:'S/other' snapshot:'N/orders'", codes.FailedPrecondition, "different topics")
	c.fails("Seek", "subscription:'S/other'", codes.InvalidArgument, "target")

	expiring := func(in time.Duration) string {
		return fmt.Sprintf("{name:'N/orders' topic:'T/orders' labels{key:'new'} expire_time{seconds:%d}}",
			time.Now().Add(in).Unix())
	}
	const mask = " update_mask{paths:['labels', 'expire_time']}"
	updated := expiring(time.Hour)
	c.must("UpdateSnapshot", "snapshot"+updated+mask)
	c.fails("UpdateSnapshot", "snapshot"+expiring(8*day)+mask, codes.InvalidArgument, "expire_time")
	c.want("ListSnapshots", "project:'projects/shop'", "snapshots"+updated)
	c.want("ListTopicSnapshots", "topic:'T/orders'", "snapshots:'N/orders'")
	c.want("ListTopicSubscriptions", "topic:'T/orders'", "subscriptions:'S/later'")
	c.must("DeleteSnapshot", "snapshot:'N/orders'")
	c.fails("GetSnapshot", "snapshot:'N/orders'", codes.NotFound, "snapshots/orders")
}

func TestSubscriptionOutlivesANativeTopic(t *testing.T) {
	t.Parallel()
	cluster, stubs := startCluster(t, 1)
	c := textClient{t, stubs}
	q := queue{t, stubs, &pubsubpb.Subscription{Name: "projects/shop/subscriptions/old", Topic: "projects/_/topics/t"}}
	native, err := client.New(client.Config{Addresses: cluster.Addresses()})
	q.ok(native, err)
	t.Cleanup(native.Close)
	q.ok(native.CreateTopic(t.Context(), &tapedeckv1.CreateTopicRequest{Name: "t", Replicas: 1}))
	q.ok(stubs.CreateSubscription(t.Context(), q.sub))
	q.publish("a b")
	c.must("DeleteTopic", "topic:'projects/_/topics/t'")
	c.want("ListTopics", "project:'projects/_'", "")
	c.must("CreateTopic", "name:'projects/_/topics/t'")
	c.want("ListTopicSubscriptions", "topic:'projects/_/topics/t'", "")
	q.publish("c")
	q.consume("a b")

	sub, err := stubs.GetSubscription(t.Context(), &pubsubpb.GetSubscriptionRequest{Subscription: q.sub.GetName()})
	if err != nil || sub.GetTopic() != deletedTopic || sub.GetMessageRetentionDuration() != nil {
		t.Errorf("the subscription is %v, %v", sub, err)
	}
	state, err := native.GetSubscription(t.Context(), &tapedeckv1.GetSubscriptionRequest{Subscription: "t/shop.old"})
	if err != nil || state.GetAlias() != q.sub.GetName() || state.GetDeletedTopic() != "_deleted.1.t" {
		t.Errorf("the native subscription is %v, %v", state, err)
	}
}
