package segment

import (
	"maps"
	"slices"
	"testing"

	"github.com/tapedeck/tapedeck/core/wire"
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
		"saved indexes": func(data []byte) (any, []byte, error) {
			var saved SavedIndexes
			err := wire.Decode(data, &saved)
			var indexes []index // samples record no maps
			for _, base := range slices.Sorted(maps.Keys(saved.byBase)) {
				indexes = append(indexes, saved.byBase[base])
			}
			return indexes, wire.Encode(&saved), err
		},
	})
}
