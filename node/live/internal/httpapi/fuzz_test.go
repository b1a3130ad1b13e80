package httpapi

import (
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

// A query yields an encodable request.
func FuzzQuery(f *testing.F) {
	f.Add([]byte("topic=t&offset=7&rawBatches=true&time=2026-01-01T00:00:00Z&partitions=1&partitions=2"))
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, req := range []proto.Message{
			&tapedeckv1.PublishRequest{}, &tapedeckv1.AckRequest{}, &tapedeckv1.FetchRequest{}, &tapedeckv1.SeekRequest{},
		} {
			if bindQuery(req.ProtoReflect(), string(data), isBrowserParameter) == nil {
				if _, err := protojson.Marshal(req); err != nil {
					t.Errorf("%T from the query: %v", req, err)
				}
			}
		}
	})
}
