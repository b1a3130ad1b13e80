package batch

import (
	"fmt"
	"strings"

	"github.com/tapedeck/tapedeck/core/model"
)

// A message that was a Kafka record keeps what it has no field for in the attribute TombstoneAttribute, and
// if that is too long, in further attributes whose names start with kafkaPartPrefix. Package core/kafka
// defines their content. The limits apply to the record, not to this larger encoding of it.
const (
	kafkaPartPrefix = TombstoneAttribute + "."
	minHeaderBytes  = 2 // the two lengths of a header in Kafka
	// An encoded header is at most kafkaExpansion times as large as the header.
	kafkaExpansion = 4
	// kafkaSlackBytes covers what is not a header: the order of the attributes, flags and the parts' names.
	kafkaSlackBytes = 32 << 10
)

// maxEncodedBytes is the largest that a message within the size limit can be, without Overhead.
func maxEncodedBytes(maxBytes int) int {
	const largest = model.MaxLargeMessageBytes
	return max(maxBytes, kafkaExpansion*min(maxBytes, largest/kafkaExpansion)+kafkaSlackBytes)
}

// kafkaItems returns the value of TombstoneAttribute, or "".
func (m *Message) kafkaItems() string {
	for _, a := range m.Attributes {
		if a.Name == TombstoneAttribute {
			return a.Value
		}
	}
	return ""
}

// hasKafkaParts reports whether the message is a record with a long key or long headers.
func (m *Message) hasKafkaParts() bool { return strings.Contains(m.kafkaItems(), "parts:") }

// kafkaParts returns the number of attributes that continue TombstoneAttribute, up to the most that a record has.
func (m *Message) kafkaParts() (n int) {
	const maxParts = 1024 // far below the 65,535 attributes that the encoding can hold
	if !m.hasKafkaParts() {
		return 0
	}
	for i := range m.Attributes {
		if strings.HasPrefix(m.Attributes[i].Name, kafkaPartPrefix) {
			n++
		}
	}
	return min(n, maxParts)
}

// kafkaSize returns the size of a record's key, value and headers, or slightly less.
func (m *Message) kafkaSize() int {
	size := len(m.Key) + len(m.Payload)
	for _, a := range m.Attributes {
		if a.Name != TombstoneAttribute && !strings.HasPrefix(a.Name, kafkaPartPrefix) {
			size += minHeaderBytes + len(a.Name) + len(a.Value)
			continue
		}
		for item := range strings.SplitSeq(a.Value, ",") {
			size += kafkaItemSize(item)
		}
	}
	return size
}

// kafkaItemSize returns the size of the header that an item encodes, or continues from the previous part.
func kafkaItemSize(item string) (size int) {
	switch kind, fields, _ := strings.Cut(item, ":"); kind {
	case "bytes", "null":
		size, item = minHeaderBytes, fields
	case "more":
		item = fields
	default:
		return 0
	}
	for field := range strings.SplitSeq(item, ":") {
		size += len(field) * 3 / 4 // base64
	}
	return size
}

// checkSize returns an error if the message exceeds a topic's size limit.
func (m *Message) checkSize(field string, maxBytes int) *model.Error {
	encoded := m.Size() - Overhead
	if encoded <= maxBytes {
		return nil
	}
	if m.kafkaItems() == "" {
		return tooLarge(field, encoded, maxBytes)
	}
	if size := m.kafkaSize(); size > maxBytes {
		return tooLarge(field, size, maxBytes)
	}
	if encoded > maxEncodedBytes(maxBytes) {
		return model.Invalid(field, "has %d bytes with its encoded Kafka headers; at most %d are allowed",
			encoded, maxEncodedBytes(maxBytes))
	}
	return nil
}

func tooLarge(field string, size, maxBytes int) *model.Error {
	return model.Invalid(field, "has %d bytes; this topic allows at most %d", size, maxBytes)
}

// FitsSizeLimit reports whether the table alone shows that no message exceeds a topic's size limit.
func (v View) FitsSizeLimit(maxBytes int) bool {
	for i := range int(v.Count()) {
		if _, n := v.Entry(i); int(n)-Overhead > maxBytes {
			return false
		}
	}
	return true
}

// CheckSizes returns an error if a message exceeds a topic's size limit. It decompresses the batch only for
// a message that could be a Kafka record within the limit.
func (v View) CheckSizes(field string, maxBytes int, unpack Unpack) *model.Error {
	var body []byte
	end := 0
	for i := range int(v.Count()) {
		_, n := v.Entry(i)
		end += int(n)
		encoded := int(n) - Overhead
		if encoded <= maxBytes {
			continue
		}
		name := fmt.Sprintf("%s.messages[%d]", field, i)
		if body == nil && encoded <= maxEncodedBytes(maxBytes) {
			body, _ = v.rawBody(unpack) // without it, the encoded size counts
		}
		var m Message
		if body == nil || decodeMessage(body[end-int(n):end], &m) != nil {
			return tooLarge(name, encoded, maxBytes)
		}
		if err := m.checkSize(name, maxBytes); err != nil {
			return err
		}
	}
	return nil
}
