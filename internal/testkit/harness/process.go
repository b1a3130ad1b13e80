package harness

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"
)

// stopPatience is how long a process may take to end after SIGTERM.
const stopPatience = 30 * time.Second

// Process is one run of a program whose standard output tells when it is ready.
type Process struct {
	Cmd     *exec.Cmd
	began   time.Time
	Ready   chan struct{} // closed at the wanted number of ready lines
	Ended   chan struct{} // closed when it is gone
	Err     error         // how it ended; after ended
	Log     string        // file with its standard error
	logFrom int64         // where this run's part of the log begins
}

// StartProcess runs a program. It counts as ready after the given number of
// lines that begin with "ready". A nil environment is this program's.
func StartProcess(log string, readyLines int, env []string, name string, args ...string) (*Process, error) {
	file, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	p := &Process{Cmd: exec.Command(name, args...), began: time.Now(), Log: log,
		Ready: make(chan struct{}), Ended: make(chan struct{})}
	if at, err := file.Seek(0, io.SeekEnd); err == nil {
		p.logFrom = at
	}
	p.Cmd.Stderr, p.Cmd.Env = file, env
	p.Cmd.SysProcAttr = ChildAttributes()
	out, err := p.Cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := p.Cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	var once sync.Once
	go func() {
		lines := bufio.NewScanner(out)
		for left := readyLines; lines.Scan(); {
			if strings.HasPrefix(lines.Text(), "ready") {
				if left--; left == 0 {
					once.Do(func() { close(p.Ready) })
				}
			}
		}
		p.Err = p.Cmd.Wait()
		close(p.Ended)
	}()
	return p, nil
}

// AwaitReady waits until the process says that it is ready.
func (p *Process) AwaitReady(ctx context.Context) error {
	select {
	case <-p.Ready:
		return nil
	case <-p.Ended:
		return fmt.Errorf("the process exited (%v): %s", p.Cmd.ProcessState, p.LastWords())
	case <-ctx.Done():
		return fmt.Errorf("not ready after %v: %w", time.Since(p.began).Round(time.Millisecond), context.Cause(ctx))
	}
}

func (p *Process) signal(s syscall.Signal) { _ = p.Cmd.Process.Signal(s) }

// Kill ends the process at once and waits until it is gone.
func (p *Process) Kill() {
	p.signal(syscall.SIGKILL)
	<-p.Ended
}

// Stop ends the process gracefully; an error says that it had to be killed or
// that it failed.
func (p *Process) Stop() error {
	p.signal(syscall.SIGTERM)
	patience := time.NewTimer(stopPatience)
	defer patience.Stop()
	select {
	case <-p.Ended:
	case <-patience.C:
		p.Kill()
		return fmt.Errorf("did not stop within %v of SIGTERM and was killed", stopPatience)
	}
	if p.Err != nil {
		return fmt.Errorf("exited after SIGTERM with %w: %s", p.Err, p.LastWords())
	}
	return nil
}

// Alive says whether the process is still there.
func (p *Process) Alive() bool {
	select {
	case <-p.Ended:
		return false
	default:
		return true
	}
}

// LastWords is the end of what this run wrote to its standard error.
func (p *Process) LastWords() string {
	const most = 2000
	text := p.Said()
	if len(text) > most {
		text = text[len(text)-most:]
	}
	return string(bytes.TrimSpace(text))
}

// Said is what this run wrote to its standard error.
func (p *Process) Said() []byte {
	text, err := os.ReadFile(p.Log)
	if err != nil || int64(len(text)) < p.logFrom {
		return nil
	}
	return text[p.logFrom:]
}

// Memory returns a field of the process's status in bytes, such as VmRSS or its high-water mark VmHWM.
// It returns 0 if the process has ended or the system has no /proc.
func (p *Process) Memory(field string) int64 {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.Cmd.Process.Pid))
	_, rest, _ := strings.Cut(string(status), field+":")
	var kib int64
	_, _ = fmt.Sscan(rest, &kib)
	return kib << 10
}
