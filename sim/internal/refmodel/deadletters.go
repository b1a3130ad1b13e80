package refmodel

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/subscription"
)

// letterTime bounds the copying of a partition's dead letters, including one retry.
const letterTime = time.Second

// letterState is the progress of copying a message to the dead-letter topic.
type letterState struct {
	started bool
	certain bool          // the broker's ack implies a copy in the current topic
	due     time.Duration // it is acked by then
}

// letterCount bounds the copies of one message with one number of attempts.
type letterCount struct{ least, most int }

// failure is how a delivery ended, in the words of a dead letter's attributes.
type failure struct{ cause, text string }

var (
	timedOut   = failure{cause: "timed-out"}
	memberLost = failure{cause: "member-lost"}
)

const rejected = "rejected"

func nackFailure(q *call.Nack) failure {
	if q.Reject {
		return failure{rejected, call.NackError(q.Error)}
	}
	return failure{"nacked", call.NackError(q.Error)}
}

func (d *sub) exhausted(m *message) bool {
	return d.settings.MaxAttempts != 0 && (m.attempts >= d.settings.MaxAttempts || m.failure.cause == rejected)
}

func (st *state) letterKey(d *sub, p, offset int) string {
	m := &d.partitions[p].messages[offset]
	return fmt.Sprintln(d.ref, d.alias, p, offset, m.attempts, m.failure.cause, m.failure.text,
		digest(st.stored(d, p, offset).Message))
}

// startDeadLetters notes the messages that the broker now copies and acks, or no longer has to.
func (s *step) startDeadLetters(d *sub) {
	open := s.topicNamed(DeadLetterTopic) != nil
	d.each(func(p, offset int, m *message) {
		switch {
		case !open || !d.exhausted(m):
			m.letter = letterState{}
		case !m.letter.started:
			key := s.letterKey(d, p, offset)
			s.letters[key] = letterCount{s.letters[key].least, s.letters[key].most + 1}
			m.letter, m.maybeAcked = letterState{true, !m.maybeAcked, s.now.To + letterTime}, true
			d.unknown = d.unknown || m.holder != 0 // the limit was lowered during its lease
		}
	})
	s.anyLetters = s.anyLetters || d.unknown && d.settings.MaxAttempts != 0
}

func (s *step) finishDeadLetters(d *sub) {
	d.each(func(p, offset int, m *message) {
		if m.letter.started && !d.unknown && s.history.deadline(m.letter.due, letterTime) < s.now.From {
			s.observeAcked(d, p, offset)
		}
	})
}

// fetchDeadLetters compares the topic with the expected letters, in any order.
func (s *step) fetchDeadLetters(q *call.Fetch) {
	if q.Offset != 0 || s.refused() {
		return
	}
	got, found := s.Result.(*call.FetchResult), map[string]int{}
	for _, m := range s.contents(got.Batches, 0, got.Next) {
		added := map[string]string{}
		m.Attributes = slices.DeleteFunc(m.Attributes, func(a batch.Attribute) bool {
			added[a.Name] = a.Value
			return strings.HasPrefix(a.Name, "tapedeck.dead-letter.")
		})
		key := fmt.Sprintln(added[subscription.AttributeSubscription], added[subscription.AttributeAlias],
			added[subscription.AttributePartition], added[subscription.AttributeOffset],
			added[subscription.AttributeAttempts], added[subscription.AttributeCause], added[subscription.AttributeError],
			digest(m))
		found[key]++
		expect(s.anyLetters || found[key] <= s.letters[key].most, "unexpected dead letter %s", key)
	}
	least := 0
	for _, key := range slices.Sorted(maps.Keys(s.letters)) {
		least += s.letters[key].least
		expect(got.Next < got.HighWatermark || found[key] >= s.letters[key].least, "missing dead letter %s", key)
	}
	expect(int(got.HighWatermark) >= least, "%d of %d dead letters", got.HighWatermark, least)
}
