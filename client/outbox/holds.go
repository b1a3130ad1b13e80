package outbox

import (
	"maps"
	"slices"
	"strings"
	"time"
)

// maxHolds bounds the held keys, and also the held topics. Each is an argument of the relay's query.
const maxHolds = 1000

// holds is the keys and topics whose rows wait behind a refused row. They are only in memory: after a release, or in
// another relay, the refused row is read first again.
type holds struct {
	topics    map[string]bool
	keys      map[string]map[string]bool // by topic
	keyless   []int64                    // row IDs
	keyCount  int                        // with the keyless rows
	releaseAt time.Time                  // zero until startWaiting
}

// condition is the end of a WHERE clause.
type condition struct {
	text string
	args []any
}

func (h *holds) count() int { return len(h.topics) + h.keyCount }

func (h *holds) has(r *row) bool { return h.topics[r.topic] || h.keys[r.topic][string(r.message.Key)] }

// holdTopic does nothing at the limit. The topic's rows are then read and refused in each round.
func (h *holds) holdTopic(topic string) {
	if h.topics == nil {
		h.topics = map[string]bool{}
	}
	if len(h.topics) < maxHolds {
		h.topics[topic] = true
	}
}

// holdKey holds the row's whole topic at the limit.
func (h *holds) holdKey(r *row) {
	if h.keyCount == maxHolds {
		h.holdTopic(r.topic)
		return
	}
	h.keyCount++
	if len(r.message.Key) == 0 {
		h.keyless = append(h.keyless, r.id)
		return
	}
	if h.keys == nil {
		h.keys = map[string]map[string]bool{}
	}
	if h.keys[r.topic] == nil {
		h.keys[r.topic] = map[string]bool{}
	}
	h.keys[r.topic][string(r.message.Key)] = true
}

// startWaiting follows a round without a new hold. If the wait began earlier, many refused rows could take all of it.
func (h *holds) startWaiting() {
	if h.count() > 0 && h.releaseAt.IsZero() {
		h.releaseAt = time.Now().Add(recheckInterval)
	}
}

// releaseIfDue reports whether it has released all holds.
func (h *holds) releaseIfDue() bool {
	if h.releaseAt.IsZero() || time.Now().Before(h.releaseAt) {
		return false
	}
	*h = holds{}
	return true
}

// condition excludes the held rows, and those of some more topics.
func (h *holds) condition(topics []string) condition {
	var c condition
	topics = slices.AppendSeq(topics, maps.Keys(h.topics))
	slices.Sort(topics)
	topics = slices.Compact(topics)
	if len(topics) > 0 {
		c.text += " AND topic NOT IN " + placeholders(len(topics))
	}
	for _, topic := range topics {
		c.args = append(c.args, topic)
	}
	if len(h.keyless) > 0 {
		c.text += " AND id NOT IN " + placeholders(len(h.keyless))
	}
	for _, id := range h.keyless {
		c.args = append(c.args, id)
	}
	for _, topic := range slices.Sorted(maps.Keys(h.keys)) {
		c.text += " AND (topic <> ? OR message_key IS NULL OR message_key NOT IN " + placeholders(len(h.keys[topic])) + ")"
		c.args = append(c.args, topic)
		for _, key := range slices.Sorted(maps.Keys(h.keys[topic])) {
			c.args = append(c.args, []byte(key))
		}
	}
	return c
}

func placeholders(count int) string { return "(?" + strings.Repeat(", ?", count-1) + ")" }
