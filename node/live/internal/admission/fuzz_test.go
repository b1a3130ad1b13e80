package admission

import (
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

// subtractDecoded removes the list and map entries of m from e.
func subtractDecoded(e *entries, m protoreflect.Message) {
	for f, v := range m.Range {
		switch {
		case f.IsMap():
			e.maps -= v.Map().Len()
		case f.IsList():
			e.list -= v.List().Len()
			for i := 0; f.Message() != nil && i < v.List().Len(); i++ {
				subtractDecoded(e, v.List().Get(i).Message())
			}
		case f.Message() != nil:
			subtractDecoded(e, v.Message())
		}
	}
}

// The prescan counts at least the entries that decoding allocates.
func FuzzRequest(f *testing.F) {
	f.Add([]byte(`{"topic":"t\\\"[","messages":[{"attributes":{"a":"b"}},{}]}`))
	f.Add([]byte("\x0a\x01t\x12\x04\x1a\x02\x01\x02\x12\x00\x22\x04\x1a\x02\x01\x02"))
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, req := range []proto.Message{
			&tapedeckv1.PublishRequest{}, &tapedeckv1.AckRequest{}, &tapedeckv1.FetchRequest{}, &tapedeckv1.SeekRequest{},
		} {
			m := req.ProtoReflect()
			var binary, text entries
			if binary.countProto(data, m.Descriptor()); proto.Unmarshal(data, req) == nil {
				subtractDecoded(&binary, m)
			}
			if text.countJSON(data); (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(data, req) == nil {
				subtractDecoded(&text, m)
			}
			if min(binary.list, binary.maps, text.list, text.maps) < 0 {
				t.Errorf("%T has uncounted entries: binary %+v, JSON %+v", req, binary, text)
			}
		}
	})
}
