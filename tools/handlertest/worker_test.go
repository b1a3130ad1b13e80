//go:build integration

package handlertest

import (
	"bufio"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

// settings tell a worker what to do.
type settings struct {
	// Form is "run", "batch" (TypeScript: "run"), "loop" or "publish".
	Form        string
	Concurrency int
	// DelayMs is the time that a handler takes, or the pause between publishes.
	DelayMs        int
	MaxExtensionMs int
	// Poison is what the handler does with offset 0: "fail", "crash" (a panic or exception), "exit" or "hang".
	Poison string
	// Keys is the number of keys that a publisher cycles through.
	Keys int
	// ReuseBuffers makes a publisher overwrite the memory of its last message.
	ReuseBuffers bool

	Name, Topic, CA, TokenFile string
	Servers                    []string
}

// event is a line of a worker's output.
type event struct {
	// Event is "ready", "start", "end" or "published".
	Event string
	At    int64 // Unix time in milliseconds
	Call  int
	// Result of an end is "succeeded", "failed" or "interrupted".
	Result       string
	Partition    uint32
	Offset       uint64
	Key, Payload string
}

type interval struct{ from, to int64 }

// worker is a process.
type worker struct {
	name  string
	cmd   *exec.Cmd
	log   string
	ended chan struct{}
	// mayFail says that an exit status other than 0 is expected.
	mayFail bool

	mu      sync.Mutex
	events  []event
	freezes []interval
}

func startWorker(t *testing.T, dir string, program []string, s *settings) *worker {
	t.Helper()
	w := &worker{name: s.Name, log: filepath.Join(dir, s.Name+".log"), ended: make(chan struct{})}
	log := must(os.Create(w.log))(t)
	defer func() { _ = log.Close() }()
	w.cmd = exec.Command(program[0], append(slices.Clone(program[1:]), string(must(json.Marshal(s))(t)))...)
	w.cmd.Env = append(os.Environ(), "NODE_EXTRA_CA_CERTS="+s.CA)
	w.cmd.Stderr = log
	w.cmd.SysProcAttr = harness.ChildAttributes()
	lines := bufio.NewScanner(must(w.cmd.StdoutPipe())(t))
	check(t, w.cmd.Start())
	go func() {
		defer close(w.ended)
		for lines.Scan() {
			var e event
			if err := json.Unmarshal(lines.Bytes(), &e); err != nil {
				t.Errorf("%s printed %q: %v", w.name, lines.Text(), err)
			}
			w.mu.Lock()
			w.events = append(w.events, e)
			w.mu.Unlock()
		}
		_ = w.cmd.Wait()
	}()
	t.Cleanup(w.kill)
	return w
}

// count returns the number of events of a kind.
func (w *worker) count(kind string) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	count := 0
	for i := range w.events {
		if w.events[i].Event == kind {
			count++
		}
	}
	return count
}

func (w *worker) hasEnded() bool {
	select {
	case <-w.ended:
		return true
	default:
		return false
	}
}

func (w *worker) signal(s syscall.Signal) { _ = w.cmd.Process.Signal(s) }

func (w *worker) kill() {
	w.mayFail = true
	w.signal(syscall.SIGKILL)
	<-w.ended
}

// freeze stops the process for a while.
func (w *worker) freeze(d time.Duration) {
	from := time.Now().UnixMilli()
	w.signal(syscall.SIGSTOP)
	time.Sleep(d)
	w.signal(syscall.SIGCONT)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.freezes = append(w.freezes, interval{from: from, to: time.Now().UnixMilli()})
}

func (w *worker) stderr() string {
	text, _ := os.ReadFile(w.log)
	return string(text[max(0, len(text)-2000):])
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func must[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		check(t, err)
		return v
	}
}
