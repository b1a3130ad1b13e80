package outbox

import (
	"cmp"
	"slices"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/deadletter"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	firstProducer = deadletter.FirstCopyProducer
	// MaxBytes bounds the messages of one transfer, unless it has only one.
	MaxBytes = deadletter.AudienceSpan // so a batch has fewer messages than that
)

// Producer returns the ID under which a partition appends to others.
func Producer(source model.GroupID) model.ProducerID { return firstProducer | model.ProducerID(source) }

// Audience identifies the subscription of a topic that receives a batch. 0 stands for all of them.
type Audience model.Sequence

// AudienceOf uses the subscription's name, because a restore changes its ID.
func AudienceOf(s *model.Subscription) Audience { return Audience(deadletter.Audience(s.Name)) }

// Made reports whether a batch comes from an outbox.
func Made(v batch.View) bool { return v.Producer() >= firstProducer }

// Private reports whether a batch is meant for only one subscription.
func Private(v batch.View) bool { return deadletter.IsPrivate(v.Producer(), v.Sequence()) }

// Exclude adds the batches that are meant for other subscriptions to a read's filtered ranges.
func Exclude(filtered []call.Range, views []batch.View, s *model.Subscription) []call.Range {
	var others []call.Range
	for _, v := range views {
		if deadletter.IsForOther(v.Producer(), v.Sequence(), s.Name) {
			others = append(others, call.Range{From: v.Base(), To: v.Next()})
		}
	}
	if others == nil {
		return filtered
	}
	others = append(others, filtered...)
	slices.SortFunc(others, func(a, b call.Range) int { return cmp.Compare(a.From, b.From) })
	merged := others[:1]
	for _, r := range others[1:] {
		if last := &merged[len(merged)-1]; r.From <= last.To {
			last.To = max(last.To, r.To)
		} else {
			merged = append(merged, r)
		}
	}
	return merged
}

// Destination is where a message goes.
type Destination struct {
	Topic     model.TopicID
	Partition model.Partition
	Audience  Audience
}

// Builder groups the messages of a transfer into one batch per destination. Its zero value is ready.
type Builder struct {
	order    []Destination
	messages map[Destination][]batch.Message
	bytes    int
}

// Add adds a message, unless the transfer is full.
func (b *Builder) Add(to Destination, m batch.Message) bool {
	size := m.Size() + batch.TableEntry
	// The first message always fits, or one above MaxBytes could never be transferred.
	if b.bytes > 0 && b.bytes+size > MaxBytes {
		return false
	}
	if b.messages == nil {
		b.messages = map[Destination][]batch.Message{}
	}
	if b.messages[to] == nil {
		b.order = append(b.order, to)
	}
	b.messages[to] = append(b.messages[to], m)
	b.bytes += size
	return true
}

// Batches encodes the messages.
func (b *Builder) Batches() (out []call.Outgoing) {
	for _, to := range b.order {
		v := batch.Encode(b.messages[to], batch.Options{Sequence: model.Sequence(to.Audience)})
		v.StampWith(0, 0, batch.StampVerified)
		out = append(out, call.Outgoing{Topic: to.Topic, Partition: to.Partition, Batch: v})
	}
	return out
}
