//go:build !linux

package harness

import "syscall"

func ChildAttributes() *syscall.SysProcAttr { return nil }
