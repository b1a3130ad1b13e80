//go:build integration

package handlertest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/internal/testkit/ports"
)

const (
	maxAttempts = 5
	// maxDeadLetters is the number of messages that a circuit breaker gives up in an outage.
	maxDeadLetters = 10
)

// subscription has the workers of one kind of consumer, and records which messages they have handled.
type subscription struct {
	*topic
	variant
	// id is its name within the topic, or within the Pub/Sub project that is named like the topic.
	id              string
	principal       string
	balancer        *balancer // nil: Google's libraries use n1
	endpoint        string    // the address for push
	deadLetterTopic string
	workers         []*worker
	// isComplete says that every message is acked, and no more will come.
	isComplete bool

	handledMu sync.Mutex
	// handled has the end of each payload's first successful call. It is zero for a message that was given up.
	handled map[string]time.Time
}

func (p *topic) newSubscription(id string, v variant) *subscription {
	s := &subscription{topic: p, variant: v, id: id, principal: "worker", handled: map[string]time.Time{}}
	p.subscriptions = append(p.subscriptions, s)
	p.t.Cleanup(func() {
		if p.t.Failed() && p.site != nil {
			s.saveEvents()
		}
	})
	return s
}

// subscribe adds a subscription with the defaults of its protocol.
func (p *topic) subscribe(id string, v variant) *subscription {
	s := p.newSubscription(id, v)
	s.create(setup{})
	return s
}

// setup lists what differs from the defaults of a consumer's protocol.
type setup struct {
	partitions uint32
	attempts   uint32 // it adds a dead-letter topic
	// isExactlyOnce is for Google's libraries, and adjust for the others.
	isExactlyOnce bool
	adjust        func(*tapedeckv1.CreateSubscriptionRequest)
}

func withoutBreaker(r *tapedeckv1.CreateSubscriptionRequest) { r.DisableCircuitBreaker = true }

// ref returns the native name.
func (s *subscription) ref() string {
	if s.isGoogle() {
		return fmt.Sprintf("%s/%s.%s", s.name, s.name, s.id)
	}
	return s.name + "/" + s.id
}

func (s *subscription) create(wanted setup) {
	if wanted.attempts > 0 {
		s.createDeadLetterTopic()
	}
	if s.isGoogle() {
		s.createThroughPubsub(wanted)
		return
	}
	request := &tapedeckv1.CreateSubscriptionRequest{
		Topic:               s.name,
		Name:                s.id,
		KeyOrdered:          s.mode == keyOrdered,
		MaxDeliveryAttempts: wanted.attempts,
		DeadLetterTopic:     s.deadLetterTopic,
	}
	if s.mode != ordered {
		request.Mode = tapedeckv1.Mode_MODE_SHARED
	}
	if s.consumer == push {
		s.endpoint = must(ports.Reserve(1))(s.t)[0]
		request.Push = &tapedeckv1.PushConfig{Url: new("http://" + s.endpoint + "/"),
			Format: tapedeckv1.PushFormat_PUSH_FORMAT_RAW}
	}
	if wanted.adjust != nil {
		wanted.adjust(request)
	}
	must(s.admin.CreateSubscription(s.t.Context(), request))(s.t)
	if s.isTimed && s.consumer != push {
		s.host() // its start is no part of the measured time
	}
}

func (s *subscription) createDeadLetterTopic() {
	s.deadLetterTopic = s.name + "." + s.id + ".dead"
	s.createTopic(s.deadLetterTopic, 1)
}

// addDeadLetters gives an existing subscription a dead-letter topic, and updates it with further flags.
func (s *subscription) addDeadLetters(flags string) {
	s.createDeadLetterTopic()
	s.cli("update", fmt.Sprintf("--max-attempts %d --dead-letter-topic %s %s", maxAttempts, s.deadLetterTopic, flags))
}

// pubsubAddress returns the only server of Google's libraries. It is on loopback, which each worker checks again.
func (s *subscription) pubsubAddress() string {
	if s.balancer != nil {
		return s.balancer.Addr().String()
	}
	return s.cluster.Nodes[0].Address
}

func (s *subscription) createThroughPubsub(wanted setup) {
	const topics = "projects/_/topics/"
	fields := object{"topic": topics + s.name, "enableMessageOrdering": s.mode == keyOrdered,
		"enableExactlyOnceDelivery": wanted.isExactlyOnce}
	if wanted.attempts > 0 {
		fields["deadLetterPolicy"] = object{"deadLetterTopic": topics + s.deadLetterTopic,
			"maxDeliveryAttempts": wanted.attempts}
	}
	body := string(must(json.Marshal(fields))(s.t))
	url := fmt.Sprintf("http://%s/v1/projects/%s/subscriptions/%s", s.pubsubAddress(), s.name, s.id)
	// After an election, an earlier try may have succeeded.
	s.eventually(stepLimit, func() error { return s.request(http.MethodPut, url, body, http.StatusConflict) })
}

// request returns the response as an error, unless its status is OK or one of the allowed ones.
func (p *topic) request(method, url, body string, allowed ...int) error {
	request := must(http.NewRequestWithContext(p.t.Context(), method, url, strings.NewReader(body)))(p.t)
	request.Header.Set("Content-Type", "application/json")
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode == http.StatusOK || slices.Contains(allowed, response.StatusCode) {
		return nil
	}
	text, _ := io.ReadAll(response.Body)
	return fmt.Errorf("%s %s: %s", method, url, text)
}

// cli runs `tapedeck subscription VERB REF FLAGS`.
func (s *subscription) cli(verb, flags string) {
	s.t.Helper()
	command := fmt.Sprintf("subscription %s %s --timeout 1m %s", verb, s.ref(), flags)
	check(s.t, s.cluster.CLI().RunAll(s.t.Context(), command))
}

func (s *subscription) setPaused(isPaused bool) {
	if isPaused {
		must(s.admin.PauseSubscription(s.t.Context(), &tapedeckv1.PauseSubscriptionRequest{Subscription: s.ref()}))(s.t)
	} else {
		must(s.admin.ResumeSubscription(s.t.Context(), &tapedeckv1.ResumeSubscriptionRequest{Subscription: s.ref()}))(s.t)
	}
}

func (s *subscription) describe() (*tapedeckv1.GetSubscriptionResponse, error) {
	return s.admin.GetSubscription(s.t.Context(), &tapedeckv1.GetSubscriptionRequest{Subscription: s.ref()})
}

func (s *subscription) diagnosis() string {
	state, err := s.describe()
	if err != nil {
		return err.Error()
	}
	return state.GetDiagnosis().GetSummary()
}

// isAcked reports whether every message is acked or dead-lettered.
func (s *subscription) isAcked() bool {
	state, err := s.describe()
	isOpen := func(p *tapedeckv1.SubscriptionPartition) bool { return p.GetLag() > 0 || p.GetError() != nil }
	return err == nil && state.GetLag() == 0 && !slices.ContainsFunc(state.GetPartitions(), isOpen)
}

// deadLetters returns the numbers in the dead-letter topic.
func (s *subscription) deadLetters() (numbers []int) {
	for _, m := range s.readLog(s.deadLetterTopic) {
		numbers = append(numbers, numberOf(string(m.Payload)))
	}
	return numbers
}

func (s *subscription) noteHandled(payload string, at time.Time) {
	s.handledMu.Lock()
	defer s.handledMu.Unlock()
	if s.handled[payload].IsZero() {
		s.handled[payload] = at
	}
}

// giveUp counts a message as handled, because it is skipped or may become a dead letter.
func (s *subscription) giveUp(number int) { s.noteHandled(s.message(number).payload, time.Time{}) }

func (s *subscription) handledAt(payload string) (at time.Time, isHandled bool) {
	s.handledMu.Lock()
	defer s.handledMu.Unlock()
	at, isHandled = s.handled[payload]
	return at, isHandled
}

func (s *subscription) handledCount() int {
	s.handledMu.Lock()
	defer s.handledMu.Unlock()
	return len(s.handled)
}

// waiting returns the number of messages that no handler has finished.
func (s *subscription) waiting() int { return s.published() - s.handledCount() }

// longestWait returns the longest time from the publish call to the end of the handler, or until now, among the good
// messages from a number on.
func (s *subscription) longestWait(from int) (longest time.Duration) {
	for number := from; number < s.published(); number++ {
		if m := s.message(number); m.kind == good {
			at, _ := s.handledAt(m.payload)
			longest = max(longest, cmp.Or(at, time.Now()).Sub(m.publishedAt))
		}
	}
	return longest
}

// await waits for a step of the workers.
func (s *subscription) await(what string, holds func() bool) {
	s.t.Helper()
	if !s.holdsBy(time.Now().Add(stepLimit), holds) {
		state, err := s.describe()
		s.t.Fatalf("not within %v: %s\n%v %v", stepLimit, what, state, err)
	}
}

// awaitHandled waits until the workers have handled a number of messages.
func (s *subscription) awaitHandled(count int) {
	s.t.Helper()
	if !s.holdsBy(time.Now().Add(patience), func() bool { return s.handledCount() >= count }) {
		s.t.Fatalf("%d of %d messages were handled in %v: %s", s.handledCount(), count, patience, s.diagnosis())
	}
}

// finish waits until all is acked and stops the workers. The judge then also requires that nothing is missing.
func (s *subscription) finish() {
	s.t.Helper()
	if s.t.Failed() {
		return
	}
	s.stopPublishing()
	s.flush()
	s.await("all messages are acked", s.isAcked)
	time.Sleep(500 * time.Millisecond) // a member that still has stale messages would go on with them
	s.stop(s.workers...)
	s.isComplete = true
}
