package kafka

import (
	"strings"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
)

// Timestamp returns the timestamp that Kafka clients see for a message.
func Timestamp(m *batch.Message, appendTime model.Wall) int64 {
	if i := indexOf(m.Attributes, ExtrasAttribute); i >= 0 && strings.Contains(m.Attributes[i].Value, "time:") {
		var r record
		r.fromMessage(m, appendTime)
		return r.timestamp
	}
	if m.EventTime == 0 {
		return Millis(appendTime)
	}
	return Millis(m.EventTime)
}
