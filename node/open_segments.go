package node

import (
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/disk/record"
	"github.com/tapedeck/tapedeck/disk/segment"
)

// OpenSegmentsFile holds the indexes of the segments that are being appended to, so that a start need not read those
// segments. It is replaced after each checkpoint, and framed like the manifest. It also has the footers of the closed
// segments. A file that is missing, corrupt or outdated costs only time. Closing all segments at a stop would not help
// after a crash, and would create small segments.
//
//	format | count | count × (group | segment.SavedIndexes | from format 2: segment.ClosedFiles)
const OpenSegmentsFile = "OPEN_SEGMENTS"

type openSegments []groupIndexes

type groupIndexes struct {
	group   model.GroupID
	indexes segment.SavedIndexes
}

// Code implements wire.Coder.
func (o *openSegments) Code(c *wire.Codec) {
	version := compat.V5
	if slices.ContainsFunc(*o, func(g groupIndexes) bool { return len(g.indexes.Closed) > 0 }) {
		version = compat.V7
	}
	version = compat.OpenSegments.Code(c, version)
	wire.Slice(c, (*[]groupIndexes)(o), func(c *wire.Codec, g *groupIndexes) {
		wire.Uint(c, &g.group)
		g.indexes.Code(c)
		if version >= compat.V7 {
			c.Bytes((*[]byte)(&g.indexes.Closed))
		}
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

// verifyOpenSegments reports a corrupt file. A start does without it, but the disk has damaged data that was synced.
func (h *Host) verifyOpenSegments(r *Report) error {
	_, err := readFile(h.cfg.FS, OpenSegmentsFile)
	var refused *record.Refused
	if !errors.As(err, &refused) {
		return err
	}
	r.say(refused.File, refused.Position, "%s", refused.Cause)
	return nil
}

// saveOpenSegments writes the file if its content has changed. It runs on the checkpoint's lane.
func (h *Host) saveOpenSegments(stores []*store) error {
	var list openSegments
	for _, st := range stores {
		indexes := st.SaveIndexes()
		indexes.Closed = st.ClosedFiles()
		if !indexes.Empty() || len(indexes.Closed) > 0 {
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
