package deadletter

import (
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
)

// A redriven batch names the only subscription that receives it in its sequence field. See core/internal/outbox.

const (
	// FirstCopyProducer is the lowest producer ID of the broker's copies: redriven and scheduled messages. It is above
	// every ID that the metadata group can issue.
	FirstCopyProducer model.ProducerID = 1 << 63
	// AudienceSpan exceeds the number of messages in such a batch. A slice of a batch, as compaction makes it, has the
	// sequence of its first message, so the sequences from an audience on all stand for it.
	AudienceSpan = 1 << 20
)

// Audience returns the first sequence of a batch for one subscription. name lacks the topic.
func Audience(name string) model.Sequence {
	hash := xxhash.Sum64String(name) >> 1
	return model.Sequence(hash | 1) // never 0, which stands for all subscriptions
}

// IsPrivate reports whether a stored message is meant for only one subscription.
func IsPrivate(producer model.ProducerID, sequence model.Sequence) bool {
	isCopy := producer >= FirstCopyProducer // in a client's batch the sequence is a real one
	return isCopy && sequence >= AudienceSpan
}

// WithoutPrivate returns the batches for a reader that has no subscription. It passes the offsets of the others as it
// does those of compacted messages. The argument is not modified.
func WithoutPrivate(views []batch.View) []batch.View {
	isPrivate := func(v batch.View) bool { return IsPrivate(v.Producer(), v.Sequence()) }
	if !slices.ContainsFunc(views, isPrivate) {
		return views
	}
	return slices.DeleteFunc(slices.Clone(views), isPrivate)
}

// IsForOther reports whether a stored message is meant only for another subscription than the named one.
func IsForOther(producer model.ProducerID, sequence model.Sequence, name string) bool {
	if !IsPrivate(producer, sequence) {
		return false
	}
	first := Audience(name)
	return sequence < first || sequence-first >= AudienceSpan
}
