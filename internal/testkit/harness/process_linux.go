package harness

import "syscall"

// ChildAttributes puts a process into a group of its own, so that ^C reaches
// this one alone, and ends it should this one die.
func ChildAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
