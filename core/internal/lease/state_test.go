package lease

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
)

// Each cell has the next state for three policies: none, OutlivesSession, and that with SurvivesRecall. One name stands
// for all three, and a dash for no change.
const transitions = `
	.      take   finish ack   earlyAck        release return recall
	free   leased -      acked acked/free/free -       -      free/void/void
	leased -      -      acked acked/held/held -       free   free/void/stale
	held   -      -      -     -               acked   free   free/void/void
	stale  -      void   -     -               -       void   free/void/stale
	void   leased -      -     -               -       -      free/void/void
	acked  -      -      -     -               -       -      -
`

func TestEveryStateAndEvent(t *testing.T) {
	policies := []Policy{{}, {OutlivesSession: true}, {OutlivesSession: true, SurvivesRecall: true}}
	rows := strings.Split(strings.TrimSpace(transitions), "\n")
	events := strings.Fields(rows[0])[1:]
	if len(rows)-1 != int(Acked)+1 || len(events) != int(eventRecall)+1 {
		t.Fatalf("the table has %d states and %d events", len(rows)-1, len(events))
	}
	for s, row := range rows[1:] {
		state, cells := State(s), strings.Fields(row)
		if cells[0] != state.String() {
			t.Fatalf("row %d is %s; want %v", s, cells[0], state)
		}
		for e, cell := range cells[1:] {
			wants := strings.Split(strings.ReplaceAll(cell, "-", cells[0]), "/")
			for i, policy := range policies {
				want := wants[i%len(wants)]
				// The other fields decide who may take a message, and never its next state.
				others := policy
				others.OnePerKey, others.Confirmed, others.HeldByPull, others.ParallelPulls = true, true, true, true
				for _, p := range []Policy{policy, others} {
					if got := transition(state, event(e), p); got.String() != want {
						t.Errorf("%v, %s, %+v: got %v; want %s", state, events[e], p, got, want)
					}
				}
			}
		}
	}
}

// keyed is a table with key order whose messages 0, 1, ... all have one key.
type keyed struct {
	Table
	t        *testing.T
	messages uint64
	delivery uint64
}

func newKeyed(t *testing.T, messages uint64) *keyed {
	k := &keyed{Table: NewTable(true), t: t, messages: messages}
	for o := range model.Offset(messages) {
		k.Track(o, 1)
	}
	return k
}

// pull offers all messages to a session.
func (k *keyed) pull(session uint64, p Policy) {
	k.delivery++
	var scan KeyScan
	for o := range model.Offset(k.messages) {
		if scan.Seek(&k.Table, o) {
			scan.Take(&Grant{Session: session, Delivery: k.delivery, Policy: p})
		}
	}
}

// ack follows the steps in ack.go, for a message's current delivery.
func (k *keyed) ack(message Range) {
	k.Finish(message, k.Find(message.From).Delivery)
	plan, isNeeded := k.PlanAck(message, message.To)
	if !isNeeded {
		plan.Acked = Ranges{message}
	}
	for acked := plan.Acked; len(acked) > 0; acked = k.Released() {
		k.Remove(acked)
	}
	k.Hold(plan.Early)
}

func (k *keyed) want(states string) {
	k.t.Helper()
	var got []string
	for o := range model.Offset(k.messages) {
		switch l := k.Find(o); {
		case l.IsEmpty():
			got = append(got, Acked.String())
		case l.State.HasLease():
			got = append(got, fmt.Sprint(l.State, ":", l.Session))
		default:
			got = append(got, l.State.String())
		}
	}
	if strings.Join(got, " ") != states {
		k.t.Fatalf("got %v; want %s", got, states)
	}
	bounds := Bounds{Acked: Range{}, End: model.Offset(k.messages), LastDelivery: k.delivery,
		HasSession: func(uint64) bool { return true }}
	if err := k.Check(bounds); err != nil {
		k.t.Fatal(err)
	}
}

var (
	detached = Policy{OutlivesSession: true}
	buffered = Policy{OutlivesSession: true, SurvivesRecall: true}
)

func TestTheExampleOfThePackageComment(t *testing.T) {
	k := newKeyed(t, 3)
	k.pull(7, buffered)
	k.ack(single(1))
	k.want("leased:7 held:7 leased:7")
	k.Return(single(0), true)
	k.want("free void stale:7")
	k.pull(8, buffered)
	k.want("free void stale:7")
	k.ack(single(2))
	k.want("free void void")
	k.pull(8, buffered)
	k.want("leased:8 leased:8 leased:8")
}

func TestANackRecallsLaterLeasesByTheirPolicy(t *testing.T) {
	onePerKey := buffered
	onePerKey.OnePerKey = true
	for _, c := range []struct {
		policy                    Policy
		taken, nacked, takenAgain string
		endedLeases               int
	}{
		{Policy{}, "leased:7 leased:7", "free free", "leased:7 leased:7", 2},
		{detached, "leased:7 leased:7", "free void", "leased:7 leased:7", 2},
		{buffered, "leased:7 leased:7", "free stale:7", "leased:7 stale:7", 1},
		{onePerKey, "leased:7 free", "free free", "leased:7 free", 1},
	} {
		k := newKeyed(t, 2)
		k.pull(7, c.policy)
		k.want(c.taken)
		ended := k.Return(single(0), true)
		k.want(c.nacked)
		for i, e := range ended {
			if e.Failed != (i == 0) || len(ended) != c.endedLeases {
				t.Errorf("%+v: %+v have ended; want %d, of which only the first fails", c.policy, ended, c.endedLeases)
			}
		}
		k.pull(7, c.policy)
		k.want(c.takenAgain)
	}
}

func TestAnAckReleasesHeldAcks(t *testing.T) {
	k := newKeyed(t, 4)
	k.pull(7, detached)
	k.ack(single(1))
	k.ack(single(3))
	k.ack(single(0))
	k.want("acked acked leased:7 held:7")
}

func TestOnlyARevocationEndsBufferedLeases(t *testing.T) {
	k := newKeyed(t, 3)
	k.pull(7, buffered)
	k.EndSession(7)
	k.want("leased:7 leased:7 leased:7")
	k.Revoke(1)
	k.want("leased:7 free void")
	k.Reconnect(7)
	k.pull(7, buffered)
	k.want("leased:7 free void")
	if unfinished := k.Reset(); len(unfinished) != 1 || unfinished[0].Range != single(0) || k.Len() != 0 {
		t.Errorf("a seek leaves %d messages, and %+v unfinished", k.Len(), unfinished)
	}
}
