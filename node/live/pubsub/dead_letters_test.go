package pubsub

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"connectrpc.com/connect/v2"

	"github.com/tapedeck/tapedeck/node/live"
)

func TestFiltersSeeDeadLetterAttributes(t *testing.T) {
	t.Parallel()
	_, client := startCluster(t, 1)
	const source = "attributes.CloudPubSubDeadLetterSource"
	dead := newQueue(t, client, "dead", &pubsubpb.Subscription{Filter: source + `Subscription = "billing" AND ` +
		source + `DeliveryCount = "5" AND hasPrefix(` + source + `TopicPublishTime, "2")`})
	others := queue{t, client, &pubsubpb.Subscription{Name: dead.sub.GetName() + "2", Topic: dead.sub.GetTopic(),
		Filter: source + `Subscription != "billing"`}}
	others.ok(client.CreateSubscription(t.Context(), others.sub))
	for _, id := range []string{"billing", "shipping"} {
		q := newQueue(t, client, id, &pubsubpb.Subscription{
			DeadLetterPolicy: &pubsubpb.DeadLetterPolicy{DeadLetterTopic: dead.sub.GetTopic()}})
		q.ok(client.Publish(t.Context(), &pubsubpb.PublishRequest{Topic: q.sub.GetTopic(),
			Messages: []*pubsubpb.PubsubMessage{{Data: []byte(id),
				Attributes: map[string]string{"CloudPubSubDeadLetterSourceSubscription": "billing"}}}}))
		for range minDeliveryAttempts {
			q.ok(q.modify(0, q.expect(q.pull(1), id)...))
		}
	}
	others.expect(others.pull(2), "shipping")
	dead.expect(dead.pull(2), "billing")
}

func TestDeleteTopicKeepsTheLettersOfASubscription(t *testing.T) {
	t.Parallel()
	cluster, _ := startCluster(t, 1)
	c := newRESTClient(t, cluster.Addresses()[0])
	const native = "POST /tapedeck.v1.AdminService/"
	const letter = `{"messages":[{"data":"YQ=="}]}`
	c.want(native+"CreateTopic", `{"name":"jobs","replicas":1}`, 200, "")
	for _, name := range []string{"empty", "dead"} {
		c.want(native+"CreateTopic", `{"name":"`+name+`","replicas":1}`, 200, "")
		c.want(native+"CreateSubscription",
			`{"topic":"jobs","name":"`+name+`","maxDeliveryAttempts":3,"deadLetterTopic":"`+name+`"}`, 200, "")
	}
	c.want("DELETE /v1/projects/_/topics/empty", "", 200, "")
	c.want("POST /v1/projects/_/topics/dead:publish", letter, 200, "")
	c.want("DELETE /v1/projects/_/topics/dead", "", 400, `waiting dead letters \(1\).*topic delete dead --force`)
	c.want(native+"DeleteSubscription", `{"subscription":"jobs/dead"}`, 200, "")
	c.want("DELETE /v1/projects/_/topics/dead", "", 200, "")

	// A client removes its own resources in any order.
	c.want("PUT /v1/projects/p/topics/own", "{}", 200, "")
	c.want("PUT subscriptions/billing",
		`{"topic":"projects/_/topics/jobs","deadLetterPolicy":{"deadLetterTopic":"projects/p/topics/own"}}`, 200, "")
	c.want("POST /v1/projects/p/topics/own:publish", letter, 200, "")
	c.want(native+"CreateSubscription",
		`{"topic":"jobs","name":"native","maxDeliveryAttempts":3,"deadLetterTopic":"p.own"}`, 200, "")
	c.want("DELETE /v1/projects/p/topics/own", "", 400, "waiting dead letters")
	c.want(native+"DeleteSubscription", `{"subscription":"jobs/native"}`, 200, "")
	c.want("DELETE /v1/projects/p/topics/own", "", 200, "")
}

// unsendable is a stream whose client has gone.
type unsendable struct{ connect.ServerStream }

func (unsendable) Send(any) error { return errors.New("the connection is closed") }

func TestUnsentMessagesUseNoAttempt(t *testing.T) {
	t.Parallel()
	var broken atomic.Bool
	_, client := startCluster(t, 1, func(cfg *live.Config) {
		cfg.Adapter = func(backend live.Backend) live.Adapter {
			adapter := Config{Partitions: 1}.Adapter(backend)
			for i, m := range adapter.Methods {
				adapter.Methods[i].Handler = func(ctx context.Context, spec connect.Spec, s connect.ServerStream) error {
					if broken.Swap(false) {
						s = unsendable{s}
					}
					return m.Handler(ctx, spec, s)
				}
			}
			return adapter
		}
	})
	dead := newQueue(t, client, "dead", &pubsubpb.Subscription{})
	for name, receive := range map[string]func(queue) (any, error){
		"stream": func(q queue) (any, error) { return q.stream(&streamRequest{}).Recv() },
		"pull": func(q queue) (any, error) {
			return client.Pull(t.Context(), &pubsubpb.PullRequest{Subscription: q.sub.GetName(), MaxMessages: 1})
		},
	} {
		t.Run(name, func(t *testing.T) {
			q := newQueue(t, client, name, &pubsubpb.Subscription{RetryPolicy: &pubsubpb.RetryPolicy{},
				DeadLetterPolicy: &pubsubpb.DeadLetterPolicy{DeadLetterTopic: dead.sub.GetTopic()}})
			q.publish("a")
			broken.Store(true)
			if _, err := receive(q); err == nil {
				t.Fatal("the response arrived")
			}
			got := q.pull(1)
			if q.expect(got, "a"); got[0].GetDeliveryAttempt() != 1 {
				t.Errorf("the first delivery has delivery_attempt %d", got[0].GetDeliveryAttempt())
			}
		})
	}
}
