//go:build unix

package s3store

import (
	"os/exec"
	"syscall"
)

// killChildrenOnCancel keeps a hanging script from leaving a process behind at every attempt.
func killChildrenOnCancel(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
}
