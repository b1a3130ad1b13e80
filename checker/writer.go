package checker

import (
	"encoding/json"

	"github.com/tapedeck/tapedeck/core/model"
)

// writer is one epoch of an idempotent producer. The zero value stands for none.
type writer struct {
	producer model.ProducerID
	epoch    model.Epoch
	exists   bool // 0 is an ID like any other: Kafka's first
}

func (p *Publish) writer() writer {
	return writer{p.Producer, p.Epoch, p.Producer != 0 || p.HasProducer}
}

func (m *LogMessage) writer() writer {
	return writer{m.Producer, m.Epoch, m.Producer != 0 || m.HasProducer}
}

// MarshalJSON writes "producer" exactly if the publish has one.
func (p *Publish) MarshalJSON() ([]byte, error) {
	type plain Publish
	if !p.HasProducer {
		return json.Marshal((*plain)(p))
	}
	return json.Marshal(struct {
		*plain
		Producer model.ProducerID `json:"producer"`
	}{(*plain)(p), p.Producer})
}

// MarshalJSON writes "producer" exactly if the message has one.
func (m *LogMessage) MarshalJSON() ([]byte, error) {
	type plain LogMessage
	if !m.HasProducer {
		return json.Marshal((*plain)(m))
	}
	return json.Marshal(struct {
		*plain
		Producer model.ProducerID `json:"producer"`
	}{(*plain)(m), m.Producer})
}

// markProducerZero sets HasProducer wherever the line's decoded fields give 0 as the producer.
func (l *line) markProducerZero(fields any) {
	if p := l.Publish; p != nil {
		p.HasProducer = p.Producer == 0 && fieldOf(fieldOf(fields, "publish"), "producer") != nil
	}
	if l.Log == nil {
		return
	}
	messages, _ := fieldOf(fieldOf(fields, "log"), "messages").([]any)
	for i := range min(len(messages), len(l.Log.Messages)) { // they differ if a field is given twice
		m := &l.Log.Messages[i]
		m.HasProducer = m.Producer == 0 && fieldOf(messages[i], "producer") != nil
	}
}
