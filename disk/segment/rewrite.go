package segment

import (
	"errors"
	"fmt"
	"path"

	"github.com/tapedeck/tapedeck/disk"
)

// Rewrite makes a batch durable that Fetch finds. It writes the same bytes again, because after a
// failed fsync the page cache can hold bytes that no later fsync would write.
func Rewrite(fsys disk.FS, dir string, at Place) error {
	v, name, err := Fetch(fsys, dir, at)
	if err != nil {
		return err
	}
	name = path.Join(dir, name)
	file, err := fsys.Open(name)
	if err != nil {
		return fmt.Errorf("open segment file: %w", err)
	}
	if _, err = file.WriteAt(v, at.Position); err == nil {
		err = file.Sync()
	}
	err = errors.Join(err, file.Close())
	for parent := name; err == nil && parent != "."; {
		parent = path.Dir(parent)
		err = fsys.SyncDir(parent)
	}
	if err != nil {
		return fmt.Errorf("rewrite a batch in segment file %s: %w", name, err)
	}
	return nil
}
