package kafka

import (
	"bytes"
	"encoding/base64"
	"iter"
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
//	parts:N       the items continue in the attributes tapedeck.kafka.1 to tapedeck.kafka.N
//
// NAME and V are unpadded URL-safe base64. Attributes that no item names follow the listed headers.
//
// parts is the last item, and the parts have all items for headers. A part
// that continues the last item of the previous one starts with "more:". A record with a long key also has parts,
// if only 0, because that exempts its message from the limit on keys. Package batch knows some items too.
const ExtrasAttribute = batch.TombstoneAttribute

const (
	partPrefix   = ExtrasAttribute + "."
	continuation = "more:"
	// maxUnlistedHeaders is the most headers that a message without extras has. An attribute takes two bytes
	// more than a header, and more than these would outweigh the framing that counts toward Kafka's size limit.
	maxUnlistedHeaders = 28
)

// The limits of batch.Message.Check.
const (
	maxAttributeNameBytes  = 256
	maxAttributeValueBytes = 1 << 15
)

const millisecond = int64(time.Millisecond)

var base64URL = base64.RawURLEncoding

// Millis converts a time to a Kafka timestamp.
func Millis(t model.Wall) int64 { return int64(t) / millisecond }

// Wall converts a Kafka timestamp that is not negative. It saturates.
func Wall(millis int64) model.Wall {
	return model.Wall(min(millis, math.MaxInt64/millisecond) * millisecond)
}

// IsExtrasPart reports whether an attribute has the name of a part of ExtrasAttribute.
func IsExtrasPart(name string) bool { return strings.HasPrefix(name, partPrefix) }

// fitsAttribute reports whether a header can be added to a message's attributes.
func (h header) fitsAttribute(attributes []batch.Attribute) bool {
	hasRoom := len(attributes) < model.MaxAttributes-1
	isShort := len(h.name) <= maxAttributeNameBytes && len(h.value) <= maxAttributeValueBytes
	if !hasRoom || !isShort || len(h.name) == 0 || h.value == nil {
		return false
	}
	isReserved := string(h.name) == ExtrasAttribute || bytes.HasPrefix(h.name, []byte(partPrefix))
	hasSameName := func(a batch.Attribute) bool { return a.Name == string(h.name) }
	return !isReserved && utf8.Valid(h.name) && utf8.Valid(h.value) && !slices.ContainsFunc(attributes, hasSameName)
}

func indexOf(attributes []batch.Attribute, name string) int {
	return slices.IndexFunc(attributes, func(a batch.Attribute) bool { return a.Name == name })
}

func (r *record) toMessage(m *batch.Message) {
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
	var list []byte
	if complete := r.convertHeaders(m); !complete {
		list = r.listHeaders(m.Attributes)
	}
	size := len(list)
	for _, item := range extras {
		size += len(item) + 1
	}
	needsParts := size > maxAttributeValueBytes || len(r.key) > model.MaxKeyBytes
	if needsParts {
		parts := splitList(list)
		m.Attributes = append(m.Attributes, parts...)
		list = []byte("parts:" + strconv.Itoa(len(parts)))
	}
	if len(list) > 0 {
		extras = append(extras, string(list))
	}
	if len(extras) > 0 {
		m.Attributes = append(m.Attributes, batch.Attribute{Name: ExtrasAttribute, Value: strings.Join(extras, ",")})
	}
}

// convertHeaders sets the attributes, and reports whether they tell everything about the headers.
func (r *record) convertHeaders(m *batch.Message) (complete bool) {
	for h := range r.headers() {
		if h.fitsAttribute(m.Attributes) {
			m.Attributes = append(m.Attributes, batch.Attribute{Name: string(h.name), Value: string(h.value)})
		}
	}
	hasAll := len(m.Attributes) == r.headerCount && r.headerCount <= maxUnlistedHeaders
	return hasAll && slices.IsSortedFunc(m.Attributes, byName)
}

func byName(a, b batch.Attribute) int { return strings.Compare(a.Name, b.Name) }

// listHeaders returns an item for each header. The attributes are in the order of their headers.
func (r *record) listHeaders(attributes []batch.Attribute) []byte {
	const framingBytes = len(",bytes::") + 2 // each base64 field is rounded up
	list := make([]byte, 0, base64URL.EncodedLen(len(r.encodedHeaders))+framingBytes*r.headerCount)
	for h := range r.headers() {
		isNextAttribute := len(attributes) > 0 &&
			attributes[0].Name == string(h.name) && attributes[0].Value == string(h.value)
		switch {
		case h.value == nil:
			list = base64URL.AppendEncode(append(list, ",null:"...), h.name)
		case isNextAttribute:
			list = base64URL.AppendEncode(append(list, ",attr:"...), h.name)
			attributes = attributes[1:]
		default:
			list = base64URL.AppendEncode(append(list, ",bytes:"...), h.name)
			list = base64URL.AppendEncode(append(list, ':'), h.value)
		}
	}
	return list[1:]
}

// splitList returns the parts that hold a list of items. It cuts between items where it can, so only a long
// header is continued.
func splitList(list []byte) (parts []batch.Attribute) {
	for prefix := ""; len(list) > 0; {
		end := min(len(list), maxAttributeValueBytes-len(prefix))
		value, rest, next := list[:end], list[end:], continuation
		if comma := bytes.LastIndexByte(value, ','); len(rest) > 0 && comma >= 0 {
			value, rest, next = list[:comma], list[comma+1:], ""
		}
		name := partPrefix + strconv.Itoa(len(parts)+1)
		parts = append(parts, batch.Attribute{Name: name, Value: prefix + string(value)})
		list, prefix = rest, next
	}
	return parts
}

// joinParts is the inverse of splitList. It also returns the attributes that are not parts.
func joinParts(count int, attributes []batch.Attribute) (list string, rest []batch.Attribute, ok bool) {
	// The search for named attributes takes quadratic time, and only a forged message has this many.
	const maxOthers = 2 * model.MaxLargeAttributes
	if count < 0 || count > len(attributes) || len(attributes)-count > maxOthers {
		return "", nil, false
	}
	pieces := make([]string, 2*count) // each part follows its separator
	for _, a := range attributes {
		suffix, isPart := strings.CutPrefix(a.Name, partPrefix)
		if !isPart {
			rest = append(rest, a)
			continue
		}
		n, _ := strconv.Atoi(suffix)
		if n < 1 || n > count {
			return "", nil, false
		}
		value, continues := strings.CutPrefix(a.Value, continuation)
		if !continues && n > 1 {
			pieces[2*n-2] = ","
		}
		pieces[2*n-1] = value
	}
	return strings.Join(pieces, ""), rest, len(rest)+count == len(attributes)
}

func (r *record) fromMessage(m *batch.Message, appendTime model.Wall) {
	plain := record{value: m.Payload, timestamp: Millis(m.EventTime), encodedHeaders: r.encodedHeaders[:0]}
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
		addHeader(r, a.Name, a.Value, false)
	}
}

// Headers returns the headers that a Kafka client sees for a message, in their order. A null value is nil.
func Headers(m *batch.Message) iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		var r record
		r.fromMessage(m, 0)
		for h := range r.headers() {
			if !yield(string(h.name), h.value) {
				return
			}
		}
	}
}

// applyExtras returns the attributes that extras does not name. It never hides a key or a payload.
func (r *record) applyExtras(extras string, attributes []batch.Attribute) (rest []batch.Attribute, ok bool) {
	hasParts := false
	for item := range strings.SplitSeq(extras, ",") {
		kind, argument, _ := strings.Cut(item, ":")
		switch {
		case hasParts:
			ok = false
		case kind == "tombstone":
			ok, r.value = len(r.value) == 0, nil
		case kind == "empty-key":
			ok, r.key = len(r.key) == 0, []byte{}
		case kind == "time":
			var err error
			r.timestamp, err = strconv.ParseInt(argument, 10, 64)
			ok = err == nil
		case kind == "parts":
			hasParts = true
			attributes, ok = r.applyParts(argument, attributes)
		default:
			attributes, ok = r.applyHeader(item, attributes)
		}
		if !ok {
			return nil, false
		}
	}
	return attributes, true
}

func (r *record) applyParts(argument string, attributes []batch.Attribute) (rest []batch.Attribute, ok bool) {
	count, err := strconv.Atoi(argument)
	list, rest, ok := joinParts(count, attributes)
	if err != nil || !ok {
		return nil, false
	}
	if count == 0 {
		return rest, true
	}
	for item := range strings.SplitSeq(list, ",") {
		if rest, ok = r.applyHeader(item, rest); !ok {
			return nil, false
		}
	}
	return rest, true
}

func (r *record) applyHeader(item string, attributes []batch.Attribute) (rest []batch.Attribute, ok bool) {
	kind, argument, _ := strings.Cut(item, ":")
	encodedName, encodedValue, _ := strings.Cut(argument, ":")
	name, nameErr := base64URL.DecodeString(encodedName)
	value, valueErr := base64URL.DecodeString(encodedValue)
	switch kind {
	case "bytes", "null":
		addHeader(r, name, value, kind == "null")
	case "attr":
		i := indexOf(attributes, string(name))
		if i < 0 {
			return nil, false
		}
		addHeader(r, attributes[i].Name, attributes[i].Value, false)
		attributes = slices.Delete(attributes, i, i+1)
	default:
		return nil, false
	}
	return attributes, nameErr == nil && valueErr == nil
}
