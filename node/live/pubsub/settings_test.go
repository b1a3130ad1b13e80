package pubsub

import (
	"strings"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/durationpb"
)

const plainSubscription = `name:'S/billing' topic:'T/orders' filter:'attributes:a' push_config{} state:ACTIVE
	ack_deadline_seconds:10 expiration_policy{ttl{seconds:2678400}}
	message_retention_duration{seconds:604800} topic_message_retention_duration{seconds:604800} `

func TestOutputOnlyFieldsAreIgnored(t *testing.T) {
	c := startTextClient(t)
	const topic = "name:'T/orders' state:ACTIVE"
	c.want("CreateTopic", "name:'T/orders' satisfies_pzs:true state:INGESTION_RESOURCE_ERROR", topic)
	c.want("UpdateTopic", "topic{name:'T/orders' satisfies_pzs:true} update_mask{paths:['satisfies_pzs','state']}", topic)
	const sub = `name:'S/billing' topic:'T/orders' filter:'attributes:a' analytics_hub_subscription_info{listing:'l'}
		state:RESOURCE_ERROR topic_message_retention_duration{seconds:1}`
	c.want("CreateSubscription", sub, plainSubscription)
	c.want("UpdateSubscription", "subscription{"+sub+`} update_mask{paths:['state', 'topic_message_retention_duration',
		'analytics_hub_subscription_info.listing']}`, plainSubscription)
}

func TestRetryPolicyRoundTrips(t *testing.T) {
	c := startTextClient(t)
	c.must("CreateTopic", "name:'T/orders'")
	const zero = plainSubscription + "retry_policy{minimum_backoff{} maximum_backoff{}}"
	c.want("CreateSubscription", zero, zero)
	for _, policy := range []string{
		"retry_policy{minimum_backoff{nanos:1000000} maximum_backoff{seconds:1}}",
		"retry_policy{minimum_backoff{nanos:1} maximum_backoff{nanos:2}}", "",
	} {
		sub := plainSubscription + policy
		c.want("UpdateSubscription", "subscription{"+sub+"} update_mask{paths:'retry_policy'}", sub)
	}
}

func TestUpdateMayRepeatImmutableFields(t *testing.T) {
	c := startTextClient(t)
	c.must("CreateTopic", "name:'T/orders'")
	c.must("CreateSubscription", plainSubscription)
	const mask = `} update_mask{paths:['name', 'topic', 'filter', 'enable_message_ordering', 'ack_deadline_seconds',
		'enable_exactly_once_delivery']}`
	updated := strings.Replace(plainSubscription, "seconds:10 ", "seconds:20 ", 1)
	c.want("UpdateSubscription", "subscription{"+updated+mask, updated)
	for field, sub := range map[string]string{
		"filter":                  strings.Replace(plainSubscription, "attributes:a", "attributes:b", 1),
		"topic":                   strings.Replace(plainSubscription, "T/orders", "T/other", 1),
		"enable_message_ordering": plainSubscription + "enable_message_ordering:true",
	} {
		c.fails("UpdateSubscription", "subscription{"+sub+mask, codes.InvalidArgument, field+" cannot be changed")
	}
	c.want("GetSubscription", "subscription:'S/billing'", updated)
}

func TestOperationsPostponeExpiry(t *testing.T) {
	t.Parallel()
	cluster, client := startCluster(t, 1)
	native := newRESTClient(t, cluster.Addresses()[0])
	q := newQueue(t, client, "orders",
		&pubsubpb.Subscription{ExpirationPolicy: &pubsubpb.ExpirationPolicy{Ttl: durationpb.New(time.Hour)}})
	q.publish("a")
	s := q.stream(&streamRequest{})
	ids := s.expect("a")
	q.ok(nil, s.CloseSend())
	_, _ = s.Recv() // the member has left
	unused := func() time.Duration {
		left := native.want("GET /v1/subscriptions/shop.orders/shop.orders", "", 200, `"expiresIn":"(.*?)"`)[0]
		d, err := time.ParseDuration(left)
		q.ok(d, err)
		return time.Hour - d
	}
	ctx, name := t.Context(), q.sub.GetName()
	for method, operation := range map[string]func() (any, error){
		"ModifyAckDeadline": func() (any, error) { return q.modify(600, ids...) },
		"GetSubscription": func() (any, error) {
			return client.GetSubscription(ctx, &pubsubpb.GetSubscriptionRequest{Subscription: name})
		},
		"ModifyPushConfig": func() (any, error) {
			return client.ModifyPushConfig(ctx, &pubsubpb.ModifyPushConfigRequest{Subscription: name})
		},
		"CreateSnapshot": func() (any, error) {
			return client.CreateSnapshot(ctx, &pubsubpb.CreateSnapshotRequest{Subscription: name})
		},
	} {
		time.Sleep(50 * time.Millisecond) // separates the operations on the clock
		start := time.Now()
		q.ok(operation())
		for unused() > time.Since(start)+10*time.Millisecond {
			if time.Since(start) > 5*time.Second {
				t.Errorf("%s did not count as activity", method)
				break
			}
			time.Sleep(10 * time.Millisecond)
		}
	}
}
