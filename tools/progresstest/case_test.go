//go:build integration

package progresstest

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

const (
	ordered    = "ordered"
	shared     = "shared"
	keyOrdered = "keys"

	maxAttempts = 5
	// patience bounds the waits that are not a part of the guarantee.
	patience = 2 * time.Minute
)

// variant is a kind of consumer and the mode of its subscription.
type variant struct{ consumer, mode string }

// testCase has a topic with one subscription.
type testCase struct {
	*site
	variant
	t          *testing.T
	topic, ref string
	partitions uint32
	producer   *client.Producer
	published  atomic.Int64
	workers    int
	isDown     atomic.Bool
	history    history
	nodeInput  *json.Encoder // with TypeScript
	// noteCreated lets the next case begin.
	noteCreated func()
}

func newTestCase(t *testing.T, s *site, v variant, noteCreated func()) *testCase {
	_, name, _ := strings.Cut(t.Name(), "/")
	topic := strings.ReplaceAll(name, "/", "-")
	c := &testCase{site: s, variant: v, t: t, topic: topic, ref: topic + "/work", noteCreated: noteCreated}
	c.history.handled = map[string]time.Time{}
	return c
}

// setup lists what differs from the defaults.
type setup struct {
	partitions                   uint32 // 0: four
	hasDeadLetters, lacksBreaker bool
}

func (c *testCase) create(s setup) {
	c.partitions = max(s.partitions, 4)
	c.createTopic(c.topic, c.partitions)
	request := &tapedeckv1.CreateSubscriptionRequest{
		Topic:                 c.topic,
		Name:                  "work",
		KeyOrdered:            c.mode == keyOrdered,
		DisableCircuitBreaker: s.lacksBreaker,
	}
	if c.mode != ordered {
		request.Mode = tapedeckv1.Mode_MODE_SHARED
	}
	if s.hasDeadLetters {
		request.MaxDeliveryAttempts = maxAttempts
		request.DeadLetterTopic = c.topic + ".dead"
		c.createTopic(request.GetDeadLetterTopic(), 1)
	}
	if c.consumer == push {
		request.Push = &tapedeckv1.PushConfig{Url: new(c.servePush()), Format: tapedeckv1.PushFormat_PUSH_FORMAT_RAW}
	}
	must(c.admin.CreateSubscription(c.t.Context(), request))(c.t)
	if c.consumer == typescript {
		c.nodeInput = c.startNodeProcess()
	}
	c.producer = must(c.admin.NewProducer(c.t.Context(), c.topic))(c.t)
	c.t.Cleanup(func() { check(c.t, c.producer.Close(context.Background())) })
	c.noteCreated()
}

func (c *testCase) createTopic(name string, partitions uint32) {
	must(c.admin.CreateTopic(c.t.Context(), &tapedeckv1.CreateTopicRequest{Name: name, Partitions: partitions}))(c.t)
	c.t.Cleanup(func() {
		// A topic that stays only takes CPU time from later cases.
		_, _ = c.admin.DeleteTopic(context.Background(), &tapedeckv1.DeleteTopicRequest{Topic: name, Force: true})
	})
}

// publish returns the message's payload, without waiting until it is stored.
func (c *testCase) publish(kind, key string) string {
	payload := fmt.Sprint(kind, " ", c.published.Add(1))
	m := &client.Message{Key: []byte(key), Payload: []byte(payload)}
	if err := c.producer.PublishAsync(context.Background(), m, nil); err != nil {
		c.t.Errorf("publish: %v", err)
	}
	return payload
}

func keyName(number int) string { return fmt.Sprint("key-", number) }

// publishBacklog stores messages that cycle through some keys.
func (c *testCase) publishBacklog(kind string, count, keys int) {
	for i := range count {
		c.publish(kind, keyName(i%keys))
	}
	check(c.t, c.producer.Flush(c.t.Context()))
}

// keepPublishing publishes good messages that cycle through 100 keys, until the case ends or stop is called.
func (c *testCase) keepPublishing(perSecond int) (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var publishing sync.WaitGroup
	publishing.Go(func() {
		next := time.Now()
		for i := 0; ctx.Err() == nil; i++ {
			c.publish(good, keyName(i%100))
			next = next.Add(time.Second / time.Duration(perSecond))
			harness.Sleep(ctx, time.Until(next))
		}
	})
	stop = func() {
		cancel()
		publishing.Wait()
	}
	c.t.Cleanup(stop)
	return stop
}

// waiting returns the number of messages that no handler has finished.
func (c *testCase) waiting() int { return int(c.published.Load()) - c.history.handledCount() }

// await reports whether a condition has come true by a deadline. It ends the case if a subscriber fails.
func (c *testCase) await(deadline time.Time, holds func() bool) bool {
	c.t.Helper()
	for !holds() {
		if failures := c.history.subscriberErrors(); len(failures) > 0 {
			c.t.Fatal(failures)
		}
		if time.Now().After(deadline) {
			return false
		}
		time.Sleep(100 * time.Millisecond)
	}
	return true
}

// awaitHandled waits until the workers have handled a number of messages.
func (c *testCase) awaitHandled(count int) {
	c.t.Helper()
	if !c.await(time.Now().Add(patience), func() bool { return c.history.handledCount() >= count }) {
		c.t.Fatalf("%d of %d messages were handled in %v: %s", c.history.handledCount(), count, patience, c.diagnosis())
	}
}

func (c *testCase) describe() (*tapedeckv1.GetSubscriptionResponse, error) {
	return c.admin.GetSubscription(c.t.Context(), &tapedeckv1.GetSubscriptionRequest{Subscription: c.ref})
}

func (c *testCase) diagnosis() string {
	state, err := c.describe()
	if err != nil {
		return err.Error()
	}
	return state.GetDiagnosis().GetSummary()
}

// isAcked reports whether every message is acked or dead-lettered.
func (c *testCase) isAcked() bool {
	state, err := c.describe()
	return err == nil && state.GetLag() == 0
}

// deadLetters returns the payloads in the dead-letter topic.
func (c *testCase) deadLetters() (payloads []string) {
	request := client.FetchRequest{Topic: c.topic + ".dead"}
	for isAtEnd := false; !isAtEnd; {
		page := must(c.admin.Fetch(c.t.Context(), request))(c.t)
		for _, m := range page.Messages {
			payloads = append(payloads, string(m.Payload))
		}
		request.Offset = page.Next
		isAtEnd = page.Next >= page.HighWatermark
	}
	return payloads
}

// measured logs a case's figures in one line, and fails the case unless they are within their limits.
func (c *testCase) measured(isWithinLimits bool, format string, args ...any) {
	c.t.Helper()
	figures := fmt.Sprintf(format, args...)
	if isWithinLimits {
		c.t.Logf("ok %s: %s", c.topic, figures)
		return
	}
	c.t.Errorf("MISSED %s: %s\ndiagnosis: %s", c.topic, figures, c.diagnosis())
}
