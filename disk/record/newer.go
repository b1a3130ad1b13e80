package record

import (
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Newer returns the refusal for intact data that only a newer release can read.
func Newer(file string, position int64, cause error) *Refused {
	return &Refused{File: file, Position: position, Cause: cause.Error(), Newer: true,
		Advice: "the data is intact; start the node with the release that last used this directory, or a later one"}
}

// Is lets errors.Is match wire.ErrNewer.
func (r *Refused) Is(target error) bool { return r.Newer && target == wire.ErrNewer }

// checkFormat returns an error if an intact frame has an unknown format.
func (f *frame) checkFormat() error {
	_, err := compat.JournalFrame.Since(uint32(f.version))
	return err
}
