package nodecmd

import (
	"maps"
	"os"
	"slices"
	"sync"
)

// temporary are the folders that this process removes before it ends, however it
// is asked to.
var temporary folders

// folders is a set of folders to be removed. It is safe for concurrent use.
type folders struct {
	mu    sync.Mutex
	paths map[string]bool
}

// removeTries bounds the removals of one folder: files may still be written to it.
const removeTries = 5

// make makes a temporary folder.
func (f *folders) make(pattern string) (string, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	dir, err := os.MkdirTemp("", pattern)
	if err != nil {
		return "", err
	}
	if f.paths == nil {
		f.paths = map[string]bool{}
	}
	f.paths[dir] = true
	return dir, nil
}

// remove removes one of the folders.
func (f *folders) remove(dir string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.paths, dir)
	var err error
	for range removeTries {
		if err = os.RemoveAll(dir); err == nil {
			break
		}
	}
	return err
}

// removeAll removes what is left, as well as it can.
func (f *folders) removeAll() {
	f.mu.Lock()
	left := slices.Sorted(maps.Keys(f.paths))
	f.mu.Unlock()
	for _, dir := range left {
		_ = f.remove(dir) // the process ends: nobody is left to tell
	}
}

// RemoveTemporary deletes the temporary directories of all clusters, for a process that is about to exit.
func RemoveTemporary() { temporary.removeAll() }
