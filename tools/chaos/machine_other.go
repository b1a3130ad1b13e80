//go:build !linux

package main

import (
	"errors"
)

func mountTmpfs(string, int64) (undo func(), err error) {
	return nil, errors.New("only on Linux")
}

func freeBytes(string) int64 { return 0 }

func shutDownFileSystem(string) error { return errors.ErrUnsupported }
