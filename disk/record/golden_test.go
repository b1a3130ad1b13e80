package record

import (
	"errors"
	"testing"

	"github.com/tapedeck/tapedeck/tools/fixtures"
)

func TestReleasedFormats(t *testing.T) {
	fixtures.CheckFormats(t, "disk/record", map[string]fixtures.Codec{
		"frame": func(data []byte) (any, []byte, error) {
			f, _, cause := decode(data)
			if cause != "" {
				return nil, nil, errors.New(cause)
			}
			var head [HeaderSize]byte
			header(&head, &f.Record, f.synced, f.id)
			return f, append(head[:], f.Payload...), nil
		},
	})
}
