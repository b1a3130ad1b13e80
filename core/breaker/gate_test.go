package breaker

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func failUntilTripping(s *State) {
	for offset := range model.Offset(Threshold) {
		s.Fail(Failure{Message: call.PartitionOffset{Offset: offset}})
	}
}

func TestTheBreakerAwaitsTheMessagesOfASearch(t *testing.T) {
	s, g, now := &State{Enabled: true}, &Gate{}, model.Mono(time.Hour)
	failUntilTripping(s)
	s.Trip(1)
	g.Sync(*s, now)
	s.Close()
	g.Sync(*s, now)
	failUntilTripping(s)
	g.Sync(*s, now)

	hasUntried, oldestLease := true, model.Never
	b := Backlog{OldestLease: func() model.Mono { return oldestLease }, HasUntried: func() bool { return hasUntried }}
	mustOpenAfter := func(d time.Duration) bool {
		now = now.Add(d)
		return g.MustOpen(now, b)
	}
	if mustOpenAfter(tripDelay) {
		t.Fatal("it opens without a search")
	}
	g.Delivered(now, 100)
	hasUntried = false
	oldestLease = now
	if mustOpenAfter(5 * time.Second) {
		t.Fatal("it opens while a consumer holds the messages of its search")
	}
	oldestLease = model.Never
	if !mustOpenAfter(tripDelay) {
		t.Fatal("it stays closed although they have all failed")
	}
}

func TestAProbeInALongBufferDelaysNoOtherMember(t *testing.T) {
	s, g, now := &State{Enabled: true}, &Gate{}, model.Mono(time.Hour)
	failUntilTripping(s)
	s.Trip(1)
	g.Sync(*s, now)
	now = now.Add(2 * time.Second)
	idle := g.ProbeSent(now, Probe{PartitionOffset: call.PartitionOffset{Offset: 10}}, 0)
	g.EndProbes(func(Probe) bool { return true })
	busy := g.ProbeSent(now, Probe{PartitionOffset: call.PartitionOffset{Offset: 11}}, 0)
	now = now.Add(time.Second)
	if g.Allowance(now, busy).Untried {
		t.Error("a member gets a second probe before it has ended the first")
	}
	if !g.Allowance(now, idle).Untried {
		t.Error("an idle member waits for another's probe")
	}
}
