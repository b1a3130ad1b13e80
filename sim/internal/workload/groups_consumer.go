package workload

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// heartbeatLoop keeps the membership of a process with group.protocol=consumer. Like Kafka's clients, it sends only
// the fields that have changed, and all of them after an error.
type heartbeatLoop struct {
	*groupMember
	assignor     string
	usesPattern  bool
	keepsID      bool // when it joins again, like Java; franz-go takes a new one
	joins        int
	topicID      model.TopicID
	sendsAll     bool
	mustReport   bool              // its next heartbeat lists its partitions
	granted      []model.Partition // by the last response
	revokeAsked  time.Duration     // when it sent the heartbeat whose response revoked a partition; 0: none is open
	revokeDone   time.Duration     // when its handlers will have ended
	lastSent     time.Duration
	lastAccepted time.Duration // when it sent its last successful heartbeat; 0: none since it joined
	late         lateHeartbeat
}

func (m *groupMember) startHeartbeats() {
	m.loop = &heartbeatLoop{groupMember: m, assignor: random.Pick(m.rand, "", "uniform", "range"),
		usesPattern: m.rand.IntN(3) == 0, keepsID: m.rand.IntN(2) == 0}
	m.loop.rejoin()
}

func (l *heartbeatLoop) rebalanceTimeout() time.Duration { return 2 * l.group.session }

// mayJoinLate reports whether a join of a dead process may still arrive, and replace a classic static member. Nothing
// in the protocol tells it from the next process's, and Kafka accepts it too. docs/reference/kafka.md: "Any join, even
// a delayed one, replaces a classic member with the same instance ID". l may be nil.
func (l *heartbeatLoop) mayJoinLate() bool {
	return l != nil && l.ref.Generation == call.JoinEpoch && l.run.World.Loop.Now-l.lastSent < 2*l.group.session
}

// rejoin gives up all partitions and joins.
func (l *heartbeatLoop) rejoin() {
	l.zombie = cmp.Or(l.positions(), l.zombie)
	l.owned, l.reading, l.granted = nil, nil, nil
	l.revokeAsked, l.lastAccepted = 0, 0
	if l.ref.Member == "" || !l.keepsID {
		l.joins++
		l.ref.Member = fmt.Sprint(consumerIDPrefix, l.name, ".", l.joins)
	}
	l.ref.Generation = call.JoinEpoch
	l.sendsAll = true
	l.after(0, l.send)
}

func (l *heartbeatLoop) request() *call.ConsumerHeartbeat {
	q := &call.ConsumerHeartbeat{GroupMemberRef: l.ref, ClientID: "sim", SessionTimeout: l.group.session}
	if l.sendsAll {
		q.RebalanceTimeout, q.Assignor = l.rebalanceTimeout(), l.assignor
		if l.usesPattern {
			q.HasPattern, q.Pattern = true, regexp.QuoteMeta(l.group.topic)+"|absent.*"
		} else {
			q.HasTopics, q.Topics = true, []string{l.group.topic}
		}
	}
	q.HasOwned = l.sendsAll || l.mustReport
	for _, p := range l.owned {
		if q.HasOwned {
			q.Owned = append(q.Owned, call.PartitionID{Topic: l.topicID, Partition: p})
		}
	}
	return q
}

func (l *heartbeatLoop) send() {
	g, now := l.group, l.run.World.Loop.Now
	if l.isRevoking() && (now >= l.revokeDone || l.run.healed) {
		l.revoke()
	}
	q := l.request()
	l.lastSent = now
	done := func(result call.ClientResult, err *model.Error) {
		if err != nil {
			l.late.noteFailure(q, err)
			l.fail(err)
			return
		}
		assigned := result.(*call.ConsumerAssignment)
		if l.losesResponse(assigned) {
			l.lastAccepted = now
			l.retry()
			return
		}
		l.accept(assigned, now)
	}
	if q.HasOwned {
		l.askOrDie(q, done)
	} else {
		g.ask(l.Client, q, done)
	}
}

// losesResponse drops some responses with a new epoch, as a broken connection would. The network's own losses seldom
// end within a session, after which the member's removal needs no other reason.
func (l *heartbeatLoop) losesResponse(a *call.ConsumerAssignment) bool {
	isMember := l.ref.Generation != call.JoinEpoch
	return isMember && a.Epoch != l.ref.Generation && !l.run.healed && l.rand.IntN(4) == 0
}

// retry follows a heartbeat whose outcome is unknown.
func (l *heartbeatLoop) retry() {
	l.sendsAll = true
	l.after(l.rand.About(100*time.Millisecond), l.send)
}

func (l *heartbeatLoop) isRevoked(p model.Partition) bool { return !slices.Contains(l.granted, p) }
func (l *heartbeatLoop) isRevoking() bool                 { return slices.ContainsFunc(l.owned, l.isRevoked) }

func (l *heartbeatLoop) revoke() {
	l.run.probe("group member revokes incrementally")
	l.zombie = cmp.Or(l.positions(), l.zombie)
	l.commit(l.positions())
	l.owned = slices.DeleteFunc(slices.Clone(l.owned), l.isRevoked)
	l.reading = slices.DeleteFunc(l.reading, l.isRevoked)
	l.assigned = &assignment{}
	l.mustReport = true
}

func (l *heartbeatLoop) accept(a *call.ConsumerAssignment, sent time.Duration) {
	g := l.group
	if !l.isRevoking() {
		l.revokeAsked = 0
	}
	l.ref.Generation, l.lastAccepted = a.Epoch, sent
	l.sendsAll, l.mustReport = false, false
	if a.HasPartitions {
		l.granted = nil
		for _, p := range a.Partitions {
			l.topicID, l.granted = p.Topic, append(l.granted, p.Partition)
		}
		g.owners.checkGrant(l.groupMember, l.granted)
		owned := slices.Compact(slices.Sorted(slices.Values(slices.Concat(l.owned, l.granted))))
		l.mustReport = len(owned) > len(l.owned)
		l.owned, l.assigned = owned, &assignment{}
	}
	if l.isRevoking() && l.revokeAsked == 0 {
		l.revokeAsked = sent
		// Its handlers take a while, and sometimes hang.
		l.revokeDone = l.run.World.Loop.Now + random.Pick(l.rand, 0, g.session/4, g.session, 2*l.rebalanceTimeout())
	}
	interval := g.session / 4
	if a.ExpectsChange {
		interval = g.session / 10
	}
	l.after(l.rand.About(interval), l.send)
}

func (l *heartbeatLoop) fail(err *model.Error) {
	g := l.group
	switch kafka.GroupCode(err) {
	case kafka.UnknownMemberID, kafka.FencedMemberEpoch:
		l.checkRemoval(err)
		l.rejoin()
	case kafka.FencedInstanceID, kafka.UnreleasedInstanceID:
		l.run.probe("group member fenced")
		l.exit(l.rand.About(g.session / 2))
	default:
		l.retry()
	}
}

// checkRemoval requires a reason for the loss of a membership. A fiftieth allows for clock drift.
func (l *heartbeatLoop) checkRemoval(err *model.Error) {
	w := l.run.World
	l.run.probe("group member evicted")
	wasSilent := w.Loop.Now-l.lastAccepted >= l.group.session*49/50
	wasSlow := l.revokeAsked != 0 && w.Loop.Now-l.revokeAsked >= l.rebalanceTimeout()*49/50
	mayBeReplaced := l.ref.Instance != "" && l.group.membership.removals[l.ref.Instance] > 0
	if l.lastAccepted == 0 || wasSilent || wasSlow || mayBeReplaced {
		return
	}
	if !l.late.excuses(w, l.ref, err) {
		w.Violate(groupKeepsMember, "%s got %v only %v after a successful heartbeat", l.ref.Member, err,
			w.Loop.Now-l.lastAccepted)
	}
}

// leaveRequest returns the last request of a process that stops.
func (l *heartbeatLoop) leaveRequest() *call.ConsumerHeartbeat {
	q := &call.ConsumerHeartbeat{GroupMemberRef: l.ref, SessionTimeout: l.group.session}
	q.Generation = call.LeaveEpoch
	if q.Instance != "" {
		q.Generation = call.StaticLeaveEpoch
	}
	return q
}
