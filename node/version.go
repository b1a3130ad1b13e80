package node

import (
	"errors"
	"fmt"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/wire"
	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/disk/record"
)

// VersionOf returns the versions recorded in a data directory, or V1 for an empty one. The
// error wraps wire.ErrNewer if this release cannot open the directory.
func VersionOf(f disk.FS) (compat.Directory, error) {
	var id identity
	content, err := readFile(f, IdentityFile)
	if content != nil {
		err = decodeIdentity(content, &id, compat.Latest())
	}
	return compat.Directory{Prepared: max(id.version.Prepared, compat.V1), InUse: max(id.version.InUse, compat.V1)}, err
}

// decodeIdentity refuses a directory that needs a cluster version above supported.
func decodeIdentity(content []byte, id *identity, supported compat.Version) error {
	err := wire.Decode(content, id)
	if err == nil && id.version.Prepared > supported {
		err = fmt.Errorf("cluster version %d %w", id.version.Prepared, wire.ErrNewer)
	}
	if err != nil {
		return undecodable(IdentityFile, err, unreadableAdvice)
	}
	return nil
}

const unreadableAdvice = "this release cannot read the data directory"

// recordVersion makes v durable before a journal record that may depend on it. It runs on
// the journal's lane. The version decreases only in a directory that has not joined a cluster.
func (h *Host) recordVersion(v compat.Directory) error {
	if v.Prepared <= compat.V1 {
		v = compat.Directory{} // the version 1 format has no such field
	}
	if v == h.identity.version {
		return nil
	}
	h.identity.version = v
	return writeFile(h.cfg.FS, IdentityFile, wire.Encode(&h.identity))
}

// undecodable returns the refusal for intact bytes that do not decode. The advice applies
// unless a newer release wrote them.
func undecodable(file string, err error, advice string) *record.Refused {
	if errors.Is(err, wire.ErrNewer) {
		return record.Newer(file, 0, err)
	}
	return &record.Refused{File: file, Cause: err.Error(), Advice: advice}
}
