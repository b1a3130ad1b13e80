package main

import (
	"fmt"
	"math"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/tapedeck/tapedeck/internal/testkit/linkcases"
)

func TestPubSubAndTailFollowTheRetryPolicy(t *testing.T) {
	direct := startWithOrders(t)
	cases := linkcases.Load()
	serve := func() (*linkcases.Proxy, string) {
		proxy := linkcases.NewProxy(strings.TrimPrefix(direct.server, "http://"), nil)
		server := httptest.NewServer(proxy)
		t.Cleanup(proxy.Close)
		t.Cleanup(server.Close)
		t.Cleanup(server.CloseClientConnections)
		return proxy, server.URL
	}
	_, healthy := serve()
	var commands sync.WaitGroup
	defer commands.Wait()
	slots := make(chan struct{}, 24) // the commands mostly wait for their retries
	for i, fault := range cases.Faults {
		subscription := fmt.Sprint("orders/s", i)
		direct.ok("", "subscription create "+subscription)
		// The fault hits the first requests of every procedure, so it meets each command at its start and later.
		for entryPoint, args := range map[string]string{
			"producer start":   "pub dead --partition 0",
			"subscriber start": "sub --max 1 " + subscription,
			"tail start":       "tail orders --from earliest --max 1",
		} {
			proxy, servers := serve()
			if fault.Connection == "frozen" {
				servers += "," + healthy
			}
			wantCode, repeats := 0, cases.Repeats
			if fault.Outcome(entryPoint) != 0 {
				wantCode, repeats = 1, math.MaxInt
			}
			proxy.Inject(fault, repeats)
			slots <- struct{}{}
			commands.Go(func() {
				defer func() { <-slots }()
				out, code := shell{t, servers}.run("lamp\n", strings.Fields(args+" --no-direct --timeout 30s")...)
				if code != wantCode || out == "" || !proxy.HasFailed() {
					t.Errorf("%s, %s: exit code %d, want %d:\n%s", fault.Name, args, code, wantCode, out)
				}
			})
		}
	}
}
