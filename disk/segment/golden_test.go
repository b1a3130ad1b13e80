package segment

import (
	"testing"

	"github.com/tapedeck/tapedeck/tools/fixtures"
)

func TestReleasedFormats(t *testing.T) {
	fixtures.CheckFormats(t, "disk/segment", map[string]fixtures.Codec{
		"index and footer": func(data []byte) (any, []byte, error) {
			const base, batchBytes = 1000, 200_000
			f, err := parseFooter(data[len(data)-footerSize:], base, batchBytes+int64(len(data)))
			if err != nil {
				return nil, nil, err
			}
			offsets, rest, err := parseBlocks(data, kindOffsets, int(f.entries), f.bytes)
			if err != nil {
				return nil, nil, err
			}
			times, _, err := parseBlocks(rest, kindTimes, int(f.entries), f.bytes)
			return struct {
				footer         footer
				offsets, times []entry
			}{f, offsets, times}, f.append(appendBlocks(appendBlocks(nil, kindOffsets, offsets), kindTimes, times)), err
		},
	})
}
