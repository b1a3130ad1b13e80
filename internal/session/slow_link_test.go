package session

import (
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// readyProducer returns a rig whose producer has published one message.
func readyProducer(t *testing.T, cfg ProducerConfig) *rig {
	t.Helper()
	r := newRig(1, cfg, 1)
	if err := r.add("k", 0); err != nil {
		t.Fatal(err)
	}
	r.run(time.Second)
	return r
}

// send adds a message and returns the timeout of its first attempt, which stays unanswered.
func (r *rig) send(t *testing.T, token uint64, bytes int) time.Duration {
	t.Helper()
	if err := r.p.Add(r.now, batch.Message{Payload: make([]byte, bytes)}, token); err != nil {
		t.Fatal(err)
	}
	sends := r.p.Poll(r.now)
	if len(sends) != 1 {
		t.Fatalf("%d requests for one message", len(sends))
	}
	return sends[0].Deadline
}

func TestPublishTimeoutAllowsForAllBytesInFlight(t *testing.T) {
	r := readyProducer(t, ProducerConfig{Linger: -1, DeliveryTimeout: 16 * time.Second})
	// Each 512 KiB adds four seconds to the six of an attempt, up to the delivery timeout.
	for i, want := range []time.Duration{10 * time.Second, 14 * time.Second, 16 * time.Second} {
		if got := r.send(t, uint64(i+1), 512<<10).Round(time.Second); got != want {
			t.Errorf("batch %d has a timeout of %v, want %v", i, got, want)
		}
	}
}

func TestDeliveryTimeoutDuringTheFirstAttempt(t *testing.T) {
	r := readyProducer(t, ProducerConfig{Linger: -1, DeliveryTimeout: 5 * time.Second})
	r.send(t, 1, 100)
	r.run(6 * time.Second)
	if err := r.outcomes[1].Err; err == nil || !strings.Contains(err.Message, "did not respond") {
		t.Errorf("got %v", err)
	}
}

func TestPullTimeoutFollowsTheLink(t *testing.T) {
	co := newCoordinator(t, 0)
	c, now := newConsumerRig(1, co, ConsumerConfig{Wait: -1}).c, model.Mono(1)
	// pull ends the next pull after a share of its timeout, and returns the timeout.
	pull := func(share float64, err *model.Error) time.Duration {
		for end := now.Add(time.Minute); now < end; now = now.Add(100 * time.Millisecond) {
			var pulls []Send
			for _, s := range c.Poll(now) {
				if _, ok := s.Call.(*call.Pull); ok {
					pulls = append(pulls, s)
					continue
				}
				result, failure := co.serve(s.Call)
				c.Done(now, s.ID, result, failure)
			}
			if len(pulls) == 0 {
				continue
			}
			now = now.Add(time.Duration(share * float64(pulls[0].Deadline)))
			var result call.ClientResult
			if err == nil {
				result, _ = co.serve(pulls[0].Call)
			}
			c.Done(now, pulls[0].ID, result, err)
			return pulls[0].Deadline
		}
		t.Fatal("no pull")
		return 0
	}
	late, down := model.Errorf(model.DeadlineExceeded, "no answer"), model.Errorf(model.Unavailable, "down")
	for i, step := range []struct {
		seconds int
		share   float64
		err     *model.Error
	}{
		{5, 0.1, down}, // a quick failure says nothing about the link
		{5, 1, late}, {10, 0.95, late}, {20, 1, late}, {40, 1, late}, {80, 1, late},
		{80, 0.5, nil}, // a slow success keeps the timeout
		{80, 0, nil}, {40, 0, nil}, {20, 0, nil}, {10, 0, nil}, {5, 0, nil}, {5, 0, nil},
	} {
		if got := pull(step.share, step.err); got != time.Duration(step.seconds)*time.Second {
			t.Fatalf("pull %d has a timeout of %v, want %d s", i, got, step.seconds)
		}
	}
}
