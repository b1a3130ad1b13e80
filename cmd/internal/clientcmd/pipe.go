package clientcmd

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

const (
	// pipePollMillis bounds one system call, so that an interrupt is noticed.
	pipePollMillis = 100
	// The pause between two looks at a pipe that cannot announce that it is empty. It doubles.
	minPipePause, maxPipePause = 20 * time.Microsecond, 10 * time.Millisecond
)

// outputPipe is standard output if that is a pipe. A write only reaches the pipe's buffer, which is discarded when the
// next program exits.
type outputPipe struct {
	name string
	fd   int
}

// openOutputPipe returns nil for any other output.
func openOutputPipe(out io.Writer) *outputPipe {
	file, isFile := out.(*os.File)
	if !isFile {
		return nil
	}
	info, err := file.Stat()
	if err != nil || info.Mode()&fs.ModeNamedPipe == 0 {
		return nil
	}
	p := &outputPipe{name: file.Name(), fd: int(file.Fd())}
	shrinkPipe(p.fd)
	return p
}

// awaitRead returns once the next program has read everything, or fails like a write if that has closed the pipe.
func (p *outputPipe) awaitRead(ctx context.Context) error {
	pause := minPipePause
	for {
		events := []unix.PollFd{{Fd: int32(p.fd), Events: unix.POLLOUT}}
		if _, err := unix.Poll(events, pipePollMillis); err != nil && !errors.Is(err, unix.EINTR) {
			return &fs.PathError{Op: "poll", Path: p.name, Err: err}
		}
		unread, err := unreadBytes(p.fd)
		switch {
		case err != nil:
			return &fs.PathError{Op: "count the unread bytes of", Path: p.name, Err: err}
		case unread == 0:
			return nil
		case events[0].Revents&(unix.POLLERR|unix.POLLHUP) != 0:
			return &fs.PathError{Op: "write", Path: p.name, Err: unix.EPIPE}
		case ctx.Err() != nil:
			return cli.ErrInterrupted
		case events[0].Revents&unix.POLLOUT != 0: // the pipe is not shrunk, so poll does not wait
			time.Sleep(pause)
			pause = min(2*pause, maxPipePause)
		}
	}
}
