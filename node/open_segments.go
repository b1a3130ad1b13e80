package node

import (
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/disk/segment"
)

// OpenSegmentsFile holds the indexes of the segments that are being appended to, so that a start need not read those
// segments. From cluster version 5, it is replaced after each checkpoint, and framed like the manifest. A file that is
// missing, corrupt or outdated costs only time.
//
//	format | count | count × (group | segment.SavedIndexes)
const OpenSegmentsFile = "OPEN_SEGMENTS"

type openSegments []groupIndexes

type groupIndexes struct {
	group   model.GroupID
	indexes segment.SavedIndexes
}

// Code implements wire.Coder.
func (o *openSegments) Code(c *wire.Codec) {
	compat.OpenSegments.Code(c, compat.V5)
	wire.Slice(c, (*[]groupIndexes)(o), func(c *wire.Codec, g *groupIndexes) {
		wire.Uint(c, &g.group)
		g.indexes.Code(c)
	})
}

// readOpenSegments returns nothing unless the file is intact.
func readOpenSegments(f disk.FS) map[model.GroupID]segment.SavedIndexes {
	var list openSegments
	content, err := readFile(f, OpenSegmentsFile)
	if err != nil || wire.Decode(content, &list) != nil {
		return nil
	}
	byGroup := make(map[model.GroupID]segment.SavedIndexes, len(list))
	for _, g := range list {
		byGroup[g.group] = g.indexes
	}
	return byGroup
}

// storesToIndex returns the stores whose indexes a checkpoint saves.
func (h *Host) storesToIndex() []*store {
	if compat.Active(h.shard.Catalog()) < compat.V5 {
		return nil
	}
	return h.sortedStores()
}

// saveOpenSegments writes the file if its content has changed. It runs on the checkpoint's lane.
func (h *Host) saveOpenSegments(stores []*store) error {
	var list openSegments
	for _, st := range stores {
		if indexes := st.SaveIndexes(); !indexes.Empty() {
			list = append(list, groupIndexes{st.group, indexes})
		}
	}
	if len(list) == 0 {
		return nil
	}
	content := wire.Encode(&list)
	sum := crc32.Checksum(content, crcTable)
	if sum == h.openSegmentsSum {
		return nil
	}
	switch err := writeFile(h.cfg.FS, OpenSegmentsFile, content); {
	case err == nil:
		h.openSegmentsSum = sum
	case !errors.Is(err, disk.ErrNoSpace): // on a full disk, the checkpoint must still release the journal
		return fmt.Errorf("save the indexes of open segments: %w", err)
	}
	return nil
}
