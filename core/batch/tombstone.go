package batch

import (
	"slices"
	"strings"
)

// A message without a payload is a tombstone if it has the attribute TombstoneAttribute with a value
// that starts with TombstoneValue. A Kafka record with a null value is stored in this way.
const (
	TombstoneAttribute = "tapedeck.kafka"
	TombstoneValue     = "tombstone"
)

// IsTombstone reports whether the message deletes its key from a compacted topic.
func (m *Message) IsTombstone() bool {
	return len(m.Payload) == 0 && slices.ContainsFunc(m.Attributes, func(a Attribute) bool {
		return a.Name == TombstoneAttribute && strings.HasPrefix(a.Value, TombstoneValue)
	})
}
