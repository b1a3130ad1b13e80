package contract

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// fixture is a monitor of one partition, which "a" owns in ordered mode.
type fixture struct {
	*progressMonitor
	now       time.Duration
	violation string // the first
}

var (
	ordered     = model.SubscriptionSettings{Mode: model.ModeOrdered}
	shared      = model.SubscriptionSettings{Mode: model.ModeShared}
	keyOrdered  = model.SubscriptionSettings{Mode: model.ModeShared, KeyOrdered: true}
	withBreaker = model.SubscriptionSettings{Mode: model.ModeShared, CircuitBreaker: model.On, MaxAttempts: 2}
)

func newFixture(s model.SubscriptionSettings) *fixture {
	f := &fixture{}
	s.MinBackoff = time.Minute
	s.MaxBackoff = time.Minute
	f.progressMonitor = newProgressMonitor(progressConfig{
		Settings: s,
		Now:      func() time.Duration { return f.now },
		Owner:    func(model.Partition) model.MemberID { return "a" },
		Violate: func(invariant, format string, args ...any) {
			if f.violation == "" {
				f.violation = invariant + ": " + fmt.Sprintf(format, args...)
			}
		},
	}, 1)
	return f
}

func (f *fixture) pass(seconds int) {
	for range seconds {
		f.now += time.Second
		f.Check()
	}
}

func (f *fixture) join(id model.MemberID) *progressMember {
	return f.Join(progressMemberConfig{ID: id, Handlers: 1})
}

func (f *fixture) good(key string) *progressMessage { return f.Publish(0, key, false) }

// holdBehindJob makes a member run one message and hold another, beside the idle member "b".
func (f *fixture) holdBehindJob(cfg progressMemberConfig, secondKey string) {
	cfg.ID = "a"
	cfg.Handlers = 1
	a := f.Join(cfg)
	a.Start(f.good("k"))
	a.Receive(f.good(secondKey))
	f.join("b")
}

func (f *fixture) failBatch(w *progressMember) (good *progressMessage) {
	good = f.good("")
	w.Start(good, f.Publish(0, "", true)).End(progressFailed)
	return good
}

func (f *fixture) deadLetterInOutage(n int) {
	f.pass(1)
	f.BeginOutage()
	f.deadLetterAt(f.join("a"), n)
}

func (f *fixture) deadLetterAt(w *progressMember, n int) {
	for range n {
		msg := f.good("")
		w.Start(msg).End(progressFailed)
		f.deadLetter(msg, "nacked")
	}
}

func (f *fixture) retryEvery(interval time.Duration) {
	w, msg := f.join("a"), f.good("")
	f.pass(1)
	f.BeginOutage()
	f.breakerIsOpen()
	for range 100 {
		f.now += interval
		w.Receive(msg)
		w.Start(msg).End(progressFailed)
	}
}

func (f *fixture) startDuringPause(seconds int) {
	w := f.join("a")
	f.Pause(time.Hour)
	f.pass(seconds)
	w.Start(f.good(""))
}

func (f *fixture) deadLetterAtBrokenMember(n int) {
	broken := f.join("a")
	f.join("b")
	broken.Break()
	f.deadLetterAt(broken, n)
}

// retryOneOfTwo fails two messages after some dead letters, and then retries only the first.
func (f *fixture) retryOneOfTwo(letters int) {
	w := f.join("a")
	f.deadLetterAt(w, letters)
	first := f.good("")
	w.Start(f.good("")).End(progressFailed)
	for range 100 {
		w.Start(first).End(progressFailed)
		f.pass(1)
	}
}

var monitorCases = []struct {
	name     string
	settings model.SubscriptionSettings
	run      func(f *fixture)
	want     string // a part of the violation; "": none
}{
	{"a message waits in a buffer", shared, func(f *fixture) {
		f.holdBehindJob(progressMemberConfig{}, "k")
		f.pass(17)
	}, "message 0/1 has waited 17s, now in the buffer of a, beside an idle handler of b"},
	{"a copy that was taken back is interrupted", keyOrdered, func(f *fixture) {
		a, b, msg := f.join("a"), f.join("b"), f.good("k")
		a.Receive(msg)
		b.Receive(msg)
		b.Start(msg).End(progressSucceeded)
		a.Start(msg).End(progressInterrupted)
		f.pass(20)
	}, ""},
	{"a repeated delivery is interrupted", keyOrdered, func(f *fixture) {
		a, msg := f.join("a"), f.good("k")
		for _, outcome := range []progressOutcome{progressSucceeded, progressInterrupted} {
			a.Receive(msg)
			a.Start(msg).End(outcome)
		}
		f.pass(20)
	}, "message 0/0"},
	{"it waits only briefly", shared, func(f *fixture) {
		f.holdBehindJob(progressMemberConfig{}, "k")
		f.pass(15)
	}, ""},
	{"its key is running", keyOrdered, func(f *fixture) {
		f.holdBehindJob(progressMemberConfig{}, "k")
		f.pass(60)
	}, ""},
	{"another key is running", keyOrdered, func(f *fixture) {
		f.holdBehindJob(progressMemberConfig{}, "other")
		f.pass(60)
	}, messageWaits},
	{"an older client holds it", shared, func(f *fixture) {
		f.holdBehindJob(progressMemberConfig{KeepsPrefetched: true}, "k")
		f.pass(60)
	}, ""},
	{"the cluster is unhealthy", shared, func(f *fixture) {
		f.holdBehindJob(progressMemberConfig{}, "k")
		f.unhealthyUntil(50 * time.Second)
		f.pass(60)
	}, ""},
	{"only a member that is not the owner is idle", ordered, func(f *fixture) {
		other := f.good("")
		f.giveUp(other)
		f.join("a").Start(other)
		f.join("b")
		f.good("")
		f.pass(60)
	}, ""},
	{"it waits for its backoff, and then longer", shared, func(f *fixture) {
		f.join("a").Start(f.good("")).End(progressFailed)
		f.pass(80)
	}, memberIdles},
	{"it waits only for its backoff", shared, func(f *fixture) {
		f.join("a").Start(f.good("")).End(progressFailed)
		f.pass(70)
	}, ""},
	{"keys never move", keyOrdered, func(f *fixture) {
		a := f.join("a")
		f.join("b")
		for i := range 60 {
			f.good(fmt.Sprint(i % 3))
		}
		for offset := range model.Offset(30) {
			c := a.Start(f.Message(0, offset))
			f.pass(1)
			c.End(progressSucceeded)
		}
	}, "b has had no call for 16s"},
	{"an open breaker holds an untried message back", withBreaker, func(f *fixture) {
		f.deadLetterInOutage(10)
		f.good("")
		f.pass(17)
	}, "message 0/10 has waited 17s"},
	{"an open breaker paces retries", withBreaker, func(f *fixture) { f.retryOneOfTwo(10) }, ""},
	{"a closed one does not", withBreaker, func(f *fixture) { f.retryOneOfTwo(9) }, messageWaits},
	{"a handler starts early in a pause", shared, func(f *fixture) { f.startDuringPause(5) }, ""},
	{"a handler starts late in a pause", shared, func(f *fixture) { f.startDuringPause(6) }, pauseStopsCalls},
	{"a good message dies in a batch", shared, func(f *fixture) {
		f.deadLetter(f.failBatch(f.Join(progressMemberConfig{ID: "a", Handlers: 1, MaxBatch: 8})), "nacked")
	}, goodSurvives},
	{"a broken member costs ten letters", withBreaker, func(f *fixture) { f.deadLetterAtBrokenMember(10) }, ""},
	{"it costs eleven", withBreaker, func(f *fixture) { f.deadLetterAtBrokenMember(11) }, brokenContained},
	{"batches do not shrink", shared, func(f *fixture) {
		w := f.Join(progressMemberConfig{ID: "a", Handlers: 1, MaxBatch: 8})
		f.failBatch(w)
		for range 10 {
			w.Start(f.Message(0, 0), f.Message(0, 1)).End(progressFailed)
		}
	}, batchesShrink},
	{"an outage costs ten letters", withBreaker, func(f *fixture) { f.deadLetterInOutage(10) }, ""},
	{"an outage costs eleven letters", withBreaker, func(f *fixture) { f.deadLetterInOutage(11) }, outageContained},
	{"one retry a second", withBreaker, func(f *fixture) { f.retryEvery(time.Second) }, ""},
	{"two retries a second", withBreaker, func(f *fixture) { f.retryEvery(time.Second / 2) }, outageContained},
}

func TestMonitor(t *testing.T) {
	for _, c := range monitorCases {
		t.Run(c.name, func(t *testing.T) {
			f := newFixture(c.settings)
			c.run(f)
			if (c.want == "") != (f.violation == "") || !strings.Contains(f.violation, c.want) {
				t.Errorf("the violation is %q, want %q", f.violation, c.want)
			}
		})
	}
}
