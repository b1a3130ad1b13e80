package pusher_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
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
		in.expect(tapedeckv1.DiagnosisCause_DIAGNOSIS_CAUSE_STUCK, tapedeckv1.PushState_PUSH_STATE_PAUSED)
		in.watch(time.Minute)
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
