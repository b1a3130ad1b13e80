package node

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
	"github.com/tapedeck/tapedeck/disk"
)

// recoverFile tells the next start to recover the metadata. It lists the lost nodes, separated by commas.
const recoverFile = "RECOVER"

// RequestRecovery makes a stopped node recover the cluster's metadata without the lost nodes, at its next start.
func RequestRecovery(f disk.FS, lost []model.NodeID) error {
	content, err := readFile(f, IdentityFile)
	if err != nil {
		return err
	}
	var id identity
	if err := wire.Decode(content, &id); err != nil {
		return fmt.Errorf("read %s: %w", IdentityFile, err)
	}
	if id.refused != "" {
		return errors.New(id.refused)
	}
	names := make([]string, len(lost))
	for i, name := range lost {
		names[i] = string(name)
	}
	request := []byte(strings.Join(names, ","))
	err = writeFile(f, recoverFile, request)
	if !errors.Is(err, disk.ErrNoSpace) {
		return err
	}
	// A start on this disk would release the reserve too. The node creates it again once there is space.
	if err := f.Remove(reserveFile); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("release the disk space reserve: %w", err)
	}
	return writeFile(f, recoverFile, request)
}

// takeRecoveryRequest returns the lost nodes of a request, and deletes it. One that remained could make a later start
// give up on nodes that are only slow.
func takeRecoveryRequest(f disk.FS) (lost []model.NodeID, _ error) {
	content, err := readFile(f, recoverFile)
	if len(content) == 0 {
		return nil, err
	}
	if err := f.Remove(recoverFile); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("remove %s: %w", recoverFile, err)
	}
	if err := f.SyncDir("."); err != nil {
		return nil, fmt.Errorf("remove %s: %w", recoverFile, err)
	}
	for name := range strings.SplitSeq(string(content), ",") {
		lost = append(lost, model.NodeID(name))
	}
	return lost, nil
}
