package client_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/sim/apptest"
)

func subscribeTo(t *testing.T, c *client.Client, req *tapedeckv1.CreateSubscriptionRequest,
	opts ...client.SubscriberOption) *client.Subscriber {
	t.Helper()
	if _, err := c.CreateSubscription(t.Context(), req); err != nil {
		t.Fatal(err)
	}
	s, err := c.Subscribe(t.Context(), req.GetTopic()+"/"+req.GetName(), opts...)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestDeadLettersCarryHandlerErrors(t *testing.T) {
	for _, mode := range []tapedeckv1.Mode{tapedeckv1.Mode_MODE_ORDERED, tapedeckv1.Mode_MODE_SHARED} {
		t.Run(mode.String(), func(t *testing.T) {
			apptest.Run(t, apptest.Options{}, func(t *testing.T, cluster *apptest.Cluster) {
				testHandlerErrors(t, cluster.Client(), mode)
			})
		})
	}
}

func testHandlerErrors(t *testing.T, c *client.Client, mode tapedeckv1.Mode) {
	createTopic(t, c, "orders", 1)
	createTopic(t, c, "dead", 1)
	letters, reported := subscribeTo(t, c, &tapedeckv1.CreateSubscriptionRequest{Topic: "dead", Name: "read"}), 0
	s := subscribeTo(t, c, &tapedeckv1.CreateSubscriptionRequest{Topic: "orders", Name: "work", Mode: mode,
		MaxDeliveryAttempts: 2, DeadLetterTopic: "dead"}, client.WithContinueOnError(func(error) { reported++ }))
	publishMany(t, c, "orders", 4)
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error)
	go func() {
		done <- s.Run(ctx, func(_ context.Context, m *client.Message) error {
			switch m.Offset {
			case 1:
				return fmt.Errorf("try %d \xff", m.Attempt)
			case 3:
				m.Reject(errors.New(strings.Repeat("ü", 600)))
			}
			return nil
		})
	}()
	var got []string
	for m, err := range letters.Messages(ctx) {
		if err != nil {
			t.Fatal(err)
		}
		of := func(name string) string { return m.Attributes["tapedeck.dead-letter."+name] + "|" }
		if got = append(got, of("offset")+of("attempts")+of("cause")+of("error")); len(got) == 2 {
			break
		}
	}
	stop()
	if err := <-done; err != nil || reported != 2 {
		t.Errorf("Run returned %v and reported %d errors", err, reported)
	}
	want := []string{"1|2|nacked|try 2 \uFFFD|", "3|1|rejected|" + strings.Repeat("ü", 510) + "...|"}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("dead letters: %q", got)
	}
}

func TestRejectWithoutADeadLetterTopicNacks(t *testing.T) {
	apptest.Run(t, apptest.Options{}, func(t *testing.T, cluster *apptest.Cluster) {
		c, trouble := cluster.Client(), make(chan error, 1)
		createTopic(t, c, "orders", 1)
		s := subscribeTo(t, c, &tapedeckv1.CreateSubscriptionRequest{Topic: "orders", Name: "work"},
			client.WithTrouble(func(err error) { trouble <- err }))
		publishMany(t, c, "orders", 1)
		for m, err := range s.Messages(t.Context()) {
			if err != nil {
				t.Fatal(err)
			}
			if m.Attempt == 2 {
				break
			}
			m.Reject(nil)
		}
		if err := <-trouble; !strings.Contains(err.Error(), "no dead-letter topic") {
			t.Error(err)
		}
	})
}

// Offsets 0 to 5 alternate between two keys. The handler acks offset 0 and fails each batch.
func TestRunBatchErrorCountsOneAttemptPerOrder(t *testing.T) {
	for name, test := range map[string]struct {
		req  *tapedeckv1.CreateSubscriptionRequest
		want string // offset:attempt of the redeliveries
	}{
		"ordered": {&tapedeckv1.CreateSubscriptionRequest{}, "1:2 2:1 3:1 4:1 5:1"},
		"key-ordered": {&tapedeckv1.CreateSubscriptionRequest{Mode: tapedeckv1.Mode_MODE_SHARED, KeyOrdered: true},
			"1:2 2:2 3:1 4:1 5:1"},
	} {
		t.Run(name, func(t *testing.T) {
			apptest.Run(t, apptest.Options{}, func(t *testing.T, cluster *apptest.Cluster) {
				c, req := cluster.Client(), proto.CloneOf(test.req)
				req.Topic, req.Name = "orders", "work"
				createTopic(t, c, "orders", 1)
				publishKeys(t, c, 6, func(i int) string { return fmt.Sprint(i % 2) })
				if _, err := c.CreateSubscription(t.Context(), req); err != nil {
					t.Fatal(err)
				}
				if got := failOneBatch(t, c); got != "0:1 1:1 2:1 3:1 4:1 5:1" {
					t.Fatalf("the first batch is %s", got)
				}
				if got := receiveAttempts(t, c, 5); got != test.want {
					t.Errorf("got %s, want %s", got, test.want)
				}
			})
		})
	}
}

// receiveAttempts returns the next messages by offset. They can arrive in several pulls.
func receiveAttempts(t *testing.T, c *client.Client, count int) string {
	s, err := c.Subscribe(t.Context(), "orders/work")
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for m, err := range s.Messages(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		if got = append(got, fmt.Sprintf("%d:%d", m.Offset, m.Attempt)); len(got) == count {
			break
		}
	}
	slices.Sort(got)
	return strings.Join(got, " ")
}

func failOneBatch(t *testing.T, c *client.Client) string {
	s, err := c.Subscribe(t.Context(), "orders/work")
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	failed := errors.New("handler failed")
	err = s.RunBatch(t.Context(), 10, func(_ context.Context, batch []*client.Message) error {
		for _, m := range batch {
			if got = append(got, fmt.Sprintf("%d:%d", m.Offset, m.Attempt)); m.Offset == 0 {
				m.Ack()
			}
		}
		return failed
	})
	if !errors.Is(err, failed) {
		t.Errorf("RunBatch returned %v", err)
	}
	return strings.Join(got, " ")
}
