//go:build integration

package incidenttest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

const (
	messagesPerSecond = 100
	maxDeadLetters    = 10
)

// outage is the failure of a database that all consumers use. They have a subscription each, on one topic.
type outage struct {
	*site
	topic         *topic
	isDown        atomic.Bool
	subscriptions atomic.Int32

	began, finished chan struct{}
	// These are set before finished is closed.
	recoveredAt time.Time
	backlogEnd  int // the number of messages published until then
}

// TestIntegrationOutage checks that circuit breakers survive an outage, with a crash of their coordinator in it.
func TestIntegrationOutage(t *testing.T) {
	s := startSite(t)
	o := &outage{site: s, topic: s.createTopic(t, "orders"), began: make(chan struct{}),
		finished: make(chan struct{})}
	var ready, running sync.WaitGroup
	for kind, modes := range map[string][]mode{golang: allModes, python: {keyOrdered}, push: {keyOrdered}} {
		for _, m := range modes {
			ready.Add(1)
			isReady := sync.OnceFunc(ready.Done)
			running.Go(func() {
				defer isReady() // also if the subtest is skipped or fails
				name := fmt.Sprintf("%s-%s", kind, m)
				t.Run(name, func(t *testing.T) { o.consume(newConsumer(t, s, kind).subscribe(t, "orders", name, m), m, isReady) })
			})
		}
	}
	ready.Wait()
	if err := o.play(t); err != nil {
		t.Error(err)
	}
	running.Wait()
}

func (o *outage) play(t *testing.T) error {
	const margin = 5 * time.Second // of normal operation, before and after
	stopPublishing := o.topic.publishEvery(time.Second / messagesPerSecond)
	time.Sleep(margin)

	o.isDown.Store(true)
	start := time.Now()
	close(o.began)
	time.Sleep(outageLength / 2)
	err := o.crashCoordinators(t)
	time.Sleep(max(outageLength-time.Since(start), margin))
	t.Logf("the outage has lasted %.0fs", time.Since(start).Seconds())

	o.recoveredAt = time.Now()
	o.backlogEnd = o.topic.published()
	o.isDown.Store(false)
	time.Sleep(margin)
	stopPublishing()
	close(o.finished)
	return err
}

// crashCoordinators kills one node after another, until each subscription has lost the leader of its coordinator.
// A node starts again when the others have taken over.
func (o *outage) crashCoordinators(t *testing.T) error {
	leaders, err := o.awaitLeaders(t.Context(), nil)
	pending := slices.Sorted(maps.Keys(leaders))
	for err == nil && len(pending) > 0 {
		victim := leaders[pending[0]]
		pending = slices.DeleteFunc(pending, func(ref string) bool { return leaders[ref] == victim })
		err = harness.Crash.Inject(t.Context(), victim, func() error {
			t.Logf("killed %s; the coordinators of %d subscriptions remain", victim.ID, len(pending))
			_, err := o.awaitLeaders(t.Context(), victim)
			return err
		})
		err = errors.Join(err, o.cluster.AwaitWhole(t.Context(), patience, nil))
		if err == nil {
			leaders, err = o.awaitLeaders(t.Context(), nil)
		}
	}
	return err
}

// awaitLeaders returns the node that coordinates each subscription, which is the one that has its metrics.
func (o *outage) awaitLeaders(ctx context.Context, down *harness.Node) (leaders map[string]*harness.Node, err error) {
	err = o.cluster.Await(ctx, patience, func(ctx context.Context) error {
		leaders = map[string]*harness.Node{}
		for _, n := range o.cluster.Nodes {
			if n == down {
				continue
			}
			text, err := o.admin.Metrics(ctx, n.Address)
			if err != nil {
				return err
			}
			for _, match := range sampleLine.FindAllStringSubmatch(text, -1) {
				leaders[match[3]] = n
			}
		}
		if want := int(o.subscriptions.Load()); len(leaders) < want {
			return fmt.Errorf("%d of %d subscriptions have a coordinator", len(leaders), want)
		}
		return nil
	})
	return leaders, err
}

// calls records what a handler has seen.
type calls struct {
	mu        sync.Mutex
	successes []int // without repetitions
	handledAt map[int]time.Time
}

func (c *calls) record(number int, isDown *atomic.Bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if isDown.Load() {
		return errOutage
	}
	if _, isRepeated := c.handledAt[number]; !isRepeated {
		c.handledAt[number] = time.Now()
		c.successes = append(c.successes, number)
	}
	return nil
}

// consume follows one subscription through the outage. Nobody intervenes.
func (o *outage) consume(s *subscription, m mode, isReady func()) {
	t := s.t
	deadLetterTopic := strings.ReplaceAll(s.ref, "/", ".") + ".dead"
	s.cli("update", o.createDeadLetterTopic(t, deadLetterTopic)+" --circuit-breaker") // Pub/Sub clients start without
	seen := &calls{handledAt: map[int]time.Time{}}
	stop := s.consume(func(_ context.Context, number int) error { return seen.record(number, &o.isDown) })
	o.subscriptions.Add(1)
	isReady()

	<-o.began
	began := time.Now()
	var openedAt time.Time
	eventually(t, slack, func() error {
		state, err := s.describe()
		if state.GetBreaker().GetState() != tapedeckv1.BreakerState_BREAKER_STATE_OPEN {
			return errors.Join(err, fmt.Errorf("the breaker is not open: {%v}", state.GetDiagnosis()))
		}
		openedAt = time.Now().Add(-state.GetBreaker().GetOpenFor().AsDuration())
		return nil
	})

	<-o.finished
	check(t, o.topic.producer.Flush(t.Context()))
	eventually(t, patience+outageLength, func() error {
		state, err := s.describe()
		if err != nil || state.GetLag() > 0 || causeOf(state.GetDiagnosis()) != "ok" {
			return errors.Join(err, fmt.Errorf("the lag is %d: {%v}", state.GetLag(), state.GetDiagnosis()))
		}
		return nil
	})
	stop()

	seen.mu.Lock()
	defer seen.mu.Unlock()
	dead := o.deadLetters(t, deadLetterTopic)
	t.Logf("the breaker opened after %.1fs; %d dead letters of %d messages", openedAt.Sub(began).Seconds(),
		len(dead), o.topic.published())
	if len(dead) > maxDeadLetters {
		t.Errorf("%d dead letters, want at most %d", len(dead), maxDeadLetters)
	}
	checkOrder(t, seen.successes, m)
	o.checkHandled(t, seen.handledAt, dead)
}

func checkOrder(t *testing.T, successes []int, m mode) {
	if m == shared {
		return // it has no order
	}
	last := map[int]int{}
	for _, number := range successes {
		group := number % keys
		if m == ordered {
			group = int(partitionOf(number))
		}
		if number < last[group] {
			t.Errorf("message %d was first handled after %d", number, last[group])
			return
		}
		last[group] = number
	}
}

func (o *outage) checkHandled(t *testing.T, handledAt map[int]time.Time, dead []int) {
	var lost []int
	var delays []time.Duration // from the end of the outage, for the messages that it has held up
	for number := range o.topic.published() {
		at, isHandled := handledAt[number]
		if !isHandled && !slices.Contains(dead, number) {
			lost = append(lost, number)
		}
		if number < o.backlogEnd && at.After(o.recoveredAt) {
			delays = append(delays, at.Sub(o.recoveredAt))
		}
	}
	if len(lost) > 0 || len(delays) == 0 {
		t.Fatalf("%d messages were handled after the outage; neither handled nor dead-lettered: %v", len(delays), lost)
	}
	t.Logf("delivery resumed after %.1fs, and the backlog of %d was handled after %.1fs", slices.Min(delays).Seconds(),
		len(delays), slices.Max(delays).Seconds())
}
