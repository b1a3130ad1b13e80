package dlq

import (
	"math"
	"strings"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/outbox"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// WaitingEnd returns the offset below which the open messages of a partition are waiting dead letters. It is 0 unless
// the topic is a dead-letter topic.
func WaitingEnd(c call.Catalog, t *model.Topic, p model.Partition) model.Offset {
	if c.CountDeadLetterSources(t.Name) == 0 {
		return 0
	}
	return unwatchedEnd(c, t, p)
}

// unwatchedEnd returns the offset from which a subscription is responsible for a partition's letters.
func unwatchedEnd(c call.Catalog, t *model.Topic, p model.Partition) model.Offset {
	end := model.Offset(math.MaxUint64)
	for _, s := range c.SubscriptionsOf(t) {
		if !isResponsible(s) {
			continue
		}
		if int(p) >= len(s.StartsAt) {
			return 0
		}
		end = min(end, s.StartsAt[p])
	}
	return end
}

// consumer returns a subscription that is responsible for a topic's new dead letters, or "". hasOthers reports
// whether the topic has a subscription that is not responsible, but may have handled some of them.
func consumer(c call.Catalog, t *model.Topic) (ref string, hasOthers bool) {
	for _, s := range c.SubscriptionsOf(t) {
		if !isResponsible(s) {
			hasOthers = hasOthers || !IsSnapshot(s)
		} else if ref == "" {
			ref = s.Ref()
		}
	}
	return ref, hasOthers
}

// isResponsible is true only for consumers that cannot dismiss letters. With any other subscription, an operator may
// only be looking. It is false with a filter, because the letters that it rejects would be deleted without a report.
func isResponsible(s *model.Subscription) bool {
	cannotDismiss := s.Alias != "" || s.Settings.Push.URL != ""
	return cannotDismiss && s.Settings.Filter == "" && !IsSnapshot(s)
}

// IsSnapshot reports whether a subscription stores a snapshot of the Pub/Sub API.
func IsSnapshot(s *model.Subscription) bool { return strings.HasPrefix(s.Name, "_snapshot.") }

// Losses is a partition's replicated count of the waiting dead letters that retention has deleted.
type Losses struct {
	Count uint64
	Last  model.Wall // the log time of the latest loss
}

// Add counts the open offsets in [from, to), which retention has deleted, and returns their number.
func (l *Losses) Add(open *outbox.Set, from, to model.Offset, at model.Wall) uint64 {
	if from >= to {
		return 0
	}
	lost := open.Count(from, to)
	if lost == 0 {
		return 0
	}
	l.Note(lost, at)
	// A redrive that has already read one of them must not republish a letter that counts as lost.
	open.CloseBelow(to)
	return lost
}

// Note counts letters that were lost at a log time.
func (l *Losses) Note(lost uint64, at model.Wall) {
	if lost > 0 {
		l.Count += lost
		l.Last = at
	}
}

// Code implements wire.Coder.
func (l *Losses) Code(c *wire.Codec) {
	wire.Uint(c, &l.Count)
	wire.Int(c, &l.Last)
}
