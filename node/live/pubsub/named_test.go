package pubsub

import (
	"strings"
	"testing"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/grpc/codes"
)

func TestANativeSubscriptionWithAPubSubName(t *testing.T) {
	t.Parallel()
	cluster, _ := startCluster(t, 1)
	c := newRESTClient(t, cluster.Addresses()[0])
	const native = "POST /tapedeck.v1.AdminService/"
	for _, topic := range []string{"jobs", "dead"} {
		c.want(native+"CreateTopic", `{"name":"`+topic+`","replicas":1}`, 200, "")
	}
	c.want("POST /v1/projects/_/topics/jobs:publish", `{"messages":[{"data":"YQ=="}]}`, 200, "")
	c.want(native+"CreateSubscription", `{"topic":"jobs","name":"billing","mode":"MODE_SHARED",
		"maxDeliveryAttempts":3,"deadLetterTopic":"dead"}`, 200, "")
	const pull, get = `{"maxMessages":1}`, `{"subscription":"jobs/billing"}`
	c.want("POST subscriptions/billing:pull", pull, 404, "")
	c.want(native+"GetSubscription", get, 200, "subscription update jobs/billing --pubsub-name "+billing)

	c.want(native+"UpdateSubscription", `{"subscription":"jobs/billing","pubsubName":"`+billing+`"}`, 200, "")
	c.want(native+"GetSubscription", get, 200, "DIAGNOSIS_CAUSE_NO_CONSUMER")
	for _, field := range []string{`"topic":\s*"projects/_/topics/jobs"`, `"deadLetterTopic":\s*"projects/_/topics/dead"`,
		`"minimumBackoff":\s*"0.100s"`, `"expirationPolicy":\s*\{\}`} {
		c.want("GET subscriptions/billing", "", 200, field)
	}
	c.want("GET /v1/projects/_/topics/jobs/subscriptions", "", 200, billing)
	c.want("PUT subscriptions/billing", `{"topic":"projects/_/topics/jobs"}`, 409, "")
	c.want("PATCH subscriptions/billing", `{"subscription":{"ackDeadlineSeconds":20},"updateMask":"ackDeadlineSeconds"}`,
		200, `"maxDeliveryAttempts":\s*3`)
	c.want("PUT snapshots/monday", `{"subscription":"`+billing+`"}`, 200, "")
	id := c.want("POST subscriptions/billing:pull", pull, 200, `"ackId":\s*"(.*?)"`)[0]

	// An ack ID does not follow the name to another subscription.
	c.want(native+"UpdateSubscription", `{"subscription":"jobs/billing","pubsubName":""}`, 200, "")
	c.want(native+"CreateSubscription",
		`{"topic":"jobs","name":"next","mode":"MODE_SHARED","pubsubName":"`+billing+`"}`, 200, "")
	c.want("POST subscriptions/billing:acknowledge", `{"ackIds":["`+id+`"]}`, 200, "")
	id = c.want("POST subscriptions/billing:pull", pull, 200, `"ackId":\s*"(.*?)"`)[0]
	c.want(native+"UpdateSubscription", `{"subscription":"jobs/next","pubsubName":""}`, 200, "")
	c.want(native+"UpdateSubscription", `{"subscription":"jobs/billing","pubsubName":"`+billing+`"}`, 200, "")
	c.want("POST subscriptions/billing:acknowledge", `{"ackIds":["`+id+`"]}`, 200, "")
	c.want(native+"GetSubscription", get, 200, `"lag":\s*"1"`)

	c.want("DELETE subscriptions/billing", "", 200, "")
	c.want(native+"GetSubscription", get, 404, "")
}

func TestAPubSubNameGivesNoAccessAndARefusedStreamShows(t *testing.T) {
	t.Parallel()
	n := startSecured(t)
	const native, name = "POST /tapedeck.v1.AdminService/", "projects/shop/subscriptions/named"
	n.admin.want(native+"CreateTopic", `{"name":"jobs","replicas":1}`, 200, "")
	n.admin.want(native+"CreateSubscription", `{"topic":"jobs","name":"named","mode":"MODE_SHARED"}`, 200, "")
	stream := func(principal string) error {
		s, err := n.grpc.StreamingPull(n.context(principal))
		if err == nil {
			_ = s.Send(&pubsubpb.StreamingPullRequest{Subscription: name, StreamAckDeadlineSeconds: 10}) // see Recv
			_, err = s.Recv()
		}
		return err
	}
	n.changeRule("grant", "other", "consume", "jobs/named")
	viewer := n.rest.with("Authorization", "Bearer "+n.tokens["other"])
	const get = `{"subscription":"jobs/named"}`

	wantError(t, stream("publish"), codes.NotFound, name)
	n.admin.want(native+"GetSubscription", get, 200, `"principal":\s*"publish"`)
	text := viewer.want(native+"GetSubscription", get, 200, `(?s)"refusals"(.*)`)[0]
	if strings.Contains(text, "publish") {
		t.Errorf("the client of an unknown name shows: %s", text)
	}

	// The rules on shop.* cover all that a client could have created in this project.
	n.admin.want(native+"UpdateSubscription", `{"subscription":"jobs/named","pubsubName":"`+name+`"}`, 200, "")
	wantError(t, stream("consume"), codes.PermissionDenied, name)
	viewer.want(native+"GetSubscription", get, 200, `a consumer was refused .* principal \\"consume\\" has no permission`)
	viewer.want("POST subscriptions/named:pull", `{"maxMessages":1,"returnImmediately":true}`, 200, "")
	viewer.want("DELETE subscriptions/named", "", 403, "")
}
