package callnet

import (
	"encoding/binary"
	"net"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// minSharedBytes is the average run size from which copying a run costs more than encoding its
// range by reflection.
const minSharedBytes = 32 << 10

// encodeResponse returns a frame as consecutive parts. The parts are valid until the caller
// returns buf to the pool.
//
// Large runs of batches (the field ranges.run) are referenced, not copied. Protobuf allows any
// field order, so the ranges follow the other fields, and each run ends its range.
func encodeResponse(head []byte, msg any) (buf *[]byte, parts [][]byte, err error) {
	m, ranges, run := largeRuns(msg)
	if m != nil {
		msg = without(m, ranges)
	}
	if buf, err = frame(head, msg); err != nil {
		return nil, nil, err
	}
	parts = [][]byte{*buf}
	if m == nil {
		return buf, parts, nil
	}
	size, list := len(*buf)-sizeBytes, m.Get(ranges).List()
	for i := range list.Len() {
		r := list.Get(i).Message()
		fields, err := proto.Marshal(without(r, run))
		if err != nil {
			return nil, nil, err
		}
		data := r.Get(run).Bytes()
		fields = append(fields, fieldHeader(run, len(data))...)
		fields = slices.Concat(fieldHeader(ranges, len(fields)+len(data)), fields)
		parts, size = append(parts, fields, data), size+len(fields)+len(data)
	}
	binary.LittleEndian.PutUint32(*buf, uint32(size))
	return buf, parts, nil
}

// writeParts writes like WritePatiently, with one system call for each piece.
func writeParts(conn net.Conn, parts [][]byte) (err error) {
	if len(parts) == 1 { // the race detector sees that write precedes the peer's read, but not writev
		_, err = WritePatiently(conn, parts[0])
		return err
	}
	var piece net.Buffers
	for len(parts) > 0 && err == nil {
		piece = piece[:0]
		for room := PieceBytes; room > 0 && len(parts) > 0; {
			n := min(room, len(parts[0]))
			piece, room = append(piece, parts[0][:n]), room-n
			if parts[0] = parts[0][n:]; len(parts[0]) == 0 {
				parts = parts[1:]
			}
		}
		_ = conn.SetWriteDeadline(time.Now().Add(piecePatience))
		if secure, ok := conn.(interface{ WriteBuffers([][]byte) error }); ok {
			err = secure.WriteBuffers(piece)
		} else {
			rest := piece // WriteTo consumes its receiver
			_, err = rest.WriteTo(conn)
		}
	}
	_ = conn.SetWriteDeadline(time.Time{})
	return err
}

// largeRuns returns the message and its two fields, or nil if it has no large runs.
func largeRuns(msg any) (m protoreflect.Message, ranges, run protoreflect.FieldDescriptor) {
	m, ranges, run = runFields(msg)
	if m == nil || !m.Has(ranges) || proto.Size(m.Interface()) < minSharedBytes*m.Get(ranges).List().Len() {
		return nil, nil, nil
	}
	return m, ranges, run
}

// runFields returns the message and its fields ranges and ranges.run, or nil if it lacks them.
func runFields(msg any) (m protoreflect.Message, ranges, run protoreflect.FieldDescriptor) {
	p, ok := msg.(proto.Message)
	if !ok {
		return nil, nil, nil
	}
	m = p.ProtoReflect()
	ranges = m.Descriptor().Fields().ByName("ranges")
	if ranges == nil || !ranges.IsList() || ranges.Message() == nil {
		return nil, nil, nil
	}
	run = ranges.Message().Fields().ByName("run")
	if run == nil || run.Kind() != protoreflect.BytesKind || run.IsList() {
		return nil, nil, nil
	}
	return m, ranges, run
}

// decodeResponse is decode, except that the runs refer to b, which the caller must not reuse.
func decodeResponse(b []byte, msg any) error {
	m, ranges, run := runFields(msg)
	if m == nil {
		return decode(b, msg)
	}
	proto.Reset(m.Interface())
	return mergeExcept(b, m, ranges, func(encoded []byte) error {
		r := m.Mutable(ranges).List().AppendMutable().Message()
		return mergeExcept(encoded, r, run, func(data []byte) error {
			r.Set(run, protoreflect.ValueOfBytes(slices.Clip(data)))
			return nil
		})
	})
}

// mergeExcept decodes b into m, but passes each value of one length-delimited field to take.
func mergeExcept(b []byte, m protoreflect.Message, field protoreflect.FieldDescriptor, take func([]byte) error) error {
	var others []byte
	for len(b) > 0 {
		number, kind, n := protowire.ConsumeField(b)
		if n < 0 {
			return protowire.ParseError(n)
		}
		if number == field.Number() && kind == protowire.BytesType {
			_, _, tagBytes := protowire.ConsumeTag(b)
			value, _ := protowire.ConsumeBytes(b[tagBytes:])
			if err := take(value); err != nil {
				return err
			}
		} else {
			others = append(others, b[:n]...)
		}
		b = b[n:]
	}
	return proto.UnmarshalOptions{Merge: true}.Unmarshal(others, m.Interface())
}

// without returns a shallow copy of m that lacks one field.
func without(m protoreflect.Message, omit protoreflect.FieldDescriptor) proto.Message {
	out := m.New()
	for field, value := range m.Range {
		if field != omit {
			out.Set(field, value)
		}
	}
	out.SetUnknown(m.GetUnknown())
	return out.Interface()
}

func fieldHeader(field protoreflect.FieldDescriptor, size int) []byte {
	return protowire.AppendVarint(protowire.AppendTag(nil, field.Number(), protowire.BytesType), uint64(size))
}
