package journal

import (
	"errors"
	"io/fs"

	"github.com/tapedeck/tapedeck/disk/record"
)

// ReadOnly returns an engine for record.Examine that needs no write access. It takes no
// lock, so the caller must hold that of the data directory.
func ReadOnly(dir string) record.Engine { return readOnly{New(dir)} }

type readOnly struct{ *Engine }

func (e readOnly) List() ([]record.Found, []string, error) {
	found, stray, err := e.list()
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return found, stray, err
}
