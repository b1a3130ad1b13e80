package refmodel

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

type producer struct {
	name, owner string
	id          model.ProducerID
	epoch       model.Epoch
}

// writer is what a partition remembers of a producer's current epoch.
type writer struct {
	epoch       model.Epoch
	first, next model.Sequence
	batches     map[[2]model.Sequence]model.Offset // by their ranges of sequences
}

// numbering identifies a batch of an idempotent producer.
type numbering struct {
	id       model.ProducerID
	epoch    model.Epoch
	sequence model.Sequence
	start    bool
}

func (st *state) producer(id model.ProducerID) *producer {
	return find(st.producers, func(p *producer) bool { return p.id == id })
}

func (l *partitionLog) setWriter(id model.ProducerID, w writer) {
	writers := map[model.ProducerID]writer{}
	maps.Copy(writers, l.writers)
	writers[id], l.writers = w, writers
}

func (s *step) openProducer(q *call.OpenProducerCall) {
	var t *topic
	s.refuseIf(q.Fence && q.Anonymous, model.InvalidArgument)
	if q.Fence && !q.Anonymous {
		t = s.needTopic(q.Topic, q.Partitions...)
	}
	if s.refused() {
		return
	}
	got, owner := s.Result.(*call.OpenProducerCallResult), ""
	if caller := s.caller(); caller != nil {
		owner = caller.Principal
	}
	s.producers = slices.Clone(s.producers)
	if q.Anonymous {
		expect(!got.ID.IsNamed() && s.producer(got.ID) == nil, "producer ID %d has a name or is in use", got.ID)
		expectEqual("epoch", got.Epoch, 1)
		s.producers = append(s.producers, producer{owner: owner, id: got.ID, epoch: math.MaxUint64})
		return
	}
	p := find(s.producers, func(p *producer) bool { return p.name == q.Name && p.owner == owner })
	if p == nil {
		expect(got.ID != 0 && s.producer(got.ID) == nil, "producer ID %d is in use", got.ID)
		s.producers = append(s.producers, producer{name: q.Name, owner: owner, id: got.ID})
		p = &s.producers[len(s.producers)-1]
	}
	p.epoch++
	want := call.OpenProducerCallResult{ID: p.id, Epoch: p.epoch}
	if q.ReserveEpochs && got.LastEpoch != 0 { // the node may not know yet that the cluster can reserve
		p.epoch += model.ReservedEpochs - 1
		want.LastEpoch = p.epoch
	}
	expectEqual("producer", *got, want)
	for i := 0; q.Fence && i < len(t.logs); i++ {
		if len(q.Partitions) == 0 || slices.Contains(q.Partitions, model.Partition(i)) {
			t.logs[i].setWriter(p.id, writer{epoch: want.Epoch})
		}
	}
}

// needWritable returns the topic of a publish, or nil after adding a refusal.
func (s *step) needWritable(name string, messages []batch.Message, n numbering, partitions ...model.Partition) *topic {
	t, p := s.needTopic(name, partitions...), s.producer(n.id)
	s.refuseIf(n.id != 0 && (p == nil || n.epoch > p.epoch), model.InvalidArgument)
	s.refuseIf(n.id != 0 && p == nil && s.caller() != nil, model.PermissionDenied)
	for _, m := range messages {
		s.refuseIf(t != nil && m.Size()-batch.Overhead > int(t.settings.MaxMessageBytes), model.InvalidArgument)
	}
	return t
}

// appendBatch stores a batch, and returns its offset. It adds a refusal for a wrong sequence.
func (s *step) appendBatch(t *topic, p int, messages []batch.Message, n numbering) (at model.Offset, duplicate bool) {
	l := &t.logs[p]
	at = model.Offset(len(l.messages))
	if n.id != 0 {
		w, span := l.writers[n.id], [2]model.Sequence{n.sequence, n.sequence + model.Sequence(len(messages))}
		if n.epoch > w.epoch {
			s.refuseIf(n.sequence != 0 && !n.start, model.ReasonSequenceUnknown)
			w = writer{epoch: n.epoch, first: n.sequence, next: n.sequence}
		}
		if first, ok := w.batches[span]; ok && n.epoch == w.epoch {
			return first, true
		}
		switch {
		case n.epoch < w.epoch:
			s.refuseIf(true, model.ReasonFenced)
		case n.sequence > w.next:
			s.refuseIf(true, model.ReasonSequenceGap)
		case n.sequence < w.first:
			s.refuseIf(true, model.ReasonSequenceTooOld)
		default:
			s.refuseIf(n.sequence < w.next, model.InvalidArgument)
		}
		if len(s.refusals) > 0 {
			return 0, false
		}
		batches := map[[2]model.Sequence]model.Offset{span: at}
		maps.Copy(batches, w.batches)
		l.setWriter(n.id, writer{w.epoch, w.first, span[1], batches})
	}
	l.messages = slices.Clip(l.messages)
	for _, m := range messages {
		l.messages = append(l.messages, stored{Message: m, appended: s.now})
	}
	for i := range s.subscriptions {
		if d := &s.subscriptions[i]; d.topic == t.id {
			d.partitions[p].messages = append(d.partitions[p].messages, make([]message, len(messages))...)
		}
	}
	return at, false
}

func (s *step) publish(q *call.Publish) {
	var named []model.Partition
	if q.HasPartition {
		named = append(named, q.Partition)
	}
	n := numbering{q.Producer, q.Epoch, q.Sequence, q.Start}
	t := s.needWritable(q.Topic, q.Messages, n, named...)
	if s.refusedEarly() || s.redirected(q.NoForward) {
		return
	}
	got, _ := s.Result.(*call.PublishResult)
	expect(got == nil || len(got.Results) == len(q.Messages), "not every message has a result")
	routed := make([][]batch.Message, len(t.logs))
	indexes := make([][]int, len(t.logs))
	for i, m := range q.Messages {
		p := q.Partition
		switch {
		case q.HasPartition:
		case len(m.Key) > 0:
			p = batch.PartitionFor(m.Key, uint32(len(t.logs)), model.Murmur2)
		case n.id != 0:
			p = 0
			s.refuseIf(len(t.logs) > 1, model.InvalidArgument)
		case got != nil:
			p = got.Results[i].Partition
		default:
			p = 0
		}
		expect(int(p) < len(t.logs), "partition %d does not exist", p)
		routed[p], indexes[p] = append(routed[p], m), append(indexes[p], i)
		s.refuseIf(n.id != 0 && len(routed[p]) <= i, model.InvalidArgument) // it spans partitions
	}
	for p := range routed {
		if len(routed[p]) == 0 || s.refusedEarly() {
			continue
		}
		if got != nil && q.NoForward && got.Results[indexes[p][0]].Err != nil {
			expectError(got.Results[indexes[p][0]].Err, model.ReasonNotLeader)
			continue
		}
		at, duplicate := s.appendBatch(t, p, routed[p], n)
		for k := 0; k < len(indexes[p]) && !s.refused(); k++ {
			expectEqual("result", got.Results[indexes[p][k]],
				call.MessageResult{Partition: model.Partition(p), Offset: at + model.Offset(k), Duplicate: duplicate})
		}
	}
}

// redirected reports whether a request that must not be forwarded has reached another node than the leader.
func (s *step) redirected(noForward bool) bool {
	return noForward && s.Err != nil && s.Err.Reason == model.ReasonNotLeader
}

func (s *step) publishBatch(q *call.PublishBatch) {
	v := batch.View(q.Batch)
	n, messages := numbering{v.Producer(), v.Epoch(), v.Sequence(), q.Start}, s.decode(v)
	t := s.needWritable(q.Topic, messages, n, q.Partition)
	if s.refusedEarly() || s.redirected(q.NoForward) {
		return
	}
	if at, duplicate := s.appendBatch(t, int(q.Partition), messages, n); !s.refused() {
		got := s.Result.(*call.PublishBatchResult)
		expectEqual("offset and duplicate", []any{got.Base, got.Duplicate}, []any{at, duplicate})
		s.expectAppendTime(got.AppendTime, &t.logs[q.Partition].messages[at])
	}
}

func (s *step) expectAppendTime(got model.Wall, m *stored) {
	at := time.Duration(got - s.history.Epoch)
	expect(m.appended.From <= at && at <= m.appended.To, "the append time %v is outside %v", at, m.appended)
}

func (s *step) decode(v batch.View) []batch.Message {
	messages, err := v.Messages(s.history.Decompress)
	expect(err == nil, "decoding a batch: %v", err)
	return messages
}

// contents returns the messages [from, to) of a response.
func (s *step) contents(batches []batch.View, from, to model.Offset) (messages []batch.Message) {
	for _, v := range batches {
		for i, m := range s.decode(v) {
			if offset := v.Base() + model.Offset(i); offset == from+model.Offset(len(messages)) && offset < to {
				messages = append(messages, m)
			}
		}
	}
	expectEqual("messages in the batches", len(messages), to-from)
	return messages
}

func digest(m batch.Message) string {
	return fmt.Sprintf("%q %.40q (%d bytes) %q %d", m.Key, m.Payload, len(m.Payload), m.Attributes, m.EventTime)
}

func (s *step) checkContents(l *partitionLog, batches []batch.View, from, to model.Offset) {
	expect(from <= to && int(to) <= len(l.messages), "[%d, %d) is outside the log of %d", from, to, len(l.messages))
	for i, m := range s.contents(batches, from, to) {
		expectEqual("message", digest(m), digest(l.messages[int(from)+i].Message))
	}
}

// locate resolves a start. No message may have been in the middle of its append at a requested time.
func (s *step) locate(l *partitionLog, start model.Start) model.Offset {
	at := map[model.StartKind]time.Duration{model.StartLatest: never,
		model.StartTime: time.Duration(start.Time - s.history.Epoch)}[start.Kind]
	offset, _ := slices.BinarySearchFunc(l.messages, at, func(m stored, at time.Duration) int {
		return cmp.Compare(m.appended.From, at)
	})
	return model.Offset(offset)
}

func (s *step) fetch(q *call.Fetch) {
	t := s.needTopic(q.Topic, q.Partition)
	deleted := s.To-s.From >= Slack && (t == nil || t.created.To > s.From) // while it waited
	if deleted || s.redirected(q.NoForward) || s.refusedEarly() {
		return
	}
	if q.Topic == DeadLetterTopic {
		s.fetchDeadLetters(q)
		return
	}
	l := &t.logs[q.Partition]
	if s.refuseIf(int(q.Offset) > len(l.messages), model.ReasonOffsetTooNew); s.refused() {
		return
	}
	got := s.Result.(*call.FetchResult)
	expectEqual("offset and end", []any{got.Offset, got.HighWatermark}, []any{q.Offset, len(l.messages)})
	s.checkContents(l, got.Batches, q.Offset, got.Next)
	expect(q.MaxMessages == 0 || got.Next-q.Offset <= model.Offset(q.MaxMessages), "more than max_messages")
	if int(q.Offset) == len(l.messages) {
		s.expectWaited(q.Wait)
		return
	}
	expect(got.Next > q.Offset, "no message, although the log has %d", len(l.messages))
	ready := max(s.From, l.messages[q.Offset].appended.To)
	expect(s.To <= s.history.deadline(ready+Slack, Slack), "the message was ready at %v", ready)
}

// expectWaited checks the duration of a read that returned nothing.
func (s *step) expectWaited(wait time.Duration) {
	expect(s.To >= s.From+wait && (s.To <= s.From+wait+wakeDelay || s.history.disturbed(s.Window)),
		"an empty response after %v, with a wait of %v", s.To-s.From, wait)
}
