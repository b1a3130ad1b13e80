//go:build integration

package handlertest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

// settings tell a worker what to do. The last release's workers get them too, and ignore the fields that they lack.
type settings struct {
	// Form is "run", "batch", "loop", "publish" or "service". A service is "run", but subscribes only at SIGUSR1, and
	// replaces its subscriber at each further one. Share consumers have only that form.
	Form        string
	Concurrency int
	// BatchSize is 3 by default. TypeScript runs batches only if it is set.
	BatchSize      int
	MaxExtensionMs int
	Member         string // empty: the client chooses
	// RestartsAtFailure makes a worker leave at each failure, and join again as a new member after 100 ms.
	RestartsAtFailure bool
	// NoDirect keeps a Go worker at its Servers.
	NoDirect bool

	// SharesProcess is set for a worker that asks. No case can signal such a worker.
	SharesProcess bool
	// Asks makes the worker's handler ask the test. The next three fields script the other handlers.
	Asks bool
	// DelayMs is the pause between publishes, or the time that a handler takes unless its message is instant.
	DelayMs int
	// Poison is what the handler does with offset 0: "fail", "crash" (a panic or exception), "exit" or "hang".
	// A scripted handler also fails at once on a payload that ends with ":bad".
	Poison string
	// NackPercent is the share of the messages that Google's libraries nack.
	NackPercent int

	// Keys is the number of keys that a publisher cycles through.
	Keys int
	// ReuseBuffers makes a publisher overwrite the memory of its last message.
	ReuseBuffers bool

	// These are for Google's libraries, which get one server. Without LeaseMs, they keep their defaults.
	LeaseMs     int
	ExactlyOnce bool

	Name, Topic, Subscription, CA, TokenFile string
	Servers                                  []string
}

// handler is the application. It gets a message's number.
type handler func(ctx context.Context, number int) error

// delayError is the result of a handler that asks for a delay, and has not failed.
type delayError time.Duration

func (delayError) Error() string { return "retry later" }

func succeed(context.Context, int) error { return nil }

type interval struct{ from, to int64 }

// runningCall is a call that has not ended.
type runningCall struct {
	payloads []string
	cancel   context.CancelFunc // of the test's handler
}

// worker is a member, a push endpoint or a publisher.
type worker struct {
	settings
	owner   *subscription
	handle  handler
	process *process // nil for push and kcat
	// requestStop begins a graceful stop, and release follows the end.
	requestStop, release func()
	ended                chan struct{}
	// failure is set when ended is closed. It is empty after a graceful stop.
	failure string
	mayFail bool

	mu                   sync.Mutex
	isStopping, isKilled bool
	events               []Event
	counts               map[string]int
	running              map[int64]*runningCall
	freezes              []interval
}

// start starts a worker, which runs until it is stopped or the case ends. Without a handler, it follows the script
// in its settings.
func (s *subscription) start(wanted settings, handle handler) *worker {
	libraries := s.libraries(s.seed)
	library := libraries[(len(s.workers)+len(s.name)+int(s.seed))%len(libraries)]
	if s.isGoogle() && wanted.Form == "publish" {
		library = golang // the judge needs a producer that makes no duplicates
	} else if s.isGoogle() {
		wanted.Servers = []string{s.pubsubAddress()}
	}
	if wanted.Servers == nil {
		wanted.Servers = s.cluster.Addresses()
	}
	if s.isSecured {
		wanted.CA = s.cluster.Security.CAFile()
		wanted.TokenFile = s.tokenFile(s.principal)
	}
	wanted.Name = fmt.Sprintf("%s-%s-%s%d", s.name, s.id, library, len(s.workers))
	w := s.newWorker(wanted, handle)
	switch {
	case library == push:
		w.servePush()
	case library == kcat:
		w.runKcat()
	case w.SharesProcess:
		w.requestStop = func() { w.process.send(object{"Verb": "stop", "Name": w.Name}) }
		w.runIn(s.host())
	default:
		w.runScript(s.processes, library)
		s.await(w.Name+" starts", func() bool { return w.count("ready") > 0 })
	}
	return w
}

func (s *subscription) newWorker(wanted settings, handle handler) *worker {
	wanted.Topic = s.name
	wanted.Subscription = s.id
	wanted.Concurrency = max(wanted.Concurrency, 1)
	wanted.Asks = handle != nil
	wanted.SharesProcess = wanted.SharesProcess || wanted.Asks
	crashes := wanted.Poison == "crash" || wanted.Poison == "exit"
	w := &worker{settings: wanted, owner: s, handle: handle, mayFail: crashes, release: func() {},
		ended: make(chan struct{}), counts: map[string]int{}, running: map[int64]*runningCall{}}
	s.workers = append(s.workers, w)
	return w
}

func (w *worker) runScript(from *processes, library string) {
	var p *process
	if library == typescript {
		select {
		case p = <-from.spare:
		default:
		}
	}
	if p == nil {
		command := program(library, w.owner.clientRelease)
		if library == typescript {
			command = slices.Insert(command, 1, "--liftoff-only") // spares each start the optimization of the HTTP parser
		}
		p = from.startProcess(w.owner.t, command, library, w.CA)
	}
	w.release = func() {
		isReusable := library == typescript && !w.isKilled && w.failure != "the process has died"
		if !isReusable {
			p.kill()
			return
		}
		select {
		case from.spare <- p:
		default:
			p.kill()
		}
	}
	w.runIn(p)
}

func (w *worker) runIn(p *process) {
	w.process = p
	name := ""
	if w.SharesProcess {
		name = w.Name
		w.owner.t.Cleanup(w.beginStop)
	} else {
		w.requestStop = func() { w.signal(syscall.SIGTERM) }
		w.owner.t.Cleanup(w.kill)
	}
	p.mu.Lock()
	p.workers[name] = w
	p.mu.Unlock()
	p.send(w.settings)
}

// record notes an event of the worker, and reacts to it.
func (w *worker) record(e Event) {
	w.mu.Lock()
	defer w.mu.Unlock()
	call := w.running[e.Call]
	switch e.Event {
	case "start":
		if call == nil {
			call = &runningCall{cancel: func() {}}
			w.running[e.Call] = call
		}
		call.payloads = append(call.payloads, e.Payload)
	case "ask":
		var ctx context.Context
		ctx, call.cancel = context.WithCancel(w.owner.t.Context())
		go w.answer(ctx, e.Call, call.payloads[0])
		return
	case "end":
		if call == nil {
			return // an earlier worker of this process has abandoned it
		}
		call.cancel()
		delete(w.running, e.Call)
		for _, payload := range call.payloads {
			if e.Result == "succeeded" {
				w.owner.noteHandled(payload, time.UnixMilli(e.At))
			}
		}
	case "exit":
		w.failure = e.Result
		w.release()
		close(w.ended)
		return
	}
	w.events = append(w.events, e)
	w.counts[e.Event]++
}

// answer runs the test's handler for a worker that has asked.
func (w *worker) answer(ctx context.Context, call int64, payload string) {
	err := w.handle(ctx, numberOf(payload))
	result := object{"Verb": "result", "Call": call, "Error": "", "DelayMs": 0}
	if delay, ok := errors.AsType[delayError](err); ok {
		result["DelayMs"] = time.Duration(delay).Milliseconds()
	} else if err != nil {
		result["Error"] = err.Error()
	}
	w.process.send(result)
}

var localCalls atomic.Int64

// handleHere runs and records the handler of a consumer that prints no events.
func (w *worker) handleHere(ctx context.Context, payload string) error {
	call := localCalls.Add(1)
	w.record(Event{Event: "start", Call: call, Payload: payload, At: time.Now().UnixMilli()})
	err := w.handle(ctx, numberOf(payload))
	end := Event{Event: "end", Call: call, Result: "succeeded", At: time.Now().UnixMilli()}
	if err != nil {
		end.Result = "failed"
	}
	w.record(end)
	return err
}

// servePush offers the handler over HTTP, with the statuses of a push endpoint.
func (w *worker) servePush() {
	respond := func(response http.ResponseWriter, r *http.Request) {
		payload, err := io.ReadAll(r.Body)
		if err == nil {
			err = w.handleHere(r.Context(), string(payload))
		}
		delay, isDelay := errors.AsType[delayError](err)
		if delay > 0 {
			response.Header().Set("Retry-After", fmt.Sprint(int(time.Duration(delay).Seconds())))
		}
		if isDelay {
			response.WriteHeader(http.StatusTooManyRequests)
		} else if err != nil {
			response.WriteHeader(http.StatusInternalServerError)
			_, _ = io.WriteString(response, err.Error())
		}
	}
	server := &http.Server{Handler: http.HandlerFunc(respond), ReadHeaderTimeout: patience}
	listener := must(net.Listen("tcp", w.owner.endpoint))(w.owner.t)
	w.requestStop = func() { _ = server.Close() }
	w.owner.t.Cleanup(w.beginStop)
	go func() {
		_ = server.Serve(listener) // until it is closed
		w.record(Event{Event: "exit"})
	}()
}

// runKcat joins the consumer group that is named like the subscription.
func (w *worker) runKcat() {
	t := w.owner.t
	cmd := exec.CommandContext(t.Context(), "kcat", "-b", w.Servers[0], "-G", w.Subscription, "-u", "-E", "-q",
		"-X", "auto.offset.reset=earliest", w.Topic)
	cmd.SysProcAttr = harness.ChildAttributes()
	lines := bufio.NewScanner(must(cmd.StdoutPipe())(t))
	check(t, cmd.Start())
	w.requestStop = func() { _ = cmd.Process.Kill() }
	t.Cleanup(func() { <-w.ended })
	go func() {
		for lines.Scan() {
			_ = w.handleHere(t.Context(), lines.Text()) // kcat cannot nack
		}
		_ = cmd.Wait() // it is killed
		w.record(Event{Event: "exit"})
	}()
}

// count returns the number of events of a kind.
func (w *worker) count(kind string) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.counts[kind]
}

// eventsOf returns the events of a kind, or all.
func (w *worker) eventsOf(kind string) []Event {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(w.events), func(e Event) bool { return kind != "" && e.Event != kind })
}

func (w *worker) hasEnded() bool { return isClosed(w.ended) }

// beginStop asks the worker to stop gracefully. A second SIGTERM could reach the next worker of its process.
func (w *worker) beginStop() {
	if !w.isStopping {
		w.isStopping = true
		w.requestStop()
	}
}

// stop ends workers gracefully.
func (s *subscription) stop(workers ...*worker) {
	s.t.Helper()
	for _, w := range workers {
		w.beginStop()
	}
	for _, w := range workers {
		s.await(w.Name+" stops", w.hasEnded)
	}
	s.checkExits()
}

// signal is for a worker with a process of its own.
func (w *worker) signal(s syscall.Signal) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.hasEnded() {
		w.isKilled = w.isKilled || s == syscall.SIGKILL
		_ = w.process.cmd.Process.Signal(s)
	}
}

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
	w.mu.Lock()
	w.freezes = append(w.freezes, interval{from: from, to: time.Now().UnixMilli()})
	w.mu.Unlock()
	w.signal(syscall.SIGCONT)
}

// handlerCall is the handling of one message. It has no end while it runs, or if the process died.
type handlerCall struct {
	worker     int // its index in the subscription
	start, end Event
}

func (w *worker) calls() (calls []handlerCall) {
	ends := map[int64]Event{}
	for _, e := range w.eventsOf("end") {
		ends[e.Call] = e
	}
	for _, e := range w.eventsOf("start") {
		calls = append(calls, handlerCall{start: e, end: ends[e.Call]})
	}
	return calls
}

// calls returns those of all workers, one worker after another.
func (s *subscription) calls() (calls []handlerCall) {
	for i, w := range s.workers {
		for _, call := range w.calls() {
			call.worker = i
			calls = append(calls, call)
		}
	}
	return calls
}

func (s *subscription) failures() []handlerCall {
	return slices.DeleteFunc(s.calls(), func(c handlerCall) bool { return c.end.Result != "failed" })
}
