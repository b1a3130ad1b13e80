//go:build unix

package appexec

import (
	"os/exec"
	"syscall"
)

// processGroup holds a command and all that it starts.
type processGroup struct {
	id     int
	leader *exec.Cmd
}

// newProcessGroup starts the group's leader, which kills the group when its input ends. The kernel closes that
// pipe even if this process is killed. The leader also keeps the group's ID from being reused.
func newProcessGroup() (*processGroup, error) {
	leader := exec.Command("/bin/sh", "-c", "read line; kill -s KILL 0")
	leader.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if _, err := leader.StdinPipe(); err != nil {
		return nil, err
	}
	if err := leader.Start(); err != nil {
		return nil, err
	}
	return &processGroup{id: leader.Process.Pid, leader: leader}, nil
}

// adopt makes a command start in the group.
func (g *processGroup) adopt(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pgid: g.id}
}

func (g *processGroup) kill() error { return syscall.Kill(-g.id, syscall.SIGKILL) }

func (g *processGroup) close() {
	_ = g.kill()
	_ = g.leader.Wait() // it reports the signal
}
