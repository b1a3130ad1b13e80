package apptest

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/appreplay"
)

// restartDelay is the time between an application's failure and its next start.
const restartDelay = time.Second

// app is a program: a function that runs in one Process after the other.
type app struct {
	host    string
	current atomic.Pointer[Process] // nil while the program is down
	appProgress
}

// crash asks the supervisor to kill the program. It reports false if that is down or about to be killed.
func (a *app) crash(cause string) bool {
	p := a.current.Load()
	return p != nil && p.requestKill(cause)
}

// Start runs a program of the application, as a supervisor runs a process. The name, such as "mailer-1", is the
// program's host on the network, and identifies it in reports, in fault files, and for Kill and Isolate.
//
// If the function returns an error or is killed, it starts again a second later, with a new Process. It must
// return when its context ends, and should create its clients, caches and goroutines itself. Variables outside the
// function survive a kill.
//
// Under tapedeck-sim test, a kill stops all goroutines of the function, without running their deferred calls, and
// unlocks their mutexes. Plain go test cannot do that. There, a kill cuts the connections and cancels the context,
// and a goroutine stops at its next commit, HTTP call or crash point.
func (c *Cluster) Start(name string, run func(context.Context, *Process) error) {
	c.t.Helper()
	c.checkNewName(name)
	c.supervise(name, run)
}

// Go is Start for a program that needs only a client. The program is named client1, client2 and so on.
func (c *Cluster) Go(run func(context.Context, *client.Client) error) {
	c.supervise("", func(ctx context.Context, p *Process) error { return run(ctx, p.Client()) })
}

// GoWithConfig is Go for a function that creates its own clients, with client.New, DialPubsub or KafkaBrokers.
func (c *Cluster) GoWithConfig(run func(context.Context, client.Config) error) {
	c.supervise("", func(ctx context.Context, p *Process) error { return run(ctx, p.ClientConfig()) })
}

// Kill kills a program, and returns when it is dead. The program starts again a second later.
// If it is down already, Kill waits for its restart first.
func (c *Cluster) Kill(name string) {
	c.t.Helper()
	if err := c.kill(c.ctx, name); err != nil {
		c.t.Fatal(err)
	}
}

func (c *Cluster) kill(ctx context.Context, name string) error {
	a := c.findApp(name)
	if a == nil {
		return fmt.Errorf("unknown program %.80q: the programs are %q", name, c.appHosts())
	}
	for {
		if p := a.current.Load(); p != nil && p.requestKill("by the test") {
			<-p.dead
			return nil
		}
		if c.hasFinished(a) || !sleep(ctx, pollInterval) {
			return fmt.Errorf("cannot kill %s: it has ended", name)
		}
	}
}

func (c *Cluster) checkNewName(name string) {
	c.t.Helper()
	if err := appreplay.CheckProgramName(name); err != nil {
		c.t.Fatal(err)
	}
	if slices.Contains(c.clientHosts(), name) || slices.Contains(c.servers, name) {
		c.t.Fatalf("the name %q is in use", name)
	}
}

// findApp returns nil if no program has the name.
func (c *Cluster) findApp(name string) *app {
	apps := snapshot(c, &c.apps)
	if i := slices.IndexFunc(apps, func(a *app) bool { return a.host == name }); i >= 0 {
		return apps[i]
	}
	return nil
}

func (c *Cluster) supervise(host string, run func(context.Context, *Process) error) {
	a := &app{host: c.newClientHost(host)}
	a.since = c.log.now()
	a.startedAt = a.since
	c.mu.Lock()
	c.apps = append(c.apps, a)
	c.mu.Unlock()
	c.workers.Go(func() {
		for c.runApp(a, run) && sleep(c.ctx, restartDelay) {
			c.log.event(markNotice, a.host, "%s restarts", a.host)
		}
	})
}

// runApp runs one process of a program to its end.
func (c *Cluster) runApp(a *app, run func(context.Context, *Process) error) (restart bool) {
	p := c.newProcess(a)
	p.start(run)
	a.current.Store(p)
	select {
	case <-p.returned:
		a.current.Store(nil)
		switch {
		case p.err == nil:
			c.noteEnd(a, appFinished, nil)
		case c.ctx.Err() != nil:
			c.noteEnd(a, appStarting, nil)
		default:
			p.stopGoroutines() // as an exit would
			c.log.event(markAppCrash, a.host, "%s failed: %v", a.host, p.err)
			c.exits.Add(1)
			c.noteEnd(a, appStarting, p.err)
		}
		p.end()
		return p.err != nil
	case cause := <-p.kill:
		a.current.Store(nil)
		isStopped := p.stopGoroutines()
		c.logFault(markAppCrash, a.host, 0, "%s: %s is killed", cause, a.host)
		c.noteEnd(a, appStarting, nil)
		c.kills.Add(1)
		p.end()
		if !isStopped {
			c.awaitExit(p)
		}
		return true
	}
}
