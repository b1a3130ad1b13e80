package contract

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

const (
	letterTopic     = "dead"
	letterRetention = 20 * time.Second
)

// letterLedger knows the fate of every dead letter, without asking the partition that counts the losses.
type letterLedger struct {
	*cluster
	member     *member
	payloads   []string              // by offset in the dead-letter topic
	excused    map[model.Offset]bool // dismissed, or deleted on purpose
	consumedAt model.Offset          // where a responsible subscription of the dead-letter topic starts
}

// lostLetters lets dead letters expire between redrives, dismissals, deletions of records and restarts. The topic must
// count exactly those that nobody has dealt with.
func lostLetters(c *cluster) {
	c.options.Limits.SegmentAge = random.Pick(c.rand, time.Second, 5*time.Second)
	hasStore := c.coin()
	topic := &call.CreateTopic{Name: letterTopic, Settings: model.TopicSettings{RetentionTime: letterRetention}}
	if hasStore {
		c.options.Objects.Latency = 10 * time.Millisecond
		topic.Settings.LocalRetentionTime = time.Second
	}
	c.start(1)
	c.admin(topic)
	c.admin(&call.CreateTopic{Name: "copies"})
	c.subscribeExactly("s", settings{Mode: model.ModeShared, MaxAttempts: 1, DeadLetterTopic: letterTopic})
	l := &letterLedger{cluster: c, member: c.member(sub), excused: map[model.Offset]bool{}, consumedAt: math.MaxUint64}
	for range 4 {
		l.fail(1 + c.rand.IntN(4))
		c.wait(c.rand.Between(0, letterRetention))
		random.Pick(c.rand, l.redriveSome, l.dismissOne, l.dismissSome, l.deleteRecords, l.subscribe, c.disrupt)()
		l.check()
	}
	c.disrupt()
	c.eventually("all dead letters expire", func() bool { return int(l.logStart()) == len(l.payloads) })
	l.check()
}

// fail makes new dead letters.
func (l *letterLedger) fail(count int) {
	for range count {
		published := l.publish(1)[0]
		var got positions
		l.eventually("a delivery", func() bool {
			got = l.member.pull()
			return len(got) > 0
		})
		l.must(l.member.nack(got, call.AtOnce))
		l.payloads = append(l.payloads, string(published.Payload))
		l.eventually("the dead letter is stored", func() bool {
			return int(l.topic(letterTopic).Partitions[0].HighWatermark) == len(l.payloads)
		})
	}
}

func (l *letterLedger) logStart() (start model.Offset) {
	l.eventually("the dead-letter topic has a leader", func() bool {
		p := l.topic(letterTopic).Partitions[0]
		start = p.LogStart
		return p.Err == nil
	})
	return start
}

// withoutExpiry runs a step whose effect on each letter must be known, and passes the first retained offset.
func (l *letterLedger) withoutExpiry(step func(start model.Offset)) {
	retain := func(d time.Duration) {
		l.admin(&call.UpdateTopic{Name: letterTopic, Settings: model.TopicSettings{RetentionTime: d}})
	}
	retain(time.Hour)
	l.wait(2 * time.Second) // the partition takes the setting over
	step(l.logStart())
	retain(letterRetention)
}

func (l *letterLedger) anyOffset() model.Offset { return model.Offset(l.rand.IntN(len(l.payloads))) }

// redriveSome races with retention. The copies show which letters it has saved.
func (l *letterLedger) redriveSome() {
	l.try(&call.Redrive{Topic: letterTopic, To: "copies", MaxMessages: uint32(1 + l.rand.IntN(3))})
	l.eventually("the copies are stored", func() bool {
		// This redrive selects no letter, but fails while an earlier one is not finished.
		return l.try(&call.Redrive{Topic: letterTopic, Start: model.Offset(len(l.payloads))}).err == nil
	})
}

func (l *letterLedger) dismissOne() {
	l.withoutExpiry(func(start model.Offset) {
		offset := l.anyOffset()
		q := &call.DismissDeadLetters{Topic: letterTopic, Only: &offset}
		if offset < start {
			l.refused(model.NotFound, q)
			return
		}
		l.must(q)
		l.excused[offset] = true
	})
}

func (l *letterLedger) dismissSome() {
	end := l.anyOffset() + 1
	l.excuseBelow(end, &call.DismissDeadLetters{Topic: letterTopic, End: end})
}

func (l *letterLedger) deleteRecords() {
	end := l.anyOffset() + 1
	l.Deletable = max(l.Deletable, end)
	l.excuseBelow(end, &call.DeleteRecords{Topic: letterTopic, Before: end})
}

func (l *letterLedger) excuseBelow(end model.Offset, q call.Client) {
	l.withoutExpiry(func(start model.Offset) {
		l.must(q)
		for o := start; o < end; o++ {
			l.excused[o] = true
		}
	})
}

// subscribe adds a subscription to the dead-letter topic. Only one for Pub/Sub without a filter is responsible.
func (l *letterLedger) subscribe() {
	l.withoutExpiry(func(start model.Offset) {
		q := &call.CreateSubscriptionCall{Topic: letterTopic, Name: fmt.Sprint("s", len(l.payloads)),
			Start: model.Start{Kind: model.StartEarliest}}
		if l.coin() {
			q.Start.Kind = model.StartLatest
			start = model.Offset(len(l.payloads))
		}
		isForPubSub := l.coin()
		if isForPubSub {
			q.Settings.Mode = model.ModeShared
			q.Settings.PubSubName = "projects/p/subscriptions/dead-" + q.Name
		}
		if l.rand.IntN(3) == 0 {
			q.Settings.Filter = `attributes.tenant == "a"`
		} else if isForPubSub {
			l.consumedAt = min(l.consumedAt, start)
		}
		l.must(q)
	})
}

// check compares the topic's counts with the ledger.
func (l *letterLedger) check() {
	var start model.Offset
	var got call.DeadLetterBacklog
	l.eventually("retention rests for one request", func() bool {
		start = l.logStart()
		got = l.must(&call.GetRedrive{Topic: letterTopic}).(*call.GetRedriveResult).Backlog
		return start == l.logStart()
	})
	copies := l.read("copies")
	var waiting, lost uint64
	for i, payload := range l.payloads {
		offset := model.Offset(i)
		isRedriven := slices.ContainsFunc(copies, func(m batch.Message) bool { return string(m.Payload) == payload })
		switch {
		case isRedriven || l.excused[offset] || offset >= l.consumedAt:
		case offset < start:
			lost++
		default:
			waiting++
		}
	}
	l.equal("lost dead letters", got.Lost, lost)
	l.equal("waiting dead letters", got.Waiting, waiting)
	l.require(waiting > 0 || got.RetentionUsedPermille == 0, "no letter waits, but the backlog is %+v", got)
}
