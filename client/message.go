package client

import (
	"bytes"
	"maps"
	"slices"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/session"
)

// Message is a message to publish, or one that was received.
type Message struct {
	// ID is optional. A message whose ID was stored within the topic's ID window is not stored again; its Result is
	// that of the first, marked Duplicate. A repeat must have the same key. Without one, the ID chooses the partition.
	//
	// A received message that is published again with its ID unchanged is a copy, and is always stored. To have it
	// deduplicated, put the ID into a new Message.
	ID         string
	Key        []byte // messages of one key keep their order
	Payload    []byte
	Attributes map[string]string
	EventTime  time.Time // the publisher's own moment; the zero time and the Unix epoch: none
	// Tombstone marks a message without a payload that deletes its key from a compacted topic.
	// It is stored as the attribute tapedeck.kafka, which a received tombstone also has.
	Tombstone bool

	// What follows is set on received messages.
	Topic      string
	Partition  uint32
	Offset     uint64
	Attempt    uint32 // deliveries so far, from 1, as far as the broker counts them
	AppendTime time.Time
	// Generation is the subscription's when this was delivered, from 1: it rises
	// with every change of owners and every seek. 0: fetched, not delivered.
	Generation uint64

	from       *receipt // nil: not received from a subscription
	receivedID string
}

// Ack says that a message received from a subscription was processed, without
// waiting for the callback's or loop body's end. Again, it does nothing.
func (m *Message) Ack() {
	if m.from != nil {
		m.from.ack()
	}
}

// NackNow is the delay with which a message comes again at once.
const NackNow = call.AtOnce

// Nack gives a message received from a subscription back: it comes again, to
// this or another member, after a delay (0: the subscription's backoff; NackNow:
// none; an hour at most), and an attempt is counted. What follows it in its partition, in
// mode ordered, or of its key, where keys are kept in order, waits for it and comes after
// it, without an attempt counted: to Ack what was received of that already does nothing.
// After Ack or Nack it does nothing.
func (m *Message) Nack(delay time.Duration) {
	if m.from != nil {
		m.from.nack(delay, call.NackDetail{})
	}
}

// Extend asks for more time before the message comes again: until so long from
// now (0: the subscription's ack deadline; 10 min at most). A subscriber that
// runs extends by itself what it holds, as often as its session needs to be
// renewed, so this is for work that outlasts the ack deadline in between.
func (m *Message) Extend(by time.Duration) {
	if m.from != nil {
		m.from.extend(by)
	}
}

// check rejects what encode would change.
func (m *Message) check(field string) error {
	if m == nil {
		return missing(field, "the message to publish")
	}
	if m.Tombstone && len(m.Payload) > 0 {
		return fromModel(model.Invalid(field, "is a tombstone, so its payload must be empty"), false)
	}
	if t := m.EventTime; !t.IsZero() && !time.Unix(0, t.UnixNano()).Equal(t) {
		return fromModel(model.Invalid(field, "has the event time %v; use one between the years 1678 and 2261", t), false)
	}
	return nil
}

func (m *Message) isDeduplicated() bool { return m.ID != "" && m.ID != m.receivedID }

func (m *Message) setReceivedID(id string) { m.ID, m.receivedID = id, id }

func (m *Message) encode() batch.Message {
	out := batch.Message{Key: m.Key, Payload: m.Payload}
	if len(m.Attributes) > 0 {
		for _, name := range slices.Sorted(maps.Keys(m.Attributes)) {
			out.Attributes = append(out.Attributes, batch.Attribute{Name: name, Value: m.Attributes[name]})
		}
	}
	if m.ID != "" {
		out.SetID(m.ID)
	}
	out.IsCopy = !m.isDeduplicated() && out.ID() != ""
	if m.Tombstone {
		out.MarkTombstone()
	}
	if !m.EventTime.IsZero() {
		out.EventTime = model.Wall(m.EventTime.UnixNano())
	}
	return out
}

// encodeCopy is encode with a key and a payload of its own, in one allocation.
func (m *Message) encodeCopy() batch.Message {
	out := m.encode()
	both := bytes.Join([][]byte{m.Key, m.Payload}, nil)
	out.Key = both[:len(m.Key)]
	out.Payload = both[len(m.Key):]
	return out
}

func (out *Message) decode(topic string, m *batch.Message) {
	out.Topic, out.Key, out.Payload, out.Tombstone = topic, m.Key, m.Payload, m.IsTombstone()
	for _, a := range m.Attributes {
		if a.IsID() {
			out.setReceivedID(a.Value)
			continue
		}
		if out.Attributes == nil {
			out.Attributes = make(map[string]string, len(m.Attributes))
		}
		out.Attributes[a.Name] = a.Value
	}
	if m.EventTime != 0 {
		out.EventTime = time.Unix(0, int64(m.EventTime))
	}
}

func (m *Message) deliver(topic string, d *session.Delivery) {
	m.decode(topic, &d.Message)
	m.Partition, m.Offset, m.Attempt = uint32(d.Partition), uint64(d.Offset), d.Attempt
	m.AppendTime, m.Generation = time.Unix(0, int64(d.AppendTime)), uint64(d.Generation)
}

// PartitionFor returns the partition of a non-empty key. [Client.GetTopic] reports a topic's partitions and key hash.
func PartitionFor(key []byte, partitions uint32, hash tapedeckv1.KeyHash) uint32 {
	return uint32(batch.PartitionFor(key, partitions, toKeyHash(hash)))
}

func toKeyHash(hash tapedeckv1.KeyHash) model.KeyHash {
	if hash == tapedeckv1.KeyHash_KEY_HASH_MURMUR2 {
		return model.Murmur2
	}
	return model.XXH64
}

func fromKeyHash(hash model.KeyHash) tapedeckv1.KeyHash {
	if hash == model.Murmur2 {
		return tapedeckv1.KeyHash_KEY_HASH_MURMUR2
	}
	return tapedeckv1.KeyHash_KEY_HASH_XXH64
}
