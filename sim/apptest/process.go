package apptest

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/memnet"
)

// Process is one run of a program, from its start to its exit or kill. It gives the program its connections to
// the cluster, to databases and to other services. It is safe for concurrent use.
type Process struct {
	cluster *Cluster
	app     *app
	network *memnet.Process
	config  client.Config
	client  func() *client.Client
	ctx     context.Context
	cancel  context.CancelFunc

	goroutines unsafe.Pointer // the runtime's handle; nil under plain go test
	returned   chan struct{}  // closed when the function has returned
	err        error          // its result, set before returned is closed

	isDoomed atomic.Bool   // a kill has been requested
	kill     chan string   // carries its cause
	dead     chan struct{} // closed at the exit or kill
	dialed   chan struct{} // signals each dial to a receiver that is already waiting
	parked   chan struct{} // has a value once a goroutine waits in stopIfDead

	mu       sync.Mutex
	cleanups []func() // run at the exit or kill
}

func (c *Cluster) newProcess(a *app) *Process {
	p := &Process{
		cluster:  c,
		app:      a,
		network:  c.network.Process(a.host),
		returned: make(chan struct{}),
		kill:     make(chan string, 1),
		dead:     make(chan struct{}),
		dialed:   make(chan struct{}),
		parked:   make(chan struct{}, 1),
	}
	p.ctx, p.cancel = context.WithCancel(c.ctx)
	p.config = c.clientConfig(p.network)
	p.config.Dial = p.dial
	p.client = sync.OnceValue(func() *client.Client { return newClient(p.config) })
	return p
}

// Client returns the process's client of the cluster. The program need not close it.
func (p *Process) Client() *client.Client { return p.client() }

// ClientConfig returns the configuration for client.New, DialPubsub or KafkaBrokers.
func (p *Process) ClientConfig() client.Config { return p.config }

// CrashPoint marks a place at which the fault CrashAtPoint can kill the process. Commits, HTTP calls and requests
// to the cluster need none. Pass the method to the application as a func(string).
func (p *Process) CrashPoint(name string) {
	_ = p.crashAt(CrashAtPoint, name) // it fails only after the end of the test
}

func (p *Process) dial(ctx context.Context, network, address string) (net.Conn, error) {
	select {
	case p.dialed <- struct{}{}:
	default:
	}
	return p.network.Dial(ctx, network, address)
}

func (p *Process) start(run func(context.Context, *Process) error) {
	started := make(chan struct{})
	go func() {
		defer close(p.returned) // run may call t.Fatal
		if canStopGoroutines() {
			p.goroutines = runtimeHooks.beginProcess()
		}
		close(started)
		p.err = run(p.ctx, p)
	}()
	<-started
}

// end closes everything that the process has opened.
func (p *Process) end() {
	// Under plain go test, the goroutines still run. Each step keeps them from reacting to the next one.
	p.mu.Lock()
	close(p.dead)
	cleanups := p.cleanups
	p.mu.Unlock()
	p.network.Kill()
	for _, cleanup := range cleanups {
		cleanup()
	}
	p.cancel()
}

// atEnd registers a cleanup, or runs it if the process is dead.
func (p *Process) atEnd(cleanup func()) {
	p.mu.Lock()
	isDead := p.isDead()
	if !isDead {
		p.cleanups = append(p.cleanups, cleanup)
	}
	p.mu.Unlock()
	if isDead {
		cleanup()
	}
}

func (p *Process) isDead() bool {
	select {
	case <-p.dead:
		return true
	default:
		return false
	}
}
