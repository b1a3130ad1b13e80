//go:build integration

package handlertest

import (
	"bufio"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

const pubsubScript = "tools/pubsubtest/testdata/run.sh"

// program returns the command of a library's worker.
func program(library string, release int) []string {
	own, script := binary("handler-worker", release), filepath.Join(root, pubsubScript)
	return map[string][]string{
		golang:       {own},
		typescript:   {"node", "--use-openssl-ca", own + ".mjs"}, // the flag trusts SSL_CERT_FILE
		googleGo:     {binary("pubsub-worker", 0)},
		googlePython: {"sh", script, "python", "run", "handler_worker.py"},
		googleNode:   {"sh", script, "node", "run", "handler-worker.js"},
	}[library]
}

var (
	installing sync.Mutex
	installed  = map[string]bool{}
)

// install builds the workers of a variant, and those of our own clients, which also publish.
func install(t *testing.T, v variant, release int) {
	commands := []string{"make -s bin/" + filepath.Base(binary("handler-worker", release))}
	for library, command := range map[string]string{
		googleGo:     "make -s bin/pubsub-worker",
		googlePython: "sh " + pubsubScript + " python install",
		googleNode:   "sh " + pubsubScript + " node install",
	} {
		if v.consumer == library || v.consumer == google {
			commands = append(commands, command)
		}
	}
	installing.Lock()
	defer installing.Unlock()
	for _, command := range commands {
		if !installed[command] {
			output(t, command)
			installed[command] = true
		}
	}
}

// processes starts the workers' programs, and ends them with a test.
type processes struct {
	t    *testing.T
	logs string
	// spare has Node.js processes whose worker has ended. They are slow to start, so they take another one.
	spare chan *process

	hosting sync.Mutex
	hosts   map[string]*process // see subscription.host
}

func newProcesses(t *testing.T, logs string) *processes {
	return &processes{t: t, logs: logs, spare: make(chan *process, 20), hosts: map[string]*process{}}
}

// process runs one worker, or any number that have SharesProcess.
type process struct {
	cmd   *exec.Cmd
	pong  chan struct{}
	ended chan struct{}

	writing sync.Mutex
	input   *json.Encoder

	mu      sync.Mutex
	workers map[string]*worker // by name; the only one is under ""
}

// startProcess appends the program's standard error to a log.
func (ps *processes) startProcess(t *testing.T, command []string, log, ca string) *process {
	stderr := must(os.OpenFile(filepath.Join(ps.logs, log+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644))(t)
	defer func() { _ = stderr.Close() }()
	cmd := exec.Command(command[0], command[1:]...)
	// Google's libraries must not search for a metadata server.
	cmd.Env = append(os.Environ(), "SSL_CERT_FILE="+ca, "NO_GCE_CHECK=true", "METADATA_SERVER_DETECTION=none",
		"no_grpc_proxy=127.0.0.1", "OTEL_SDK_DISABLED=true")
	cmd.Stderr = stderr
	cmd.SysProcAttr = harness.ChildAttributes()
	p := &process{cmd: cmd, input: json.NewEncoder(must(cmd.StdinPipe())(t)), pong: make(chan struct{}, 1),
		ended: make(chan struct{}), workers: map[string]*worker{}}
	lines := bufio.NewScanner(must(cmd.StdoutPipe())(t))
	check(t, cmd.Start())
	go p.readEvents(ps.t, lines)
	ps.t.Cleanup(p.end)
	return p
}

func (p *process) readEvents(t *testing.T, lines *bufio.Scanner) {
	defer close(p.ended)
	for lines.Scan() {
		var e Event
		if err := json.Unmarshal(lines.Bytes(), &e); err != nil {
			t.Errorf("%s printed %q: %v", p.cmd, lines.Text(), err)
		}
		if e.Event == "pong" {
			p.pong <- struct{}{}
		} else if w := p.workerOf(e); w != nil {
			w.record(e)
		}
	}
	_ = p.cmd.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, w := range p.workers {
		w.record(Event{Event: "exit", Result: "the process has died"})
	}
	clear(p.workers)
}

// workerOf returns the worker that has printed an event, and forgets it at its exit.
func (p *process) workerOf(e Event) *worker {
	p.mu.Lock()
	defer p.mu.Unlock()
	name := e.Name
	if p.workers[""] != nil {
		name = ""
	}
	w := p.workers[name]
	if e.Event == "exit" {
		delete(p.workers, name)
	}
	return w
}

// send ignores errors: the workers of a process that has died report that.
func (p *process) send(line any) {
	p.writing.Lock()
	defer p.writing.Unlock()
	_ = p.input.Encode(line)
}

func (p *process) kill() { _ = p.cmd.Process.Kill() }

func (p *process) end() {
	p.kill()
	<-p.ended
}

// host returns the loaded process for the workers that share one. All cases of a site have the same one for each
// library, except the timed ones, which a busy neighbor would delay.
func (s *subscription) host() *process {
	key := s.consumer
	if s.isTimed {
		key = s.name
	}
	install(s.t, s.variant, s.clientRelease)
	s.hosting.Lock()
	defer s.hosting.Unlock()
	if s.hosts[key] != nil {
		return s.hosts[key]
	}
	p := s.startProcess(s.t, program(s.consumer, 0), s.consumer, "")
	if s.isTimed {
		s.t.Cleanup(p.end)
	}
	p.send(object{"Verb": "ping"})
	select {
	case <-p.pong:
	case <-p.ended:
		s.t.Fatalf("%s has ended", p.cmd)
	case <-time.After(stepLimit):
		s.t.Fatalf("%s has not started in %v", p.cmd, stepLimit)
	}
	s.hosts[key] = p
	return p
}
