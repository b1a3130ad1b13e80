package apptest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/sim/internal/testrun"
)

// postStatus returns the status of a call, or its error.
func postStatus(ctx context.Context, web *http.Client, url string) string {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, nil)
	if err != nil {
		return err.Error()
	}
	response, err := web.Do(request)
	if err != nil {
		return err.Error()
	}
	_ = response.Body.Close()
	return response.Status
}

func TestFaultsOfACall(t *testing.T) {
	for kind, want := range map[Fault]struct {
		served int64
		result string
	}{
		CrashBeforeCall:    {1, "none"},
		CrashAfterCall:     {2, "none"},
		RefusedCall:        {1, "connection refused"},
		UnavailableService: {1, "503 Service Unavailable"},
		LostCallResponse:   {2, "connection reset by peer"},
	} {
		t.Run(string(kind), func(t *testing.T) {
			fault := fmt.Sprintf(`fault %q for=5s target=mailer point="POST mail/v1/send" skip=1`, kind)
			replayFaults(t, fault, Options{Nodes: 1}, func(c *Cluster) {
				c.allowsNoFaults = false
				var served atomic.Int64
				var result atomic.Value
				c.Serve("mail", http.HandlerFunc(func(http.ResponseWriter, *http.Request) { served.Add(1) }))
				c.Start("mailer", func(ctx context.Context, p *Process) error {
					time.Sleep(time.Second)
					postStatus(ctx, p.HTTPClient(), "http://mail/v1/send/1")
					result.Store("none")
					result.Store(postStatus(ctx, p.HTTPClient(), "http://mail/v1/send/2"))
					return nil
				})
				c.StartFaults()
				time.Sleep(1500 * time.Millisecond)
				if got := fmt.Sprint(result.Load()); served.Load() != want.served || !strings.HasSuffix(got, want.result) {
					c.t.Errorf("%d calls were served, and the last returned %q; want %v", served.Load(), got, want)
				}
			})
		})
	}
}

func TestCrashPointStopsTheGoroutine(t *testing.T) {
	Run(t, Options{Nodes: 1}, func(t *testing.T, c *Cluster) {
		var unfinished atomic.Int64
		c.CreateTopic("t", 1)
		c.Start("worker", func(ctx context.Context, p *Process) error {
			publishOnce(ctx, p.ClientConfig())
			for sleep(ctx, time.Second) {
				func() {
					unfinished.Add(1)
					defer unfinished.Add(-1)
					p.CrashPoint("halfway")
				}()
			}
			return nil
		})
		c.StartFaults(CrashAtPoint)
		time.Sleep(10 * time.Second)
		c.Heal()
		time.Sleep(time.Second / 2)
		if kills := c.kills.Load(); kills == 0 || unfinished.Load() != kills {
			t.Errorf("%d kills left %d steps unfinished", kills, unfinished.Load())
		}
	})
}

func TestKillAndIsolateByName(t *testing.T) {
	Run(t, Options{Nodes: 1}, func(t *testing.T, c *Cluster) {
		c.Start("api", func(_ context.Context, p *Process) error {
			server := &http.Server{Handler: http.NotFoundHandler(), ReadHeaderTimeout: time.Minute}
			return server.Serve(p.Listen(8080))
		})
		expect := func(want string) {
			t.Helper()
			ctx, cancel := context.WithTimeout(c.ctx, time.Second/2)
			defer cancel()
			if got := postStatus(ctx, c.HTTPClient(), "http://api:8080/"); !strings.HasSuffix(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		}
		expect("404 Not Found")
		c.Kill("api")
		expect("connection refused")
		time.Sleep(restartDelay)
		expect("404 Not Found")
		c.Isolate("api")
		expect("deadline exceeded")
		c.Heal()
		expect("404 Not Found")
		const want = "by the test: api is killed; api restarts; isolate api"
		if got := withoutTimes(formatEvents(c.log.faults(), printedEvents)); got != want {
			t.Errorf("the log is %q, want %q", got, want)
		}
	})
}

func TestWrongNamesAreReported(t *testing.T) {
	idle := func(context.Context, *Process) error { return nil }
	testrun.RunFailing(t, func() {
		for _, mistake := range []func(*Cluster){
			func(c *Cluster) { c.Start("two words", idle) },
			func(c *Cluster) { c.Start("n4", idle) },
			func(c *Cluster) { c.Serve("idle", nil) },
			func(c *Cluster) { c.Kill("idel") },
			func(c *Cluster) { c.Kill("idle") },
			func(c *Cluster) { c.Isolate("idel") },
		} {
			Run(t, Options{Nodes: 1}, func(_ *testing.T, c *Cluster) {
				c.Start("idle", idle)
				time.Sleep(time.Second)
				mistake(c)
			})
		}
	}, `invalid name "two words"`, `"n4" is reserved`, `"idle" is in use`, `unknown program "idel"`,
		"cannot kill idle: it has ended", `unknown node or program "idel": the names are ["n1" "idle"]`)
}

// runConsumers publishes under faults for some seconds. The first consumer reads t/s.
func runConsumers(c *Cluster, seconds int, second func(context.Context, *Process) error) {
	c.allowsNoFaults = false
	c.CreateTopic("t", 1, "s")
	c.Start("first", reading("t/s"))
	c.Start("second", second)
	c.StartFaults(ConnectionReset)
	for i := range seconds {
		c.Publish("t", "", fmt.Sprint(i))
		time.Sleep(time.Second)
	}
	c.Heal()
}

func reading(subscription string) func(context.Context, *Process) error {
	return func(ctx context.Context, p *Process) error {
		s, err := p.Client().Subscribe(ctx, subscription)
		if err != nil {
			return err
		}
		return s.Run(ctx, func(context.Context, *client.Message) error { return nil })
	}
}

const lateCrash = `fault "connection reset" at=1s for=1s target=n1
fault "crash before ack" at=8s for=4s target=first`

func TestFileWhoseCrashDoesNotHappenIsUndecided(t *testing.T) {
	testrun.RunFailing(t, func() {
		replayFaults(t, lateCrash, Options{Nodes: 1}, func(c *Cluster) { runConsumers(c, 5, reading("t/s")) })
		replayFaults(t, `fault "crash before publish" for=4s`, Options{Nodes: 1}, func(c *Cluster) {
			runConsumers(c, 5, reading("t/s"))
		})
	}, `had no effect: fault "crash before ack" at=8s`, `had no effect: fault "crash before publish"`, "is undecided")
}

func TestFileWhoseCrashHappensPasses(t *testing.T) {
	faults := lateCrash + "\n" + `fault "power loss" at=1h for=1s optional`
	idle := func(context.Context, *Process) error { return nil }
	c := replayFaults(t, faults, Options{Nodes: 1}, func(c *Cluster) { runConsumers(c, 10, idle) })
	if c.kills.Load() != 1 {
		t.Errorf("got %d kills, want one", c.kills.Load())
	}
}

func TestServiceThatCannotWorkIsUndecided(t *testing.T) {
	testrun.RunFailing(t, func() {
		for _, second := range []func(context.Context, *Process) error{
			reading("t/exits"),
			func(ctx context.Context, p *Process) error {
				publishOnce(ctx, p.ClientConfig())
				for sleep(ctx, time.Second) {
					_ = reading("t/retries")(ctx, p)
				}
				return nil
			},
			func(_ context.Context, p *Process) error {
				p.CrashPoint("start")
				return errors.New("no such module")
			},
		} {
			Run(t, Options{Nodes: 1}, func(_ *testing.T, c *Cluster) { runConsumers(c, 11, second) })
		}
	}, `second uses "t/exits", which does not exist`, `second uses "t/retries"`,
		`times without ever reading or publishing, last with "no such module"`)
}

func TestSpareOrRecoveredServicePasses(t *testing.T) {
	var hasFailed atomic.Bool
	for _, second := range []func(context.Context, *Process) error{
		reading("t/s"), // the topic has one partition
		func(ctx context.Context, p *Process) error {
			p.CrashPoint("start")
			if !hasFailed.Swap(true) {
				return errors.New("the database is not up yet")
			}
			<-ctx.Done()
			return ctx.Err()
		},
	} {
		Run(t, Options{Nodes: 1}, func(_ *testing.T, c *Cluster) { runConsumers(c, 11, second) })
	}
}
