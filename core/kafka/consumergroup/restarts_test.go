package consumergroup

import (
	"strconv"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestOnlyShortLivedMembersAreACrashLoop(t *testing.T) {
	g := &consumerGroup{GroupSummary: call.GroupSummary{State: call.GroupStable}, members: make([]*member, 5)}
	now, started := model.Mono(1), 0
	replace := func(i int) {
		started++
		g.members[i] = &member{id: strconv.Itoa(started)}
	}
	expect := func(when string, want uint32) {
		t.Helper()
		if got := g.progress.restarts.describe(now); got.Count != want {
			t.Errorf("%s: the restarts are %+v, want %d", when, got, want)
		}
	}
	for i := range g.members {
		replace(i)
	}
	g.observeRestarts(now)

	now = now.Add(time.Hour)
	for i := range g.members {
		replace(i)
		now = now.Add(time.Minute)
		g.observeRestarts(now)
	}
	expect("after a deploy", 0)

	for range 3 {
		replace(4)
		now = now.Add(6 * time.Minute)
		g.observeRestarts(now)
	}
	expect("at the longest backoff of Kubernetes", 3)

	now = now.Add(restartWindow)
	expect("once the member stays", 0)
}
