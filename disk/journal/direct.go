package journal

import (
	"encoding/binary"
	"errors"
	"os"

	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/disk/osdisk"
)

const (
	directFileBytes = 16 << 20 // a file ends with the frame that reaches this
	// directFlushBytes of frames are held back for one write.
	directFlushBytes = 4 << 20
)

// direct appends to the newest generation by itself: out holds what is not written.
type direct struct {
	chain
	out blocks
}

func newDirect(e *Engine) *direct {
	j := &direct{chain: chain{e: e}}
	j.fileSize, j.flushSize = e.sizes(directFileBytes, directFlushBytes)
	j.out.block, j.out.ahead = min(blockBytes, j.flushSize/2), min(aheadBytes, j.flushSize)
	j.out.buf = pages(j.flushSize + j.out.ahead + j.out.block)
	return j
}

// Append holds a frame back for one write of many.
func (j *direct) Append(parts ...[]byte) error {
	if j.err != nil {
		return j.err
	}
	if j.out.file == nil {
		return j.fail(errors.New("append before the first roll"))
	}
	// A generation's start has a file to itself: whole blocks, and files used
	// before, are for what may have something behind it.
	if j.next == 2 || j.out.size() >= int64(j.fileSize) {
		if err := j.nextFile(); err != nil {
			return err
		}
	}
	j.next++
	var wrapping [binary.MaxVarintLen64]byte
	if err := j.hold(binary.AppendUvarint(wrapping[:0], uint64(length(parts)))); err != nil {
		return err
	}
	for _, part := range parts {
		if err := j.hold(part); err != nil {
			return err
		}
	}
	return nil
}

func (j *direct) hold(part []byte) error {
	for len(part) > 0 {
		if j.out.room() == 0 {
			if err := j.flush(false); err != nil {
				return err
			}
		}
		n := copy(j.out.buf[j.out.held:][:j.out.room()], part)
		j.out.held += n
		part = part[n:]
	}
	return nil
}

func (j *direct) flush(sync bool) error {
	if j.err != nil {
		return j.err
	}
	length := j.out.length
	from, to, err := j.out.flush(sync)
	if err == nil && from < min(to, length) {
		err = j.e.wrote(j.out.file.Name(), from, to)
	}
	return j.fail(err)
}

// nextFile ends the file. It is durable before the next one exists: of two files
// only the newer may be damaged by a crash.
func (j *direct) nextFile() error {
	if err := j.end(); err != nil {
		return err
	}
	again, err := j.e.reuse(j.fileName(j.next))
	if err != nil {
		return j.fail(err)
	}
	flags := 0
	if !again {
		flags = os.O_CREATE | os.O_EXCL
	}
	return j.create(flags)
}

// end makes the file durable with its frames and nothing behind them, and closes it.
func (j *direct) end() error {
	if err := j.flush(false); err != nil {
		return err
	}
	if err := j.out.trim(); err != nil {
		return j.fail(err)
	}
	if err := j.sync(); err != nil {
		return err
	}
	return j.fail(j.closeFile())
}

// closeFile forgets the file, closed or not: it is closed once.
func (j *direct) closeFile() error {
	f := j.out.file
	j.out.file = nil
	if f == nil {
		return nil
	}
	return f.Close()
}

// create begins a file, new or used before, whose name the generation's folder
// then keeps.
func (j *direct) create(flags int) error {
	f, err := osdisk.OpenOwned(j.fileName(j.next), os.O_RDWR|flags, fileMode)
	if err != nil {
		return j.fail(err)
	}
	if err := j.out.open(f, j.next > 1); err != nil {
		return j.fail(err)
	}
	return j.fail(j.e.syncFolder(j.folder))
}

// Sync also takes one step of removing old generations.
func (j *direct) Sync() error {
	if err := j.sync(); err != nil {
		return err
	}
	return j.fail(j.removeStep())
}

func (j *direct) sync() error {
	if j.out.file == nil {
		return j.fail(errors.New("sync before the first roll"))
	}
	if err := j.flush(true); err != nil {
		return err
	}
	if err := checkLinked(j.out.file); err != nil {
		return j.fail(err)
	}
	return j.fail(j.e.synced(j.out.file.Name()))
}

// Roll implements disk.Journal.
func (j *direct) Roll(next disk.Generation) error {
	if j.err != nil {
		return j.err
	}
	if j.out.file != nil {
		if err := j.end(); err != nil {
			return err
		}
	}
	if err := j.begin(next); err != nil {
		return err
	}
	if err := j.create(os.O_CREATE | os.O_EXCL); err != nil {
		return err
	}
	return j.began()
}

// Close leaves what was not synced unwritten, or written in part. Of a file used
// before only what was written since stays, so that a stop leaves no tail to cut.
func (j *direct) Close() error {
	var err error
	if j.out.file != nil && j.err == nil {
		err = j.out.trim()
	}
	j.err = errors.New("the journal is closed")
	j.out.buf = nil
	return errors.Join(err, j.closeFile())
}
