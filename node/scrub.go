package node

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io/fs"

	"github.com/tapedeck/tapedeck/disk"
)

// ScrubFile holds the position of the background scrub. It is overwritten in place and never synced,
// because losing it costs only a new pass.
//
//	0 crc32c  u32  of the rest of the file
//	4 length  u8
//	5 the position, as the core encodes it, and zeros
const ScrubFile = "SCRUB"

// DamageFile holds the places of ranges that could not be repaired, and is written like ScrubFile. Without it, only a
// read or the scrub finds them again.
const DamageFile = "DAMAGE"

const (
	scrubFileBytes  = 128
	scrubHeaderSize = 5
)

// readScrubPosition returns nil if there is no intact position.
func readScrubPosition(f disk.FS, name string) []byte {
	file, err := f.Open(name)
	if err != nil {
		return nil
	}
	defer func() { _ = file.Close() }()
	b := make([]byte, scrubFileBytes)
	if readWhole(file, b) != nil || crc32.Checksum(b[4:], crcTable) != binary.LittleEndian.Uint32(b) {
		return nil
	}
	return b[scrubHeaderSize:min(scrubHeaderSize+int(b[4]), len(b))]
}

func writeScrubPosition(f disk.FS, name string, position []byte) error {
	b := make([]byte, scrubFileBytes)
	b[4] = byte(copy(b[scrubHeaderSize:], position))
	binary.LittleEndian.PutUint32(b, crc32.Checksum(b[4:], crcTable))
	file, err := f.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		file, err = f.Create(name)
	}
	if err != nil {
		return err
	}
	_, err = file.WriteAt(b, 0)
	return errors.Join(err, file.Close())
}

// scrubSaver writes one position at a time.
type scrubSaver struct {
	busy    bool
	next    []byte // the newest position that waits; nil: none
	failing bool   // the failure was logged
}

func (h *Host) saveScrub(saver *scrubSaver, name string, position []byte) {
	if saver.busy {
		saver.next = position
		return
	}
	saver.busy, saver.next = true, nil
	h.env.Run(Lane{Kind: LaneCheckpoint}, func() func() {
		err := writeScrubPosition(h.cfg.FS, name, position)
		return func() {
			if err != nil && !saver.failing {
				h.notice("cannot save the position of the scrub in %s: %v", name, err)
			}
			saver.busy, saver.failing = false, err != nil
			if saver.next != nil {
				h.saveScrub(saver, name, saver.next)
			}
		}
	})
}
