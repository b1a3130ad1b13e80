package pusher_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/fieldmaskpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/call"
)

func (in *incident) createWithPubSub(deadLetters *pubsubpb.DeadLetterPolicy) {
	must(in.subscriber.CreateSubscription(in.t.Context(), &pubsubpb.Subscription{Name: googleSubscription,
		Topic: googleTopic, DeadLetterPolicy: deadLetters, PushConfig: &pubsubpb.PushConfig{PushEndpoint: endpointURL}}))
	in.ref = "shop.orders/shop.hook"
	time.Sleep(time.Second) // the worker starts
}

func TestPubSubOutageOfSecondsDeadLettersNothing(t *testing.T) {
	inVirtualTime(t, func(in *incident) {
		in.createWithPubSub(&pubsubpb.DeadLetterPolicy{DeadLetterTopic: googleDeadLetters, MaxDeliveryAttempts: 5})
		in.answer(http.StatusInternalServerError)
		in.publish(100)
		if posts, _ := in.watch(3 * time.Second); len(posts) == 0 || len(posts) > 10 {
			in.t.Errorf("%d requests during the outage", len(posts))
		}
		in.answer(http.StatusOK)
		time.Sleep(5 * time.Second)
		in.expectDrained(0)
	})
}

func TestPubSubBacksOffWithoutARetryPolicy(t *testing.T) {
	inVirtualTime(t, func(in *incident) {
		in.createWithPubSub(nil)
		in.answer(http.StatusInternalServerError)
		in.publish(1)
		if posts, _ := in.watch(3 * time.Second); len(posts) < 2 || len(posts) > 5 {
			in.t.Fatalf("the message was posted %d times in 3 s", len(posts))
		}
		time.Sleep(65 * time.Second)
		for range 12 { // also between two requests, when the worker makes no pulls
			in.expect(tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_RETRYING, tapedeckv1.PushState_PUSH_STATE_PAUSED)
			in.watch(5 * time.Second)
		}
		if posts, _ := in.watch(2 * time.Minute); len(posts) != 2 {
			in.t.Errorf("%d requests in two minutes at the longest delay", len(posts))
		}
		in.answer(http.StatusOK)
		time.Sleep(time.Minute + time.Second)
		in.expectDrained(0)
	})
}

func TestPubSubPoisonMessageDoesNotStopTheOthers(t *testing.T) {
	inVirtualTime(t, func(in *incident) {
		in.createWithPubSub(nil)
		in.answerBy(func(body string) int {
			if strings.Contains(body, `"bTA="`) { // m0
				return http.StatusBadRequest
			}
			return http.StatusOK
		})
		in.publish(1)
		time.Sleep(10 * time.Second)
		in.publish(200) // it has a second poison message
		posts, _ := in.watch(20 * time.Second)
		accepted := 0
		for _, p := range posts {
			if p.status == http.StatusOK {
				accepted++
			}
		}
		if accepted != 199 {
			in.t.Errorf("%d of %d requests were accepted, want 199", accepted, len(posts))
		}
	})
}

func TestNativePushDoesNotBackOffAfterRejections(t *testing.T) {
	inVirtualTime(t, func(in *incident) {
		in.createNative(&tapedeckv1.CreateSubscriptionRequest{MinBackoff: durationpb.New(time.Minute),
			MaxBackoff: durationpb.New(time.Minute)})
		in.answer(http.StatusInternalServerError)
		in.publish(100)
		if posts, _ := in.watch(1500 * time.Millisecond); len(posts) != 100 {
			in.t.Errorf("%d of 100 messages were posted", len(posts))
		}
	})
}

func TestPubSubPauseOfPushKeepsNativeSettings(t *testing.T) {
	for name, setConfig := range map[string]func(*incident, *pubsubpb.PushConfig){
		"ModifyPushConfig": func(in *incident, config *pubsubpb.PushConfig) {
			must(in.subscriber.ModifyPushConfig(in.t.Context(),
				&pubsubpb.ModifyPushConfigRequest{Subscription: googleSubscription, PushConfig: config}))
		},
		"UpdateSubscription": func(in *incident, config *pubsubpb.PushConfig) {
			must(in.subscriber.UpdateSubscription(in.t.Context(), &pubsubpb.UpdateSubscriptionRequest{
				Subscription: &pubsubpb.Subscription{Name: googleSubscription, PushConfig: config},
				UpdateMask:   &fieldmaskpb.FieldMask{Paths: []string{"push_config", "retry_policy", "dead_letter_policy"}}}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(in *incident) { pausePushThroughPubSub(in, setConfig) })
		})
	}
}

func pausePushThroughPubSub(in *incident, setConfig func(*incident, *pubsubpb.PushConfig)) {
	t, ctx := in.t, in.t.Context()
	in.createWithPubSub(nil)
	must(in.UpdateSubscription(ctx, &tapedeckv1.UpdateSubscriptionRequest{Subscription: in.ref,
		CircuitBreaker: new(true), StuckAfter: durationpb.New(time.Hour),
		Push: &tapedeckv1.PushConfig{SigningSecret: new("whsec_c2lnbmluZyBzZWNyZXQgZm9yIHRlc3Rz"), Concurrency: 3,
			Format: tapedeckv1.PushFormat_PUSH_FORMAT_JSON}}))
	before := in.get()
	read := func() *pubsubpb.PushConfig {
		return must(in.subscriber.GetSubscription(ctx, &pubsubpb.GetSubscriptionRequest{Subscription: googleSubscription})).
			GetPushConfig()
	}
	config := read()

	setConfig(in, &pubsubpb.PushConfig{})
	setConfig(in, nil)
	time.Sleep(3 * time.Second)
	in.publish(1)
	if posts, _ := in.watch(time.Minute); len(posts) > 0 || proto.Size(read()) > 0 {
		t.Errorf("without an endpoint: %d requests, and the configuration %v", len(posts), read())
	}
	if s := in.get(); s.GetPush() != nil || !strings.Contains(s.GetPushStatus().GetReason(), "signing secret") {
		t.Errorf("without an endpoint: the settings %v and the status %v", s.GetPush(), s.GetPushStatus())
	}

	setConfig(in, config)
	if posts, _ := in.watch(3 * time.Second); len(posts) != 1 || !posts[0].signed {
		t.Errorf("with the endpoint again: %+v", posts)
	}
	after := in.get()
	if !proto.Equal(after.GetPush(), before.GetPush()) || !after.GetCircuitBreaker() ||
		after.GetStuckAfter().AsDuration() != time.Hour {
		t.Errorf("the subscription was %v, and is %v", before, after)
	}

	config.Wrapper = &pubsubpb.PushConfig_PubsubWrapper_{PubsubWrapper: &pubsubpb.PushConfig_PubsubWrapper{}}
	setConfig(in, config)
	if format := in.get().GetPush().GetFormat(); format != tapedeckv1.PushFormat_PUSH_FORMAT_PUBSUB {
		t.Errorf("the format is %v after a request for Google's envelope", format)
	}
}

func TestPausedSubscriptionLooksEmptyToPubSubClients(t *testing.T) {
	inVirtualTime(t, func(in *incident) {
		ctx := in.t.Context()
		created := must(in.subscriber.CreateSubscription(ctx,
			&pubsubpb.Subscription{Name: googleSubscription, Topic: googleTopic}))
		in.ref = "shop.orders/shop.hook"
		in.call(&call.PauseSubscription{Subscription: in.ref})
		in.publish(1)
		pulled := must(in.subscriber.Pull(ctx, &pubsubpb.PullRequest{Subscription: googleSubscription, MaxMessages: 1}))
		got := must(in.subscriber.GetSubscription(ctx, &pubsubpb.GetSubscriptionRequest{Subscription: googleSubscription}))
		if len(pulled.GetReceivedMessages()) > 0 || !proto.Equal(got, created) {
			in.t.Errorf("pulled %v from %v, which was %v", pulled, got, created)
		}

		stream := must(in.subscriber.StreamingPull(ctx))
		err := stream.Send(&pubsubpb.StreamingPullRequest{Subscription: googleSubscription, StreamAckDeadlineSeconds: 10})
		if err != nil {
			in.t.Fatal(err)
		}
		paused := time.Now()
		in.call(&call.PauseSubscription{Subscription: in.ref, For: time.Minute})
		received := must(stream.Recv()).GetReceivedMessages()
		if waited := time.Since(paused); len(received) != 1 || waited < time.Minute || waited > 62*time.Second {
			in.t.Errorf("the stream received %v after %v", received, waited)
		}
	})
}
