package batch

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/tools/fixtures"
)

func TestReleasedFormats(t *testing.T) {
	fixtures.CheckFormats(t, "core/batch", map[string]fixtures.Codec{
		"batch": func(data []byte) (any, []byte, error) {
			v, err := Parse(data)
			if err != nil {
				return nil, nil, err
			}
			// The samples store their bodies unchanged; the data directories hold real zstd and s2.
			messages, err := v.Messages(func(_ Compression, body []byte, _ int) ([]byte, error) { return body, nil })
			if err != nil {
				return nil, nil, err
			}
			o := Options{Producer: v.Producer(), Epoch: v.Epoch(), Sequence: v.Sequence(), MapVersion: v.MapVersion(),
				Compression: v.Compression(), Pack: func(dst, raw []byte) []byte { return append(dst, raw...) }}
			again := Encode(messages, o)
			again.StampWith(v.Base(), v.AppendTime(), v.StampFlags())
			return struct {
				Options                 Options
				Base                    model.Offset
				AppendTime              model.Wall
				Flags                   StampFlags
				Messages                []Message
				Partition               model.Partition
				Next                    model.Offset
				IsGap, HasLogAppendTime bool
			}{o, v.Base(), v.AppendTime(), v.StampFlags(), messages, PartitionFor(messages[0].Key, 997, model.XXH64),
				v.Next(), v.IsGap(), v.HasLogAppendTime()}, again, nil
		},
	})
}
