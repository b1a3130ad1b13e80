package engine

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node"
)

func TestClientsGetEqualTime(t *testing.T) {
	var q fairQueue
	cost := map[string]time.Duration{"A": 3, "b": 1}
	for _, name := range strings.Split("AAAbbbbbb", "") {
		q.push(&request{client: Principal(name)})
	}
	order := ""
	for q.requests > 0 {
		q.serveNext(func(r *request) time.Duration {
			order += r.client.principal
			return cost[r.client.principal]
		})
	}
	if want := "AbbbAbbbA"; order != want || len(q.flows) != 0 {
		t.Errorf("served %s and kept %d flows; want %s and none", order, len(q.flows), want)
	}
}

func TestAClientThatSendsOneRequestAtATimeIsChargedForIt(t *testing.T) {
	var q fairQueue
	heavy := &request{client: Principal("heavy")}
	q.push(heavy)
	for range 100 {
		q.push(&request{client: Principal("light")})
	}
	served := 0
	for range 100 {
		var last *request
		q.serveNext(func(r *request) time.Duration {
			if last = r; r == heavy {
				return 50
			}
			return 1
		})
		if last == heavy {
			served++
			q.push(heavy)
		}
	}
	if served != 2 {
		t.Errorf("the heavy client was served %d times; want 2", served)
	}
}

// The steps sleep in virtual time, so the test counts them and measures nothing.
func TestABacklogDelaysNeitherOtherClientsNorPackets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const backlog, stepTime = 100, 10 * time.Millisecond
		var steps []string
		h := &testHost{answer: func(core.Request) (call.ClientResult, *model.Error) { return &call.Empty{}, nil }}
		h.work = func(_ node.Env, ev core.Event) {
			step := fmt.Sprintf("%T", ev)
			if r, ok := ev.(core.Request); ok {
				step = r.Call.(*call.GetTopic).Name
				time.Sleep(stepTime)
			}
			steps = append(steps, step)
		}
		e, stop := startEngine(t, h)
		submit := func(ctx context.Context, name string) {
			_, _ = e.Submit(WithClient(ctx, Principal(name)), &call.GetTopic{Name: name}, 0)
		}
		ctx, cancel := context.WithCancel(t.Context())
		for range backlog {
			go submit(ctx, "heavy")
		}
		time.Sleep(stepTime * 5 / 2)
		e.Event(core.PeerDown{})
		submit(t.Context(), "light")
		cancel()
		time.Sleep(backlog * stepTime)
		stop()

		// The fourth request of the backlog may have begun before it was canceled.
		got := strings.TrimSuffix(strings.Join(steps, " "), " heavy")
		if want := "heavy heavy heavy core.PeerDown light"; got != want {
			t.Errorf("steps: %s\nwant:  %s", got, want)
		}
	})
}
