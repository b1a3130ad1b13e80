package main

import (
	"fmt"
	"maps"
	"slices"
)

// firstOffset is where all groups start. The record below it is read only after an offset reset.
const firstOffset = 1

// topicLog has the records of each partition, in order. A recovery leaves a gap in their offsets.
type topicLog [partitions][]entry

type entry struct {
	position
	payload string
}

func (l *topicLog) add(at position, payload string) {
	l[at.partition] = append(l[at.partition], entry{at, payload})
}

// violation is a broken promise, and the payload that shows it.
type violation struct {
	payload string
	text    string
}

func violated(payload any, format string, args ...any) violation {
	return violation{payload: fmt.Sprint(payload), text: fmt.Sprintf(format, args...)}
}

// judge compares what the clients were told with the log.
func judge(producers map[string]promise, o *observed, log topicLog) (violations []violation) {
	for _, role := range slices.Sorted(maps.Keys(producers)) {
		violations = append(violations, judgeProducer(role, producers[role], o, log)...)
	}
	for _, group := range slices.Sorted(maps.Keys(o.reads)) {
		violations = append(violations, judgeGroup(group, o.reads[group], log)...)
	}
	return violations
}

func judgeProducer(role string, promised promise, o *observed, log topicLog) (violations []violation) {
	var latest [partitions]entry // of the previous acknowledged record
	for number := range o.flushed[role] {
		r := record{role, number}
		copies := log.find(r)
		told, isAcked := o.acked[r]
		failure, hasFailed := o.failed[r]
		isLast := number == o.flushed[role]-1 // it was sent to a healthy cluster
		switch {
		case isAcked == hasFailed:
			violations = append(violations, violated(r, "%q does not have exactly one outcome", r))
		case hasFailed && (promised.succeeds || isLast):
			violations = append(violations, violated(r, "failure: %s", failure))
		case len(copies) > 1 && promised.once:
			violations = append(violations, violated(r, "duplicate: %q is at %v", r, copies))
		case hasFailed:
		case len(copies) == 0:
			if promised.stored {
				violations = append(violations, violated(r, "loss: %q was acknowledged, but is not in the log", r))
			}
		case told >= 0 && !slices.Contains(copies, position{r.partition(), told}):
			violations = append(violations, violated(r, "%q was acknowledged at offset %d, but is at %v", r, told, copies))
		case promised.ordered:
			previous := latest[r.partition()]
			latest[r.partition()] = entry{copies[len(copies)-1], r.String()}
			if latest[r.partition()].offset < previous.offset {
				overtaken := previous.payload
				violations = append(violations,
					violated(overtaken, "reordering: %q at %v follows %q at %v", overtaken, previous.position, r, copies))
			}
		}
	}
	if sent := o.flushed[role]; sent > 0 && !promised.stored && !hasResumed(role, sent, log) {
		last := record{role, sent - 1}
		violations = append(violations, violated(last, "none of the last records up to %q is in the log", last))
	}
	return violations
}

// hasResumed reports whether the log has any record that a producer sent after its recovery. With acks=0 a healthy
// cluster can still miss some, because the client writes them to a pooled connection that an earlier fault has broken.
func hasResumed(role string, sent int, log topicLog) bool {
	for number := max(0, sent-recoveryRecords); number < sent; number++ {
		if len(log.find(record{role, number})) > 0 {
			return true
		}
	}
	return false
}

func (l topicLog) find(r record) (copies []position) {
	want := r.String()
	for _, e := range l[r.partition()] {
		if e.payload == want {
			copies = append(copies, e.position)
		}
	}
	return copies
}

func judgeGroup(group string, reads map[position]string, log topicLog) (violations []violation) {
	unmatched := maps.Clone(reads)
	for _, entries := range log {
		for _, e := range entries {
			at, payload := e.position, e.payload
			read, wasRead := reads[at]
			delete(unmatched, at)
			switch {
			case at.offset < firstOffset && wasRead:
				violations = append(violations, violated(payload, "offset reset: group %s read %v", group, at))
			case at.offset >= firstOffset && !wasRead:
				violations = append(violations, violated(payload, "group %s never read %q at %v", group, payload, at))
			case wasRead && read != payload:
				violations = append(violations, violated(payload, "group %s read %q at %v, not %q", group, read, at, payload))
			}
		}
	}
	for at, read := range unmatched {
		violations = append(violations, violated(read, "group %s read %q at %v, beyond the log's end", group, read, at))
	}
	return violations
}
