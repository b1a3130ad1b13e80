package checker_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// The reference judges the histories of mutation_broker_test.go and their mutants by the verdicts in
// the package comment. It shares no code or type with the checker. Since the operations do not overlap, it
// replays them one by one.

type judgment string

const (
	correct    judgment = "correct"
	broken     judgment = "broken"
	incomplete judgment = "incomplete" // nothing is broken, but evidence is lacking
	// The clients broke a recorder's rule, or the history leaves the reference's model.
	unspecified judgment = "unspecified"
)

// record has the fields of every kind of object.
type record struct {
	Topic, Subscription, Member, Key, Tag, Start, To string
	DeadLetters                                      string `json:"dead_letters"`

	Partition, Offset, Payload, Epoch, Sequence, Generation, Next, Cursor, Attempt, Attempts, Delivery, Lease int

	Producer      *int
	HighWatermark int `json:"high_watermark"`
	LogStart      int `json:"log_start"`
	AppendTime    int `json:"append_time"`
	PullSequence  int `json:"pull_sequence"`

	Fresh, Shared, Filtered bool
	Messages, Cursors       []record
	Partitions, Offsets     json.RawMessage // their types depend on the kind
}

func decode[T any](raw json.RawMessage) (value T) {
	_ = json.Unmarshal(raw, &value) // a missing field is zero
	return value
}

// event is a line of a history.
type event struct {
	record
	at            int // its number
	kind, outcome string
}

func (e event) succeeded() bool { return e.outcome == "ok" }

// place is an offset in a partition of topic t.
type place struct{ partition, offset int }

// sending is what the publishers say of a message.
type sending struct {
	key, tag                             string
	partition, producer, epoch, sequence int // producer -1: none
}

type reference struct {
	findings map[judgment]string
	outside  string // why no rule of the reference applies

	events     []event
	partitions int // if the topic's creation is missing: as many as the history mentions
	isCreated  bool
	drained    bool
	logs       map[string]*record // by topic/partition
	finals     map[string]int     // cursors, by subscription and partition

	sent      map[int]sending // by payload
	attempts  map[int]int     // by payload: publishes that were not refused
	firstCall map[int]int     // by payload: the first of them
	held      map[place]record
}

func (r *reference) find(j judgment, format string, args ...any) {
	if r.findings[j] == "" {
		r.findings[j] = fmt.Sprintf(format, args...)
	}
}

func judge(text string) (judgment, string) {
	r := &reference{findings: map[judgment]string{}, logs: map[string]*record{}, sent: map[int]sending{},
		attempts: map[int]int{}, firstCall: map[int]int{}, held: map[place]record{}, finals: map[string]int{}}
	r.read(text)
	r.readPublishes()
	if r.outside == "" {
		r.checkLogs()
		r.checkContents()
		r.checkEnds()
		r.checkOrdered()
		r.checkShared()
	}
	if r.outside != "" {
		return unspecified, r.outside
	}
	for _, j := range []judgment{broken, unspecified, incomplete} {
		if why := r.findings[j]; why != "" {
			return j, why
		}
	}
	return correct, ""
}

func (r *reference) read(text string) {
	for at, line := range slices.Collect(strings.Lines(text)) {
		fields := decode[map[string]json.RawMessage]([]byte(line))
		r.drained = r.drained || decode[bool](fields["drained"])
		for kind, body := range fields {
			if body[0] == '{' {
				r.add(event{decode[record](body), at, kind, decode[string](fields["outcome"])})
			}
		}
	}
}

func (r *reference) add(e event) {
	isFinal := e.kind == "log" || e.kind == "cursors"
	isKnown := e.Topic == "t" || e.Subscription == "t/a" || e.Subscription == "t/b" || (e.Topic == "dead" && isFinal)
	hasOutcome := isFinal || slices.Contains([]string{"ok", "refused", "unknown"}, e.outcome)
	if !isKnown || !hasOutcome {
		r.outside = "an unknown name or outcome"
	}
	if e.kind == "create" && e.Topic == "t" && e.succeeded() {
		count := decode[int](e.Partitions)
		if count == 0 || (r.partitions > 0 && !r.isCreated) || (r.isCreated && count != r.partitions) {
			r.outside = "the topic is used before its creation, or has no single partition count"
		}
		r.isCreated = true
		r.partitions = count
		return
	}
	for _, part := range slices.Concat([]record{e.record}, e.Messages, e.Cursors, decode[[]record](e.Partitions),
		decode[[]record](e.Offsets)) {
		if !r.isCreated {
			r.partitions = max(r.partitions, part.Partition+1)
		}
		if part.Partition >= r.partitions || (e.Topic == "dead" && e.Partition > 0) {
			r.outside = "a partition that was not created"
		}
	}
	name := fmt.Sprint(e.Topic, "/", e.Partition)
	switch log := r.logs[name]; {
	case e.kind != "log":
		r.events = append(r.events, e)
	case log == nil:
		r.logs[name] = &e.record
	default:
		log.HighWatermark = e.HighWatermark
		log.Messages = append(log.Messages, e.Messages...)
	}
}

func (r *reference) log(partition int) *record { return r.logs[fmt.Sprint("t/", partition)] }

func (r *reference) readPublishes() {
	numbers := map[sending]int{}
	for _, e := range r.events {
		if e.kind != "publish" {
			continue
		}
		if len(e.Messages) == 0 {
			r.outside = "a publish without messages"
		}
		for i, m := range e.Messages {
			s := sending{partition: e.Partition, producer: -1}
			if e.Producer != nil {
				s.producer, s.epoch, s.sequence = *e.Producer, e.Epoch, e.Sequence+i
				if other, isTaken := numbers[s]; isTaken && other != m.Payload {
					r.outside = "a sequence is used for two messages"
				}
				numbers[s] = m.Payload
			}
			s.key, s.tag = m.Key, m.Tag
			if before, isRetry := r.sent[m.Payload]; isRetry && before != s {
				r.outside = "two messages have one payload"
			}
			r.sent[m.Payload] = s
			if e.outcome != "refused" {
				if r.attempts[m.Payload]++; r.attempts[m.Payload] == 1 {
					r.firstCall[m.Payload] = e.at
				}
			}
		}
	}
	if len(r.sent) == 0 {
		r.outside = "the history does not record publishes"
	}
}

// shown returns the messages that a response shows in topic t.
func (e event) shown() (messages []record) {
	for i, m := range e.Messages {
		if e.kind != "pull" {
			m.Partition = e.Partition
		}
		if e.kind == "publish" {
			m.Offset = e.Offset + i
		}
		if e.succeeded() {
			messages = append(messages, m)
		}
	}
	return messages
}

func (r *reference) hold(m record) {
	at := place{m.Partition, m.Offset}
	before, isHeld := r.held[at]
	timesDiffer := before.AppendTime != 0 && m.AppendTime != 0 && before.AppendTime != m.AppendTime
	if isHeld && (before.Payload != m.Payload || timesDiffer) {
		r.find(broken, "%v holds two messages", at)
	}
	m.AppendTime = max(m.AppendTime, before.AppendTime)
	r.held[at] = m
}

// checkLogs requires logs without gaps that agree with all responses.
func (r *reference) checkLogs() {
	for name, log := range r.logs {
		for i, m := range log.Messages {
			if m.Offset != log.LogStart+i {
				r.find(broken, "%s has a gap", name)
			}
			if m.Partition = log.Partition; log.Topic == "t" {
				r.hold(m)
			} else if i > 0 && m.AppendTime != 0 && m.AppendTime < log.Messages[i-1].AppendTime {
				r.find(broken, "%s: append times fall", name)
			}
		}
		if log.LogStart+len(log.Messages) != log.HighWatermark {
			r.find(broken, "%s does not end at its high watermark", name)
		}
	}
	for _, e := range r.events {
		for i, m := range e.shown() {
			r.hold(m)
			if e.kind == "publish" && r.log(m.Partition) == nil {
				r.find(incomplete, "partition %d has no log", m.Partition)
			}
			if e.kind == "fetch" && (m.Offset != e.Offset+i || m.Offset >= e.HighWatermark) {
				r.find(broken, "line %d: a fetch has a gap, or passes its high watermark", e.at+1)
			}
		}
	}
}

func (r *reference) places() []place {
	return slices.SortedFunc(maps.Keys(r.held), func(a, b place) int {
		return 1000*(a.partition-b.partition) + a.offset - b.offset
	})
}

// checkContents requires that the logs hold what was published, no more often than allowed, and in order.
func (r *reference) checkContents() {
	type stream struct{ partition, producer int }
	copies, homes, times, last := map[int]int{}, map[string]int{}, map[int]int{}, map[stream]sending{}
	for _, at := range r.places() {
		m := r.held[at]
		s := r.sent[m.Payload]
		copies[m.Payload]++
		if copies[m.Payload] > r.attempts[m.Payload] || (s.producer >= 0 && copies[m.Payload] > 1) {
			r.find(broken, "payload %d is stored too often", m.Payload)
		}
		if home, hasHome := homes[s.key]; hasHome && home != at.partition && s.key != "" && r.isCreated {
			r.find(broken, "key %s is in two partitions", s.key)
		}
		homes[s.key] = at.partition
		if s.partition != at.partition {
			r.find(unspecified, "payload %d is in another partition than its publish names", m.Payload)
		}
		if m.AppendTime != 0 && m.AppendTime < times[at.partition] {
			r.find(broken, "%v: append times fall", at)
		}
		times[at.partition] = max(times[at.partition], m.AppendTime)
		before, follows := last[stream{at.partition, s.producer}]
		last[stream{at.partition, s.producer}] = s
		log := r.log(at.partition)
		switch {
		case !follows || s.producer < 0 || s.epoch > before.epoch:
		case s.epoch < before.epoch || s.sequence <= before.sequence:
			r.find(broken, "%v is out of order", at)
		case s.sequence > before.sequence+1 && log != nil && log.LogStart == 0:
			r.find(broken, "%v skips a sequence", at)
		}
	}
}

// checkEnds follows the end of each log through time. It never falls, and has only published messages below it.
func (r *reference) checkEnds() {
	ends := map[int]int{}
	reach := func(e event, partition, end int, isCurrent bool) {
		log := r.log(partition)
		if (isCurrent && end < ends[partition]) || (log != nil && end > log.HighWatermark) {
			r.find(broken, "line %d: the end of partition %d falls", e.at+1, partition)
		}
		ends[partition] = max(ends[partition], end)
		for at, m := range r.held {
			if at.partition == partition && at.offset < end && r.firstCall[m.Payload] > e.at {
				r.find(broken, "line %d: %v exists before its publish", e.at+1, at)
			}
		}
	}
	for _, e := range r.events {
		for _, m := range e.shown() {
			reach(e, m.Partition, m.Offset+1, false)
		}
		if e.kind == "fetch" && e.succeeded() {
			reach(e, e.Partition, e.HighWatermark, e.Fresh)
		}
		for _, state := range decode[[]record](e.Partitions) {
			if e.kind == "describe" && e.succeeded() {
				reach(e, state.Partition, state.HighWatermark, true)
				if state.LogStart > 0 {
					r.outside = "retention during the run"
				}
			}
		}
	}
}
