package services

import (
	"fmt"
	"sync"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/node/live/internal/metrics"
)

// A cluster can have more subscriptions than one call has time to check. A call therefore starts with those that were
// asked longest ago, and reports the last verdicts of the rest, so that successive calls find every alarm.

// verdict is the outcome of checking a subscription, a group or a dead-letter topic.
type verdict struct {
	alarms []*tapedeckv1.Alarm
	// failure says why the state is unknown, as a clause such as "the coordinator has no quorum". Empty: it is known.
	failure string
}

// lane has items that wait for the same raft groups. Each lane has workers of its own, so that a coordinator that
// hangs holds up only its own items.
type lane struct {
	keys             []string // of the items; unique in a survey
	workers, perCall int
	// check returns a verdict for each item, given its index in keys.
	check func(items []int) []verdict
}

type pastVerdict struct {
	verdict
	askedAt time.Time
}

// survey checks one kind of item. The zero value is ready, and safe for concurrent use.
type survey struct {
	mu   sync.Mutex
	past map[string]pastVerdict // a stored map never changes, so concurrent calls need not wait for each other
}

// run starts checks until a time, and waits for them. It forgets the items that are in no lane.
func (s *survey) run(noun string, lanes []*lane, startUntil time.Time) findings {
	s.mu.Lock()
	past := s.past
	s.mu.Unlock()

	fresh := make([][]*verdict, len(lanes))
	var checking sync.WaitGroup
	for i, l := range lanes {
		checking.Go(func() { fresh[i] = l.run(past, startUntil) })
	}
	checking.Wait()

	now := time.Now()
	next := map[string]pastVerdict{}
	var t tally
	for i, l := range lanes {
		for k, key := range l.keys {
			if v := fresh[i][k]; v != nil {
				next[key] = pastVerdict{verdict{alarms: withoutTexts(v.alarms), failure: v.failure}, now}
				t.addFresh(*v)
			} else {
				next[key] = past[key]
				t.addPast(past[key], now)
			}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.past = next
	return t.findings(noun)
}

// run returns nil for the items that it had no time for.
func (l *lane) run(past map[string]pastVerdict, startUntil time.Time) []*verdict {
	order := make([]int, len(l.keys))
	askedAt := make([]time.Time, len(l.keys))
	for i, key := range l.keys {
		order[i] = i
		askedAt[i] = past[key].askedAt
	}
	verdicts := make([]*verdict, len(l.keys))
	turns := metrics.OldestFirst{Workers: l.workers, PerCall: l.perCall,
		AskedAt: func(i int) time.Time { return askedAt[i] }, IsOver: func() bool { return !time.Now().Before(startUntil) }}
	turns.Renew(order, func(items []int) {
		for i, v := range l.check(items) {
			verdicts[items[i]] = &v
		}
	})
	return verdicts
}

// withoutTexts copies alarms without the summary and the advice, which can quote what another caller may not see.
func withoutTexts(alarms []*tapedeckv1.Alarm) (copies []*tapedeckv1.Alarm) {
	for _, a := range alarms {
		copies = append(copies, &tapedeckv1.Alarm{Kind: a.GetKind(), Title: a.GetTitle(), Cause: a.GetCause(),
			Subscription: a.GetSubscription(), ConsumerGroup: a.GetConsumerGroup(), DeadLetterTopic: a.GetDeadLetterTopic()})
	}
	return copies
}

// tally adds up the verdicts of a survey.
type tally struct {
	alarms []*tapedeckv1.Alarm

	failed       int
	firstFailure string
	notReached   int
	outdated     int
	oldest       time.Duration // of the outdated verdicts
}

func (t *tally) addFresh(v verdict) {
	t.alarms = append(t.alarms, v.alarms...)
	if v.failure == "" {
		return
	}
	if t.failed == 0 {
		t.firstFailure = v.failure
	}
	t.failed++
}

func (t *tally) addPast(v pastVerdict, now time.Time) {
	age := now.Sub(v.askedAt)
	if age > metrics.MaxResultAge || v.failure != "" {
		t.notReached++
		return
	}
	t.outdated++
	t.oldest = max(t.oldest, age)
	for _, a := range withoutTexts(v.alarms) { // other calls read the stored ones
		a.Summary = fmt.Sprintf("This was found %v ago.", age.Round(time.Second))
		t.alarms = append(t.alarms, a)
	}
}

func (t *tally) findings(noun string) findings {
	f := findings{alarms: t.alarms}
	if t.failed > 0 {
		f.unchecked = append(f.unchecked,
			fmt.Sprintf("%s could not be checked: %s.", countOf(t.failed, noun), t.firstFailure))
	}
	if t.notReached > 0 {
		f.unchecked = append(f.unchecked,
			fmt.Sprintf("There was no time to check %s. The next call to this node continues.", countOf(t.notReached, noun)))
	}
	if t.outdated > 0 {
		f.unchecked = append(f.unchecked,
			fmt.Sprintf("The state of %s is up to %v old.", countOf(t.outdated, noun), t.oldest.Round(time.Second)))
	}
	return f
}
