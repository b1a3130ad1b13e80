package appexec

import (
	"context"
	"errors"
	"io"
	"os/exec"
	"time"
)

// outputDelay limits the wait for the output of processes that a command has left behind.
const outputDelay = 200 * time.Millisecond

// runInGroup runs a command. It kills the whole group if ctx ends first.
func runInGroup(ctx context.Context, group *processGroup, args, env []string, output io.Writer) error {
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Env = env
	cmd.Stdout = output
	cmd.Stderr = output
	cmd.Cancel = group.kill
	cmd.WaitDelay = outputDelay
	group.adopt(cmd)
	err := cmd.Run()
	if errors.Is(err, exec.ErrWaitDelay) {
		return nil // the command itself has succeeded
	}
	return err
}
