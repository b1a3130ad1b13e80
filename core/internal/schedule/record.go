package schedule

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// ownOffset is the stored ID of a message's first record, whose offset the gateway does not know.
const ownOffset model.Offset = math.MaxUint64

// Record is a scheduled message in the staging log. It is stored as a message whose event time is
// the due time, whose key is the ID (8 bytes, little-endian) and whose payload is the body.
type Record struct {
	Due    model.Wall
	ID     model.Offset
	Offset model.Offset // differs from ID in a copy
	body   []byte
}

// body is the stored form of the message and its partition.
type body call.ScheduledMessage

// Code implements wire.Coder.
func (b *body) Code(c *wire.Codec) {
	c.Version(1)
	c.Bool(&b.HasPartition)
	wire.Uint(c, &b.Partition)
	wire.Int(c, &b.EventTime)
	c.Bytes(&b.Key)
	wire.Slice(c, &b.Attributes, func(c *wire.Codec, a *batch.Attribute) {
		wire.String(c, &a.Name)
		wire.String(c, &a.Value)
	})
	c.Bytes(&b.Payload)
}

// Encode returns the message to append to a staging log.
func Encode(m *call.ScheduledMessage) batch.Message {
	r := Record{Due: m.Due, ID: ownOffset, body: wire.Encode((*body)(m))}
	return r.stored()
}

func (r *Record) stored() batch.Message {
	return batch.Message{EventTime: r.Due, Key: binary.LittleEndian.AppendUint64(nil, uint64(r.ID)), Payload: r.body}
}

// Identify makes a copy whose own offset is open a message with that ID. The offset of a copy closes when it is
// appended, so only a restore without a manifest leaves it open. Such a restore cannot know which of the trimmed
// IDs were pending, and closes them all.
func (r *Record) Identify(isOpen func(model.Offset) bool) {
	if r.ID != r.Offset && isOpen(r.Offset) {
		r.ID = r.Offset
	}
}

// Message decodes the record, without its ID. The result aliases the record.
func (r *Record) Message() (call.ScheduledMessage, error) {
	b := body{Due: r.Due}
	if err := wire.Decode(r.body, &b); err != nil {
		return call.ScheduledMessage{}, fmt.Errorf("scheduled message at offset %d: %w", r.Offset, err)
	}
	return call.ScheduledMessage(b), nil
}

// RecordsFrom returns the records of a read from an offset on. They alias the read.
func RecordsFrom(run []byte, from model.Offset) (records []Record, err error) {
	views, err := batch.Split(run)
	count := 0
	for _, v := range views {
		count += int(v.Count())
	}
	records = make([]Record, 0, count)
	for i := 0; i < len(views) && err == nil; i++ {
		records, err = appendRecords(records, views[i], from)
	}
	if err == nil && (len(records) == 0 || records[0].Offset != from) {
		err = fmt.Errorf("the read returned no scheduled message at offset %d", from)
	}
	return records, err
}

func appendRecords(records []Record, v batch.View, from model.Offset) ([]Record, error) {
	var invalid error
	err := v.Scan(nil, 0, int(v.Count()), func(i int, m *batch.Message) bool {
		offset := v.Base() + model.Offset(i)
		if len(m.Key) != 8 {
			invalid = fmt.Errorf("scheduled message at offset %d has no ID", offset)
			return false
		}
		id := model.Offset(binary.LittleEndian.Uint64(m.Key))
		r := Record{Due: m.EventTime, ID: id, Offset: offset, body: m.Payload}
		if r.ID == ownOffset {
			r.ID = offset
		}
		if offset >= from { // a read returns whole batches, so it can start earlier
			records = append(records, r)
		}
		return true
	})
	if err != nil {
		return nil, fmt.Errorf("scheduled messages at offset %d: %w", v.Base(), err)
	}
	if invalid != nil {
		return nil, invalid
	}
	return records, nil
}
