package pubsub

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/tapedeck/tapedeck/core/model"
)

// textClient makes unary calls in protobuf text format, where T/, S/ and N/ stand for the topics,
// subscriptions and snapshots of the project "shop".
type textClient struct {
	*testing.T
	client testClient
}

var expandNames = strings.NewReplacer("'T/", "'projects/shop/topics/", "'S/", "'projects/shop/subscriptions/",
	"'N/", "'projects/shop/snapshots/")

func startTextClient(t *testing.T) textClient {
	t.Parallel()
	_, client := startCluster(t, 1)
	return textClient{t, client}
}

func (c textClient) parse(d protoreflect.MessageDescriptor, text string) proto.Message {
	c.Helper()
	m := dynamicpb.NewMessage(d)
	if err := prototext.Unmarshal([]byte(expandNames.Replace(text)), m); err != nil {
		c.Fatalf("%s: %v", text, err)
	}
	return m
}

func (c textClient) call(name protoreflect.Name, request string) (*dynamicpb.Message, error) {
	c.Helper()
	methods := methodsOf(pubsubpb.File_google_pubsub_v1_pubsub_proto)
	m := methods[slices.IndexFunc(methods, func(m protoreflect.MethodDescriptor) bool { return m.Name() == name })]
	response := dynamicpb.NewMessage(m.Output())
	return response, c.client.conn.Invoke(c.Context(), fmt.Sprintf("/%s/%s", m.Parent().FullName(), name),
		c.parse(m.Input(), request), response)
}

func (c textClient) must(method protoreflect.Name, request string) *dynamicpb.Message {
	c.Helper()
	response, err := c.call(method, request)
	if err != nil {
		c.Fatalf("%s(%s): %v", method, request, err)
	}
	return response
}

func (c textClient) want(method protoreflect.Name, request, want string) {
	c.Helper()
	if got := c.must(method, request); !proto.Equal(got, c.parse(got.Descriptor(), want)) {
		c.Errorf("%s(%s):\n got %v\nwant %s", method, request, got, want)
	}
}

func (c textClient) fails(method protoreflect.Name, request string, code codes.Code, text string) {
	c.Helper()
	_, err := c.call(method, request)
	wantError(c, err, code, text)
}

func TestNativeNames(t *testing.T) {
	for name, want := range map[string]string{
		"projects/shop/topics/orders.eu": "shop.orders.eu",
		"projects/shop/topics/Orders":    "shop._orders-b7e8acdd522e6190",
		"projects/a.b/topics/orders":     "_a-b-2e7336dc8eba87ef.orders",
		"projects/_/topics/t":            "t",
	} {
		if got, err := nativeTopic("name", name); err != nil || got != want || topicName(got, name) != name {
			t.Errorf("%s maps to %q, %v; want %q", name, got, err, want)
		}
	}
	for n := 3; n <= 255; n++ {
		long := strings.Repeat("a", n)
		if err := model.ValidateName("name", snapshotPrefix+resourceName{long, snapshots, long}.native()); err != nil {
			t.Fatal(err)
		}
	}
}

func TestTopicLifecycle(t *testing.T) {
	c := startTextClient(t)
	const topic = "name:'T/My~Orders' labels{key:'team' value:'a'} message_retention_duration{seconds:604800} state:ACTIVE"
	c.want("CreateTopic", topic, topic)
	c.fails("CreateTopic", topic, codes.AlreadyExists, "exists")
	c.must("CreateTopic", "name:'projects/shop2/topics/My~Orders'")
	c.want("ListTopics", "project:'projects/shop'", "topics{"+topic+"}")

	c.must("UpdateTopic", "topic{name:'T/My~Orders' labels{key:'env'}} update_mask{paths:'labels'}")
	c.want("GetTopic", "topic:'T/My~Orders'", strings.Replace(topic, "'team' value:'a'", "'env'", 1))
	c.must("UpdateTopic", "topic{name:'T/My~Orders'} update_mask{paths:'message_retention_duration'}")
	c.want("GetTopic", "topic:'T/My~Orders'", "name:'T/My~Orders' labels{key:'env'} state:ACTIVE")

	for _, mask := range []string{"", "paths:'color'", "paths:'labels.env'"} {
		c.fails("UpdateTopic", "topic{name:'T/My~Orders'} update_mask{"+mask+"}", codes.InvalidArgument, "update_mask")
	}
	c.fails("UpdateTopic", "topic{name:'T/My~Orders' kms_key_name:'k'} update_mask{paths:'kms_key_name'}",
		codes.Unimplemented, "kms_key_name")
	c.fails("CreateTopic", "name:'T/new' schema_settings{schema:'s'}", codes.Unimplemented, "schema_settings")
	c.fails("CreateTopic", "name:'T/new' labels{key:'pubsub.topic'}", codes.InvalidArgument, "labels")

	c.must("DeleteTopic", "topic:'T/My~Orders'")
	c.fails("DeleteTopic", "topic:'T/My~Orders'", codes.NotFound, "")
	c.want("ListTopics", "project:'projects/shop'", "")
}

func TestSubscriptionSettings(t *testing.T) {
	c := startTextClient(t)
	c.must("CreateTopic", "name:'T/orders' message_retention_duration{seconds:600}")
	c.must("CreateTopic", "name:'T/Dead'")
	const (
		fixed = `name:'S/Billing' topic:'T/orders' filter:'attributes.a = "b"' enable_message_ordering:true
			push_config{} state:ACTIVE `
		custom = fixed + `ack_deadline_seconds:60 retain_acked_messages:true labels{key:'k' value:'v'}
			message_retention_duration{seconds:2678400} topic_message_retention_duration{seconds:2678400}
			expiration_policy{} dead_letter_policy{dead_letter_topic:'T/Dead' max_delivery_attempts:77}
			retry_policy{minimum_backoff{} maximum_backoff{seconds:5}}`
		defaults = fixed + `ack_deadline_seconds:10 expiration_policy{ttl{seconds:2678400}}
			message_retention_duration{seconds:604800} topic_message_retention_duration{seconds:604800}`
		all = `update_mask{paths:['ack_deadline_seconds', 'retain_acked_messages', 'labels', 'push_config',
			'message_retention_duration', 'expiration_policy', 'dead_letter_policy', 'retry_policy']}`
	)
	c.want("CreateSubscription", custom, custom)
	c.fails("CreateSubscription", custom, codes.AlreadyExists, "exists")
	c.fails("CreateSubscription", "name:'S/Billing' topic:'T/Dead'", codes.AlreadyExists, "Billing")
	c.want("UpdateSubscription", "subscription{name:'S/Billing'} "+all, defaults)
	c.want("UpdateSubscription", "subscription{"+custom+"} "+all, custom)
	c.want("ListSubscriptions", "project:'projects/shop'", "subscriptions{"+custom+"}")
	c.want("UpdateSubscription", `subscription{name:'S/Billing' dead_letter_policy{max_delivery_attempts:9}}
		update_mask{paths:'dead_letter_policy.max_delivery_attempts'}`, strings.Replace(custom, "77", "9", 1))
	c.fails("UpdateSubscription", "subscription{name:'S/Billing'} update_mask{paths:'filter'}",
		codes.InvalidArgument, "filter")
	c.must("ModifyPushConfig", "subscription:'S/Billing' push_config{}")
	c.fails("ModifyPushConfig", "subscription:'S/Billing' push_config{push_endpoint:'x'}", codes.InvalidArgument,
		"push_endpoint")
	c.fails("ModifyPushConfig", "subscription:'S/Billing' push_config{push_endpoint:'http://127.0.0.1:1'}",
		codes.FailedPrecondition, "--push-allow")
	c.must("DeleteSubscription", "subscription:'S/Billing'")
	c.want("CreateSubscription", fixed, defaults)

	for setting, code := range map[string]codes.Code{
		"ack_deadline_seconds:601":                     codes.InvalidArgument,
		"message_retention_duration:{seconds:599}":     codes.InvalidArgument,
		"expiration_policy:{ttl{seconds:-1}}":          codes.InvalidArgument,
		"retry_policy:{maximum_backoff{seconds:1}}":    codes.InvalidArgument,
		"dead_letter_policy:{max_delivery_attempts:5}": codes.InvalidArgument,
		"filter:'a = b'":                               codes.InvalidArgument,
		"push_config:{oidc_token{}}":                   codes.Unimplemented,
		"bigquery_config:{table:'x'}":                  codes.Unimplemented,
		"detached:true":                                codes.Unimplemented,
	} {
		field, _, _ := strings.Cut(setting, ":")
		c.fails("CreateSubscription", "name:'S/new' topic:'T/orders' "+setting, code, field)
	}
	c.fails("GetSubscription", "subscription:'S/new'", codes.NotFound, "projects/shop/subscriptions/new")
}

func TestPagingSurvivesDeletion(t *testing.T) {
	c := startTextClient(t)
	c.must("CreateTopic", "name:'T/orders'")
	for range 5 {
		c.must("CreateSubscription", "topic:'T/orders'")
	}
	var sizes []int
	for req := (&pubsubpb.ListTopicSubscriptionsRequest{Topic: "projects/shop/topics/orders", PageSize: 2}); ; {
		resp, err := c.client.ListTopicSubscriptions(t.Context(), req)
		if err != nil {
			t.Fatal(err)
		}
		sizes = append(sizes, len(resp.GetSubscriptions()))
		if req.PageToken = resp.GetNextPageToken(); req.PageToken == "" {
			break
		}
		c.must("DeleteSubscription", "subscription:'"+resp.GetSubscriptions()[1]+"'")
		c.fails("ListTopics", "project:'projects/shop' page_token:'"+req.PageToken+"'", codes.InvalidArgument, "page_token")
	}
	if !slices.Equal(sizes, []int{2, 2, 1}) {
		t.Errorf("page sizes are %v", sizes)
	}
}
