package osdisk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// This file creates the files and directories in a data directory. When root creates one, it gets the owner and
// group of the directory that it is in. A command under sudo therefore leaves nothing that the node's own user
// cannot open.
//
// Only new entries change their owner, and only through a descriptor. Otherwise the directory's owner could take over
// any file by linking to it.

// OpenOwned is os.OpenFile.
func OpenOwned(name string, flag int, mode fs.FileMode) (*os.File, error) {
	if flag&os.O_CREATE == 0 || os.Geteuid() != 0 {
		return os.OpenFile(name, flag, mode)
	}
	file, err := os.OpenFile(name, flag|os.O_EXCL, mode)
	if errors.Is(err, fs.ErrExist) && flag&os.O_EXCL == 0 {
		return os.OpenFile(name, flag, mode)
	}
	if err != nil {
		return nil, err
	}
	if err := inherit(file); err != nil {
		return nil, errors.Join(err, file.Close(), os.Remove(name))
	}
	return file, nil
}

// MkdirOwned is os.Mkdir.
func MkdirOwned(name string, mode fs.FileMode) error {
	if err := os.Mkdir(name, mode); err != nil || os.Geteuid() != 0 {
		return err
	}
	dir, err := os.OpenFile(name, os.O_RDONLY|syscall.O_DIRECTORY|syscall.O_NOFOLLOW, 0)
	if err == nil {
		err = errors.Join(inherit(dir), dir.Close())
	}
	if err != nil {
		return errors.Join(err, os.Remove(name)) // a retry would accept it as it is
	}
	return nil
}

// MkdirAllOwned is os.MkdirAll.
func MkdirAllOwned(name string, mode fs.FileMode) error {
	err := MkdirOwned(name, mode)
	if parent := filepath.Dir(name); errors.Is(err, fs.ErrNotExist) && parent != name {
		if err := MkdirAllOwned(parent, mode); err != nil {
			return err
		}
		err = MkdirOwned(name, mode)
	}
	if err != nil {
		if info, statErr := os.Stat(name); statErr == nil && info.IsDir() {
			return nil
		}
	}
	return err
}

// inherit gives a new file the owner of its directory.
func inherit(file *os.File) error {
	info, err := os.Stat(filepath.Dir(file.Name()))
	if err != nil {
		return err
	}
	parent, ok := info.Sys().(*syscall.Stat_t)
	if !ok || parent.Uid == 0 {
		return nil
	}
	err = file.Chown(int(parent.Uid), int(parent.Gid))
	// Root has no such right in some containers and network file systems. A node that always runs as root there works.
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	return err
}
