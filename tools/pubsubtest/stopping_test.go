//go:build integration

package pubsubtest

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2"
	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
)

// TestIntegrationStoppingSubscribers stops nine of ten subscribers while each has a job. Each of them nacks what it
// gets next, which must not use up a message's attempts.
func TestIntegrationStoppingSubscribers(t *testing.T) {
	t.Parallel()
	n := startDev(t)
	for _, perSecond := range []int{2, 10, 100} {
		t.Run(fmt.Sprint(perSecond, " per second"), func(t *testing.T) {
			t.Parallel()
			testStoppingSubscribers(t, n, perSecond)
		})
	}
}

func testStoppingSubscribers(t *testing.T, n *node, perSecond int) {
	const subscribers, seconds = 10, 4
	c, name := googleClient(t, n), fmt.Sprint("jobs", perSecond)
	jobs := createTopic(t, c, name)
	createTopic(t, c, "dead-"+name)
	s := subscription(name, name)
	s.DeadLetterPolicy = &pubsubpb.DeadLetterPolicy{DeadLetterTopic: topicName("dead-" + name), MaxDeliveryAttempts: 5}
	createSubscription(t, c, s)

	var all sync.WaitGroup
	var handled sync.Map
	var busy atomic.Int32
	longJobs, endLongJobs := context.WithCancel(stepContext(t))
	most, stopMost := context.WithCancel(stepContext(t))
	last, stopLast := context.WithCancel(stepContext(t))
	defer all.Wait()
	defer stopLast()
	defer stopMost()
	defer endLongJobs()
	start := func(ctx context.Context, handle func(context.Context, *pubsub.Message)) {
		subscriber := googleClient(t, n).Subscriber(name)
		all.Go(func() {
			if err := subscriber.Receive(ctx, handle); err != nil {
				t.Error(err)
			}
		})
	}
	for range subscribers - 1 {
		markBusy := sync.OnceFunc(func() { busy.Add(1) })
		start(most, func(_ context.Context, m *pubsub.Message) {
			markBusy()
			<-longJobs.Done()
			m.Ack()
		})
	}
	start(last, func(_ context.Context, m *pubsub.Message) {
		handled.Store(string(m.Data), true)
		m.Ack()
	})
	eventually(t, func(context.Context) error {
		publish(t, jobs, &pubsub.Message{Data: []byte("long")})
		if n := busy.Load(); n < subscribers-1 {
			return fmt.Errorf("only %d subscribers have a job", n)
		}
		return nil
	})

	stopMost()
	for i := range seconds * perSecond {
		time.Sleep(time.Second / time.Duration(perSecond))
		jobs.Publish(t.Context(), &pubsub.Message{Data: fmt.Append(nil, i)})
	}
	jobs.Flush()
	endLongJobs()
	eventually(t, func(context.Context) error {
		for i := range seconds * perSecond {
			if _, ok := handled.Load(fmt.Sprint(i)); !ok {
				return fmt.Errorf("no handler has seen message %d", i)
			}
		}
		return nil
	})
}

// TestIntegrationReceiveAgain cancels Receive during a backlog, and calls it again on the same Subscriber. The library
// does not read what its last stream has got, and the next one has the same client ID.
func TestIntegrationReceiveAgain(t *testing.T) {
	t.Parallel()
	const limit, calls = 100, 4
	c := googleClient(t, startDev(t))
	jobs := createTopic(t, c, "jobs")
	subscriber := createSubscription(t, c, subscription("jobs", "jobs"))
	subscriber.ReceiveSettings.MaxOutstandingMessages = limit
	messages := make([]*pubsub.Message, 10*limit*calls)
	for i := range messages {
		messages[i] = &pubsub.Message{Data: fmt.Append(nil, i)}
	}
	publish(t, jobs, messages...)

	for call := range calls {
		// The unread messages stay leased for ten seconds, so a call that waits for them gets none.
		ctx, cancel := context.WithTimeout(t.Context(), 7*time.Second)
		var handled atomic.Int64
		// One slow job keeps the stream open, while the acks of the others make room for messages that are not read.
		err := subscriber.Receive(ctx, func(_ context.Context, m *pubsub.Message) {
			if handled.Add(1) == 3*limit {
				cancel()
				time.Sleep(time.Second)
			}
			m.Ack()
		})
		cancel()
		check(t, err)
		if handled.Load() < 3*limit {
			t.Errorf("call %d has handled %d messages", call+1, handled.Load())
		}
	}
}
