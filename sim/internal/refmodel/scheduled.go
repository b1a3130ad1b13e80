package refmodel

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file follows docs/guides/topics.md.

// ReleaseTime bounds the time from a message's due time until it is in its topic.
const ReleaseTime = 4 * Slack

// Copy is a batch of scheduled or redriven messages that the broker appended.
type Copy struct {
	Window    // from its append time until it was committed
	Topic     string
	Partition model.Partition
	Base      model.Offset
	Messages  []batch.Message
}

// pending is a message that the broker has yet to append to a topic.
type pending struct {
	call.ScheduledMessage // a redriven message has no ID
	due                   time.Duration
	audience              string // see stored
	anyPartition          bool   // despite its key
}

// offset returns a scheduled message's first position in the staging log, which ends its ID.
func (p *pending) offset() model.Offset {
	n, _ := strconv.ParseUint(p.ID[strings.LastIndex(p.ID, "-")+1:], 10, 64)
	return model.Offset(n)
}

// partition returns false if the broker may choose.
func (p *pending) partition(t *topic) (model.Partition, bool) {
	if p.HasPartition || len(p.Key) == 0 || p.anyPartition {
		return p.Partition, p.HasPartition
	}
	return batch.PartitionFor(p.Key, uint32(len(t.logs)), model.Murmur2), true
}

func (t *topic) pendingID(id string) *pending {
	return find(t.pending, func(p *pending) bool { return p.ID == id })
}

func (t *topic) dropPending(match func(pending) bool) {
	t.pending = slices.DeleteFunc(slices.Clone(t.pending), match)
}

func (s *step) schedule(q *call.Schedule) {
	var named []model.Partition
	var messages []batch.Message
	for _, m := range q.Messages {
		if messages = append(messages, m.Message); m.HasPartition {
			named = append(named, m.Partition)
		}
		s.refuseIf(m.Delay > 366*24*time.Hour, model.InvalidArgument)
	}
	n := numbering{q.Producer, q.Epoch, q.Sequence, q.Start}
	t := s.needWritable(q.Topic, messages, n, named...)
	if s.refusedEarly() {
		return
	}
	staging := topic{logs: []partitionLog{t.staging}}
	at, duplicate := s.appendBatch(&staging, 0, messages, n)
	if s.refused() {
		return
	}
	got := s.Result.(*call.ScheduleResult)
	expectEqual("results and duplicate", []any{len(got.IDs), got.Duplicate}, []any{len(messages), duplicate})
	if duplicate {
		expectEqual("IDs", got.IDs, t.ids[at:int(at)+len(messages)])
		return
	}
	t.staging, t.pending = staging.logs[0], slices.Clip(t.pending)
	t.ids = slices.Concat(t.ids, got.IDs)
	for i, m := range q.Messages {
		expect(!slices.Contains(s.issued, got.IDs[i]), "the ID %s is used again", got.IDs[i])
		s.issued = append(slices.Clip(s.issued), got.IDs[i])
		want, due := s.now.add(m.Delay), time.Duration(got.Times[i]-s.history.Epoch)
		if at := time.Duration(m.Due - s.history.Epoch); m.Due != 0 {
			want = Window{max(at, want.From), max(at, want.To)}
		}
		expect(want.From <= due && due <= want.To+Slack, "%s is due at %v, not in %v", got.IDs[i], due, want)
		m.ID, m.Due, m.Delay = got.IDs[i], got.Times[i], 0
		t.pending = append(t.pending, pending{ScheduledMessage: m, due: due})
	}
}

// releasing reports whether a message may have left the pending ones, on its way to the topic.
func (s *step) releasing(p *pending) bool { return p.due <= s.now.To }

func (s *step) cancelScheduled(q *call.CancelScheduled) {
	t := s.needTopic(q.Topic)
	if s.refused() {
		return
	}
	canceled := s.Result.(*call.CancelScheduledResult).Canceled
	for _, id := range canceled {
		expect(slices.Contains(q.IDs, id) && t.pendingID(id) != nil, "%s was not named, or not pending", id)
		t.dropPending(func(p pending) bool { return p.ID == id })
	}
	for _, id := range q.IDs {
		p := t.pendingID(id)
		expect(p == nil || s.releasing(p), "%s was not canceled", id)
	}
}

func (s *step) listScheduled(q *call.ListScheduled) {
	t := s.needTopic(q.Topic)
	if s.refused() {
		return
	}
	got, listed, least := s.Result.(*call.ListScheduledResult), map[string]bool{}, 0
	expect(q.MaxMessages == 0 || len(got.Messages) <= int(q.MaxMessages), "more than max_messages")
	expect(got.Problem == "" && (got.Next == 0 || got.Next > q.From), "problem %q, next page %d", got.Problem, got.Next)
	for _, m := range got.Messages {
		p := t.pendingID(m.ID)
		expect(p != nil, "%s is not pending", m.ID)
		expectEqual("message, time and partition", []any{digest(m.Message), m.Due, m.HasPartition, m.Partition},
			[]any{digest(p.Message), p.Due, p.HasPartition, p.Partition})
		listed[m.ID] = true
	}
	for i := range t.pending {
		if p := &t.pending[i]; !s.releasing(p) { // a compaction moves it only to later pages
			least++
			expect(listed[p.ID] || got.Next != 0 || p.offset() < q.From, "%s is not listed", p.ID)
		}
	}
	expect(least <= int(got.Pending) && int(got.Pending) <= len(t.pending), "%d of %d to %d messages are pending",
		got.Pending, least, len(t.pending))
}

// appendCopy moves messages from the pending ones to the log.
func (s *step) appendCopy(c Copy) {
	t := s.topicNamed(c.Topic)
	expect(t != nil, "the broker appended to %s, which does not exist", c.Topic)
	audience := ""
	for i, m := range c.Messages {
		var first *pending
		index := 0
		for k := range t.pending {
			p := &t.pending[k]
			if at, fixed := p.partition(t); (!fixed || at == c.Partition) && (i == 0 || p.audience == audience) &&
				(first == nil || p.due < first.due) && digest(p.Message) == digest(m) {
				first, index = p, k
			}
		}
		expect(first != nil, "%s is not pending for %s/%d", digest(m), c.Topic, c.Partition)
		expect(first.due <= s.now.From, "%s is due at %v", digest(m), first.due)
		for k := range t.pending {
			at, fixed := t.pending[k].partition(t)
			expect(!fixed || at != c.Partition || t.pending[k].due >= first.due, "%s overtook %s", first.ID, t.pending[k].ID)
		}
		audience, t.pending = first.audience, slices.Delete(slices.Clone(t.pending), index, index+1)
	}
	at, _ := s.appendBatch(t, int(c.Partition), c.Messages, numbering{})
	expectEqual("offset", c.Base, at)
	for i := range c.Messages {
		t.logs[c.Partition].messages[int(at)+i].audience = audience
	}
}

// checkReleased rejects messages that should be in their topic by now.
func (s *step) checkReleased() {
	for i := range s.topics {
		for _, p := range s.topics[i].pending {
			if s.topics[i].name != "" && s.now.From > s.history.deadline(p.due+ReleaseTime, time.Second+ReleaseTime) {
				expect(false, "%s has been due since %v", digest(p.Message), p.due)
			}
		}
	}
}

// restorePending keeps the scheduled messages and the redrive progress that the restored logs cover.
func (t *topic) restorePending(ends map[string][]model.Offset) {
	end := func(name string) model.Offset { return slices.Max(append([]model.Offset{0}, ends[name]...)) }
	t.staging, t.ids = partitionLog{}, nil
	t.dropPending(func(p pending) bool { return p.offset() >= end(model.StagingName(t.name)) })
	isLost := func(o model.Offset) bool { return o >= end(t.name) }
	t.redriven = slices.DeleteFunc(slices.Clone(t.redriven), isLost)
	t.dismissed = slices.DeleteFunc(slices.Clone(t.dismissed), isLost)
}
