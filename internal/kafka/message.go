package kafka

import (
	"encoding/base64"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
)

// ExtrasAttribute holds the parts of a record that a message has no field for. Most records do not need
// it. It is stored, so its items, which are separated by commas, never change:
//
//	tombstone     the value is null
//	empty-key     the key is empty, not null
//	time:MILLIS   a timestamp that is not a valid event time
//	attr:NAME     the next header is the attribute with this name
//	bytes:NAME:V  the next header has this name and value
//	null:NAME     the next header has this name and a null value
//
// NAME and V are unpadded URL-safe base64. Attributes that no item names follow the listed headers.
const ExtrasAttribute = "tapedeck.kafka"

// The limits of batch.Message.Check.
const (
	maxAttributeNameBytes  = 256
	maxAttributeValueBytes = 1 << 15
)

const millisecond = int64(time.Millisecond)

var base64URL = base64.RawURLEncoding

func encodeText(s string) string { return base64URL.EncodeToString([]byte(s)) }

// Millis converts a time to a Kafka timestamp.
func Millis(t model.Wall) int64 { return int64(t) / millisecond }

// Wall converts a Kafka timestamp that is not negative. It saturates.
func Wall(millis int64) model.Wall {
	return model.Wall(min(millis, math.MaxInt64/millisecond) * millisecond)
}

// fitsAttribute reports whether a header can be added to a message's attributes.
func (h header) fitsAttribute(attributes []batch.Attribute) bool {
	return !h.null && h.name != "" && h.name != ExtrasAttribute && len(attributes) < model.MaxAttributes-1 &&
		len(h.name) <= maxAttributeNameBytes && len(h.value) <= maxAttributeValueBytes &&
		utf8.ValidString(h.name) && utf8.ValidString(h.value) && indexOf(attributes, h.name) < 0
}

func indexOf(attributes []batch.Attribute, name string) int {
	return slices.IndexFunc(attributes, func(a batch.Attribute) bool { return a.Name == name })
}

func (r *record) toMessage(m *batch.Message) *Error {
	if len(r.key) > model.MaxKeyBytes {
		return Errorf(MessageTooLarge, "the key has %d bytes; at most %d are allowed", len(r.key), model.MaxKeyBytes)
	}
	*m = batch.Message{Key: r.key, Payload: r.value}
	var extras []string
	if r.value == nil {
		extras = append(extras, "tombstone")
	}
	if r.key != nil && len(r.key) == 0 {
		extras = append(extras, "empty-key")
	}
	if r.timestamp > 0 && Millis(Wall(r.timestamp)) == r.timestamp {
		m.EventTime = Wall(r.timestamp)
	} else {
		extras = append(extras, "time:"+strconv.FormatInt(r.timestamp, 10))
	}
	if extras = r.convertHeaders(m, extras); len(extras) == 0 {
		return nil
	}
	value := strings.Join(extras, ",")
	if len(value) > maxAttributeValueBytes {
		return Errorf(MessageTooLarge, "the binary, repeated and long headers take %d bytes when encoded; "+
			"at most %d are allowed", len(value), maxAttributeValueBytes)
	}
	m.Attributes = append(m.Attributes, batch.Attribute{Name: ExtrasAttribute, Value: value})
	return nil
}

// convertHeaders sets the attributes, and lists the headers in extras unless the attributes tell everything.
func (r *record) convertHeaders(m *batch.Message, extras []string) []string {
	sorted := true
	for i, h := range r.headers {
		if h.fitsAttribute(m.Attributes) {
			m.Attributes = append(m.Attributes, batch.Attribute{Name: h.name, Value: h.value})
		}
		sorted = sorted && (i == 0 || r.headers[i-1].name < h.name)
	}
	if sorted && len(m.Attributes) == len(r.headers) {
		return extras
	}
	rest := m.Attributes
	for _, h := range r.headers {
		switch {
		case h.null:
			extras = append(extras, "null:"+encodeText(h.name))
		case len(rest) > 0 && rest[0] == batch.Attribute{Name: h.name, Value: h.value}:
			extras, rest = append(extras, "attr:"+encodeText(h.name)), rest[1:]
		default:
			extras = append(extras, "bytes:"+encodeText(h.name)+":"+encodeText(h.value))
		}
	}
	return extras
}

func (r *record) fromMessage(m *batch.Message, appendTime model.Wall) {
	plain := record{value: m.Payload, timestamp: Millis(m.EventTime), headers: r.headers[:0]}
	if len(m.Key) > 0 {
		plain.key = m.Key
	}
	if plain.value == nil {
		plain.value = []byte{}
	}
	if m.EventTime == 0 {
		plain.timestamp = Millis(appendTime)
	}
	*r = plain
	rest := m.Attributes
	if i := indexOf(rest, ExtrasAttribute); i >= 0 {
		var ok bool
		// Any publisher can set the attribute. If it is invalid, it is an ordinary header.
		if rest, ok = r.applyExtras(rest[i].Value, slices.Delete(slices.Clone(rest), i, i+1)); !ok {
			*r, rest = plain, m.Attributes
		}
	}
	for _, a := range rest {
		r.headers = append(r.headers, header{name: a.Name, value: a.Value})
	}
}

// applyExtras returns the attributes that extras does not name. It never hides a key or a payload.
func (r *record) applyExtras(extras string, attributes []batch.Attribute) (rest []batch.Attribute, ok bool) {
	for item := range strings.SplitSeq(extras, ",") {
		kind, argument, _ := strings.Cut(item, ":")
		switch kind {
		case "tombstone":
			ok, r.value = len(r.value) == 0, nil
		case "empty-key":
			ok, r.key = len(r.key) == 0, []byte{}
		case "time":
			var err error
			r.timestamp, err = strconv.ParseInt(argument, 10, 64)
			ok = err == nil
		case "attr", "bytes", "null":
			attributes, ok = r.addHeader(kind, argument, attributes)
		default:
			ok = false
		}
		if !ok {
			return nil, false
		}
	}
	return attributes, true
}

func (r *record) addHeader(kind, argument string, attributes []batch.Attribute) (rest []batch.Attribute, ok bool) {
	encodedName, encodedValue, _ := strings.Cut(argument, ":")
	name, nameErr := base64URL.DecodeString(encodedName)
	value, valueErr := base64URL.DecodeString(encodedValue)
	h := header{name: string(name), null: kind == "null"}
	switch kind {
	case "bytes":
		h.value = string(value)
	case "attr":
		i := indexOf(attributes, h.name)
		if i < 0 {
			return nil, false
		}
		h.value = attributes[i].Value
		attributes = slices.Delete(attributes, i, i+1)
	}
	r.headers = append(r.headers, h)
	return attributes, nameErr == nil && valueErr == nil
}
