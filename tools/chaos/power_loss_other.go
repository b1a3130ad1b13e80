//go:build !linux

package main

import "errors"

func shutDownFileSystem(string) error { return errors.ErrUnsupported }
