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

// MarkTombstone gives a message without a payload the attribute of a tombstone. Its attributes must be sorted.
func (m *Message) MarkTombstone() {
	i, found := slices.BinarySearchFunc(m.Attributes, TombstoneAttribute, func(a Attribute, name string) int {
		return strings.Compare(a.Name, name)
	})
	if !found {
		m.Attributes = slices.Insert(m.Attributes, i, Attribute{TombstoneAttribute, TombstoneValue})
	} else if a := &m.Attributes[i]; !strings.HasPrefix(a.Value, TombstoneValue) {
		a.Value = TombstoneValue + "," + a.Value
	}
}

// HasKey reports whether compaction can tell the message's key. Kafka distinguishes an empty key from none, and
// such a record has the item "empty-key" at the start of TombstoneAttribute or after TombstoneValue.
func (m *Message) HasKey() bool {
	return len(m.Key) > 0 || slices.ContainsFunc(m.Attributes, func(a Attribute) bool {
		if a.Name != TombstoneAttribute {
			return false
		}
		item, _, _ := strings.Cut(strings.TrimPrefix(a.Value, TombstoneValue+","), ",")
		return item == "empty-key"
	})
}
