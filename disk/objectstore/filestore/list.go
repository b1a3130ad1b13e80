package filestore

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/disk/objectstore"
)

// pageEntries is the number of a directory's entries that a listing sorts at a time.
const pageEntries = 1024

// List implements objectstore.Store. It ignores files whose names are not valid keys.
func (s *Store) List(prefix, after string, limit int) ([]objectstore.Info, error) {
	l := listing{store: s, prefix: prefix, after: after, limit: limit}
	dir := prefix[:strings.LastIndex(prefix, "/")+1]
	err := s.run(func() error {
		if dir != "" && !validName(dir) {
			return nil
		}
		return l.walk(dir)
	})
	return l.found, err
}

// listing is the state of a List call. Names of directories end with a slash, which makes
// them sort like the keys below them.
type listing struct {
	store         *Store
	prefix, after string
	limit         int
	found         []objectstore.Info
}

func validName(name string) bool {
	return objectstore.ValidateKey(strings.TrimSuffix(name, "/")) == nil
}

func (l *listing) walk(dir string) error {
	for last := ""; ; {
		names, err := l.page(dir, last)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		for _, last = range names {
			if err := l.visit(last); err != nil || len(l.found) == l.limit {
				return err
			}
		}
		if len(names) < pageEntries {
			return err
		}
	}
}

func (l *listing) visit(name string) error {
	if strings.HasSuffix(name, "/") {
		return l.walk(name)
	}
	info, err := os.Stat(l.store.path(name))
	if err == nil {
		l.found = append(l.found, objectstore.Info{Key: name, Size: info.Size()})
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// page returns the first pageEntries matching names in dir that follow last.
func (l *listing) page(dir, last string) (names []string, _ error) {
	f, err := os.Open(l.store.path(dir))
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	for {
		entries, err := f.ReadDir(pageEntries)
		if errors.Is(err, io.EOF) {
			return names, nil
		}
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			name := dir + e.Name()
			if e.IsDir() {
				name += "/"
			}
			follows := name > l.after || e.IsDir() && strings.HasPrefix(l.after, name)
			if follows && name > last && strings.HasPrefix(name, l.prefix) && validName(name) {
				names = append(names, name)
			}
		}
		slices.Sort(names)
		names = names[:min(len(names), pageEntries)]
	}
}
