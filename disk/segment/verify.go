package segment

import (
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
	"github.com/tapedeck/tapedeck/disk"
)

// Verify reads every byte of a store that nobody has open, and changes nothing.
// The manifest says that [start, end) is there. It returns all damage that it
// finds: behind a broken batch it goes on where that one ends, or at the next one that
// the index names.
// Batches counts those that were read.
func Verify(fsys disk.FS, dir string, start, end model.Offset) (batches int, found []*Damaged, err error) {
	found, err = Scan(fsys, dir, start, end, func(batch.View) error { batches++; return nil })
	return batches, found, err
}

// Scan is like Verify, and calls visit for each intact batch, in order. A batch is valid only
// during the call. The first file may begin with batches below start.
func Scan(fsys disk.FS, dir string, start, end model.Offset, visit func(batch.View) error) ([]*Damaged, error) {
	infos, err := fsys.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("verify segments: %w", err)
	}
	o := &opening{Store: &Store{fs: fsys, dir: dir, spacing: spacing, end: end}}
	if err := o.sort(infos, start, end); err != nil {
		return nil, err
	}
	if start == end {
		return nil, nil
	}
	w := &verifier{visit: visit}
	next, last := start, dir
	for i, f := range o.files {
		last = path.Join(dir, f.name())
		if i == 0 && f.base < start {
			next = f.base
		}
		if f.base != next {
			w.say(last, 0, "it begins with offset %d instead of %d, so there are missing or extra files", f.base, next)
		}
		stop := end
		if i+1 < len(o.files) {
			stop = o.files[i+1].base
		}
		if err := w.file(fsys, &f, last, stop); err != nil {
			return w.found, err
		}
		next = stop
	}
	if len(o.files) == 0 {
		w.say(last, 0, "batches of [%d, %d) are missing", start, end)
	}
	return w.found, nil
}

type verifier struct {
	found []*Damaged
	visit func(batch.View) error
}

func (w *verifier) say(file string, position int64, cause string, args ...any) {
	w.found = append(w.found, &Damaged{File: file, Position: position, Cause: fmt.Sprintf(cause, args...)})
}

// file checks one file, which has to hold [base, stop).
func (w *verifier) file(fsys disk.FS, f *found, name string, stop model.Offset) error {
	file, err := fsys.Open(name)
	if err != nil {
		return fmt.Errorf("verify segment file: %w", err)
	}
	defer file.Close()
	size, err := file.Size()
	if err != nil {
		return fmt.Errorf("verify segment file %s: %w", name, err)
	}
	limit, x := size, index{}
	if f.rolled {
		if limit, x, err = w.tail(file, f, name, size); err != nil {
			return err
		}
	}
	r := &reader{file: file, name: name, limit: limit, ahead: scanAhead}
	for at, position := f.base, int64(0); at < stop; {
		if hasEnded := f.rolled && position == limit && limit < size; hasEnded {
			// The footer is intact and follows the last batch, so this file is not the one to replace.
			cause := fmt.Sprintf("this file is complete, but the next one, with offsets %d to %d, is missing", at, stop-1)
			w.found = append(w.found, &Damaged{File: name, Position: position, Cause: cause, Offset: at})
			break
		}
		v, err := r.next(position, at)
		var d *Damaged
		switch {
		case err == nil:
			if err := w.visit(v); err != nil {
				return err
			}
			at, position = v.Next(), position+int64(len(v))
			continue
		case !errors.As(err, &d):
			return err
		}
		w.found = append(w.found, d)
		head, size, again := r.outline(position, at, stop)
		if again {
			at, position = head.Next(), position+size
			continue
		}
		for i, e := range x.offsets {
			if e.position > position && x.times[i].position == e.position {
				at, position, again = model.Offset(e.key), e.position, true
				break
			}
		}
		if !again {
			break // nothing says where the next batch begins
		}
	}
	return nil
}

// tail checks a rolled file's footer and indexes. limit is where its batches end.
func (w *verifier) tail(file disk.File, f *found, name string, size int64) (limit int64, x index, err error) {
	foot, err := readFooter(file, f.base, size)
	if errors.Is(err, wire.ErrNewer) {
		return 0, index{}, fmt.Errorf("segment file %s: %w", name, err)
	}
	if err != nil {
		w.say(name, max(size-footerSize, 0), "%v", err)
		return size, index{}, nil
	}
	buf := make([]byte, size-foot.bytes-footerSize)
	n, err := file.ReadAt(buf, foot.bytes)
	if n < len(buf) && !errors.Is(err, disk.ErrUnreadable) {
		return 0, index{}, fmt.Errorf("verify the index of segment file %s: %w", name, err)
	}
	x, err = parseIndex(buf[:n], int(foot.entries), foot.bytes, foot.maxTime)
	if err != nil {
		w.say(name, foot.bytes, "%v", err)
	}
	return foot.bytes, x, nil
}
