package admission

import (
	"bytes"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// entries counts what an encoded request would allocate when decoded. Two bytes on the
// wire can be a message of 200 bytes in memory, so the encoded size alone is no bound.
// Counting stops at malformed input, which the decoder then reports.
type entries struct {
	list int // elements of repeated fields
	maps int // map entries; in JSON, members of objects
}

// countProto counts a binary message. Schemas recurse only through maps, which bounds the depth.
func (e *entries) countProto(data []byte, d protoreflect.MessageDescriptor) {
	for fields := d.Fields(); len(data) > 0; {
		number, kind, tagSize := protowire.ConsumeTag(data)
		if tagSize < 0 {
			return
		}
		size := protowire.ConsumeFieldValue(number, kind, data[tagSize:])
		if size < 0 {
			return
		}
		if f := fields.ByNumber(number); f != nil {
			e.countField(f, kind, data[tagSize:tagSize+size])
		}
		data = data[tagSize+size:]
	}
}

func (e *entries) countField(f protoreflect.FieldDescriptor, kind protowire.Type, encoded []byte) {
	var value []byte
	if kind == protowire.BytesType {
		value, _ = protowire.ConsumeBytes(encoded)
	}
	switch {
	case f.IsMap():
		e.maps++
		if f.MapValue().Message() != nil {
			e.list += len(value) / 2 // the most that it can hold
		}
		return
	case f.IsPacked() && kind == protowire.BytesType: // the schema packs only varints
		for _, b := range value {
			if b < 0x80 {
				e.list++
			}
		}
	case f.IsList():
		e.list++
	}
	if f.Message() != nil {
		e.countProto(value, f.Message())
	}
}

// countJSON counts a JSON text. An empty array counts as one element.
func (e *entries) countJSON(data []byte) {
	var inArray uint64 // one bit per level of nesting, innermost lowest; levels beyond 64 count as arrays
	for i := 0; i < len(data); i++ {
		switch data[i] {
		case '"':
			i = stringEnd(data, i)
		case '[':
			inArray = inArray<<1 | 1
			e.list++
		case '{':
			inArray <<= 1
		case ']', '}':
			inArray = inArray>>1 | 1<<63
		case ',':
			e.list += int(inArray & 1)
		case ':':
			e.maps++
		}
	}
}

// countPaths counts the paths of a request's field mask, which JSON joins with commas in one string. It counts the
// commas of all strings, because a member's name has many spellings.
func (e *entries) countPaths(data []byte, d protoreflect.MessageDescriptor) {
	for i := range d.Fields().Len() {
		if m := d.Fields().Get(i).Message(); m != nil && m.FullName() == "google.protobuf.FieldMask" {
			commas := 0
			for _, comma := range []string{",", `\u002c`, `\u002C`} {
				commas += bytes.Count(data, []byte(comma))
			}
			e.list = max(e.list, commas)
			return
		}
	}
}

// stringEnd returns the index of the quote that closes the string opened at data[i].
func stringEnd(data []byte, i int) int {
	for {
		n := bytes.IndexByte(data[i+1:], '"')
		if n < 0 {
			return len(data)
		}
		i += n + 1
		if backslashes := i - len(bytes.TrimRight(data[:i], `\`)); backslashes%2 == 0 {
			return i
		}
	}
}
