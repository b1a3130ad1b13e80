package loss

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// Overcounts tells which subscriptions' counts are only upper bounds. It caches what it finds of each topic, which can
// have thousands of subscriptions that are all asked about in turn. Its zero value is ready.
type Overcounts struct {
	version         uint64                // of the catalog's definitions
	withDeadLetters map[model.TopicID]int // subscriptions that have a dead-letter topic
}

// Includes reports whether a subscription's unacknowledged offsets can include some that have no message for it.
func (o *Overcounts) Includes(catalog call.Catalog, s *model.Subscription) bool {
	topic, exists := catalog.TopicByID(s.Topic)
	if !exists || s.Settings.Filter != "" || topic.Cleanup.Compacts() {
		return true
	}
	// A redrive can address its messages to the one subscription that has failed them.
	others := o.countWithDeadLetters(catalog, topic)
	if s.Settings.DeadLetterTopic != "" {
		others--
	}
	return others > 0
}

func (o *Overcounts) countWithDeadLetters(catalog call.Catalog, topic *model.Topic) int {
	if version := catalog.DefinitionsVersion(); o.withDeadLetters == nil || version != o.version {
		*o = Overcounts{version: version, withDeadLetters: map[model.TopicID]int{}}
	}
	count, isKnown := o.withDeadLetters[topic.ID]
	if isKnown {
		return count
	}
	for _, s := range catalog.SubscriptionsOf(topic) {
		if s.Settings.DeadLetterTopic != "" {
			count++
		}
	}
	o.withDeadLetters[topic.ID] = count
	return count
}
