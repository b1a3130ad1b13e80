package workload

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/kafka/sharegroup"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// shareMember is one process of a share consumer. It heartbeats at one node, and has a share session for each part of
// its partitions, as it would for each of their leaders.
type shareMember struct {
	*Client
	group      *shareLoad
	slot, life int
	ref        call.GroupMemberRef
	sessions   []*shareSessionLoop
	partitions int // of its latest assignment

	joined       time.Duration // when its first heartbeat since its last join succeeded
	lastAccepted time.Duration // when it sent its last successful heartbeat; 0: none since it joined
	late         lateHeartbeat
}

func (g *shareLoad) startMember(slot, life int) {
	name := fmt.Sprintf("%s.m%d.%d", g.ref.Group, slot+1, life)
	m := &shareMember{Client: g.run.NewClient(name), group: g, slot: slot, life: life,
		ref: call.GroupMemberRef{GroupRef: g.ref, Member: name, Generation: call.JoinEpoch}}
	g.members[slot] = m
	m.heartbeat()
	m.later(m.rand.Between(time.Second, g.run.paced(30*time.Second)), m.restart)
}

func (m *shareMember) heartbeat() {
	sent := m.run.World.Loop.Now
	q := &call.ConsumerHeartbeat{GroupMemberRef: m.ref, Share: true, ClientID: "sim", SessionTimeout: shareSession}
	if m.ref.Generation == call.JoinEpoch {
		q.HasTopics, q.Topics = true, []string{m.group.topic}
	}
	m.Ask(q, shareSession/2, func(result call.ClientResult, err *model.Error) {
		pause := 100 * time.Millisecond
		if err == nil {
			m.accept(result.(*call.ConsumerAssignment), sent)
			pause = shareSession / 4
		} else {
			m.late.noteFailure(q, err)
			m.fail(err)
		}
		m.later(m.rand.About(pause), m.heartbeat)
	})
}

func (m *shareMember) accept(a *call.ConsumerAssignment, sent time.Duration) {
	w := m.run.World
	if m.lastAccepted == 0 {
		m.joined = w.Loop.Now
	}
	m.ref.Generation, m.lastAccepted = a.Epoch, sent
	if least := int(m.run.partitions(m.group.topic)); len(a.Partitions) < least && w.Opts.Operator.Partitions == 0 {
		w.Violate(shareMembership, "%s was assigned %d of %d partitions", m.ref.Member, len(a.Partitions), least)
	}
	m.partitions = len(a.Partitions)
	if m.sessions != nil {
		return
	}
	count := random.Pick(m.rand, 1, 2, 3, 3)
	for i := range count {
		m.sessions = append(m.sessions, m.startSession(i, count))
	}
}

func (m *shareMember) fail(err *model.Error) {
	w := m.run.World
	switch code := kafka.GroupCode(err); code {
	case kafka.CoordinatorNotAvailable:
	case kafka.UnknownMemberID, kafka.FencedMemberEpoch:
		m.run.probe("share member evicted")
		if m.isMemberSince(w.Loop.Now) && !m.late.excuses(w, m.ref, err) {
			w.Violate(shareMembership, "%s got %v only %v after a successful heartbeat", m.ref.Member, err,
				w.Loop.Now-m.lastAccepted)
		}
		m.ref.Generation, m.lastAccepted = call.JoinEpoch, 0
	default:
		w.Violate(shareMembership, "a heartbeat of %s got code %d: %v", m.ref.Member, code, err)
	}
}

// isMemberSince reports whether the group must have had the member from a time until now. A fiftieth allows for
// clock drift.
func (m *shareMember) isMemberSince(since time.Duration) bool {
	lasts := m.lastAccepted != 0 && m.run.World.Loop.Now-m.lastAccepted < shareSession*49/50
	return !m.dead && lasts && m.joined <= since
}

// restart replaces the process, until the cluster is healed.
func (m *shareMember) restart() {
	if m.run.healed {
		return
	}
	switch m.rand.IntN(3) {
	case 0:
		m.close()
	case 1: // it is killed, and the nodes see its connections end
		m.end(true)
	default: // its nodes have crashed too
		m.end(false)
	}
	m.run.World.Loop.After(m.rand.Between(0, shareSession), func() {
		if !m.group.stopped {
			m.group.startMember(m.slot, m.life+1)
		}
	})
}

// close leaves the group.
func (m *shareMember) close() {
	if m.dead {
		return
	}
	leave := &call.ConsumerHeartbeat{GroupMemberRef: m.ref, Share: true, SessionTimeout: shareSession}
	leave.Generation = call.LeaveEpoch
	m.Ask(leave, shareTimeout, func(call.ClientResult, *model.Error) {})
	m.end(true)
}

func (m *shareMember) end(releases bool) {
	m.dead = true
	for _, s := range m.sessions {
		if releases {
			s.release(sharegroup.ClientLeft)
		}
		s.dead = true
	}
}
