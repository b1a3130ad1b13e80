package workload

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

const (
	eager       = "range"
	cooperative = "cooperative-sticky"
)

// groupMember is one process of a Kafka consumer. Like Java's, it has a loop that keeps its membership
// and one that consumes.
type groupMember struct {
	kafkaConsumer
	group       *groupLoad
	slot        int
	ref         call.GroupMemberRef
	protocols   []string
	protocol    string
	leads       bool
	assigned    *assignment         // nil before the first sync
	owned       []model.Partition   // sorted
	reading     []model.Partition   // owned, and with a position from the committed offsets
	zombie      *call.CommitOffsets // prepared before the last rebalance
	pausedUntil time.Duration
	lastAnswer  time.Duration  // of the coordinator, to a join or heartbeat
	unconfirmed bool           // no coordinator has accepted the member ID yet
	alone       bool           // no other process of its slot has run since it started
	overtaken   bool           // a classic rebalance has gone on without regard to its partitions
	loop        *heartbeatLoop // nil in the classic protocol
}

// assignment is one member's part of what a leader computed.
type assignment struct {
	plan       int // identifies the leader's computation
	generation int32
	member     string // see identity
	partitions []model.Partition
	covered    uint32 // partitions that the plan gives to any member
}

// identity names a member across the restarts of a static one.
func identity(id, instance string) string { return cmp.Or(instance, id) }

// start runs a new process in a slot. An earlier one may still be running.
func (g *groupLoad) start(slot int) {
	c := g.run.NewClient(fmt.Sprintf("group-member%d.%d", slot, len(g.started)+1))
	m := &groupMember{kafkaConsumer: kafkaConsumer{Client: c, load: cmp.Or(g.run.kafka, &kafkaLoad{})},
		group: g, slot: slot, protocols: random.Pick(c.rand, g.offers...)}
	m.ref = call.GroupMemberRef{GroupRef: g.ref, Instance: g.instances[slot], Generation: -1}
	m.alone = true
	for _, other := range g.started {
		if other.slot == slot && (!other.dead || other.loop.mayJoinLate()) {
			m.alone, other.alone = false, false
		}
	}
	g.started = append(g.started, m)
	g.members[slot] = m
	protocol := g.run.World.Opts.Load.GroupProtocol
	if protocol == config.ConsumerProtocol || protocol == config.MixedProtocols && c.rand.IntN(2) == 0 {
		m.startHeartbeats()
	} else {
		m.join()
	}
	m.poll()
}

// exit ends the process. Its supervisor starts the next one.
func (m *groupMember) exit(restartIn time.Duration) {
	g := m.group
	m.dead = true
	m.run.World.Loop.After(restartIn, func() {
		if g.members[m.slot] == m && !g.finished {
			g.start(m.slot)
		}
	})
}

// askOrDie makes a call of a rebalance. In some runs the process may instead be killed while the request is in
// transit. The request then arrives late, often after the next process has joined.
func (m *groupMember) askOrDie(q call.Client, done world.Answer) {
	g, s := m.group, m.group.lateRequests
	killed := s != nil && !m.run.healed && s.IntN(6) == 0
	if !killed {
		g.ask(m.Client, q, done)
		return
	}
	m.exit(s.Near(0, g.session/2))
	m.run.World.Loop.After(s.Between(0, g.session), func() {
		if !g.finished {
			m.run.probe("request of a killed group member arrives late")
			g.ask(m.Client, q, nil)
		}
	})
}

func (m *groupMember) leave(restartIn time.Duration) {
	if m.dead {
		return
	}
	m.commit(m.positions())
	if m.loop != nil {
		m.group.ask(m.group.admin, m.loop.leaveRequest(), nil)
	} else if m.ref.Member != "" {
		m.group.ask(m.group.admin, &call.LeaveGroup{GroupMemberRef: m.ref}, nil)
	}
	m.exit(restartIn)
}

// after continues a loop after d, or when a pause ends.
func (m *groupMember) after(d time.Duration, step func()) {
	m.later(d, func() {
		if wait := m.pausedUntil - m.run.World.Loop.Now; wait > 0 {
			m.after(wait+m.rand.About(20*time.Millisecond), step)
		} else if !m.group.finished && (!m.run.healed || m.group.members[m.slot] == m) {
			step()
		}
	})
}

// handle reacts to a failed join, sync or heartbeat.
func (m *groupMember) handle(err *model.Error, retry func()) {
	code := kafka.JoinCode(err, m.unconfirmed)
	if m.unconfirmed && m.ref.Instance != "" {
		m.ref.Member = "" // the listener has obtained the ID, and the client has never seen it
	}
	switch code {
	case kafka.FencedInstanceID:
		if m.alone {
			m.run.World.Violate(groupFencesReplaced, "%s is fenced, although no other process has its instance ID", m.name)
		}
		m.run.probe("group member fenced")
		m.exit(m.rand.About(m.group.session / 2))
	case kafka.UnknownMemberID:
		m.run.probe("group member evicted")
		m.ref.Member = ""
		fallthrough
	case kafka.IllegalGeneration:
		m.zombie, m.owned, m.reading = cmp.Or(m.positions(), m.zombie), nil, nil
		m.after(0, m.join)
	case kafka.RebalanceInProgress:
		m.after(0, m.join)
	default:
		m.after(m.rand.About(100*time.Millisecond), retry)
	}
}

func (m *groupMember) join() {
	g := m.group
	if m.zombie = cmp.Or(m.positions(), m.zombie); m.protocol != cooperative {
		m.commit(m.positions())
		m.owned, m.reading = nil, nil
	}
	q := &call.JoinGroup{GroupMemberRef: m.ref, ClientID: "sim", ProtocolType: "consumer",
		SessionTimeout: g.session, RebalanceTimeout: g.session * time.Duration(2+m.slot) / 2}
	metadata := appendString([]byte{0, 1, 0, 0, 0, 1}, g.topic) // version 1, and one topic
	metadata = appendPartitions(append(metadata, 0, 0, 0, 0), g.topic, m.owned)
	g.claims[string(metadata)] = m.owned
	for _, name := range m.protocols {
		q.Protocols = append(q.Protocols, call.NamedBytes{Name: name, Data: metadata})
	}
	m.askOrDie(q, func(result call.ClientResult, err *model.Error) {
		if err != nil {
			m.handle(err, m.join)
			return
		}
		joined := result.(*call.GroupJoined)
		m.unconfirmed = q.Member == ""
		m.lastAnswer = m.run.World.Loop.Now
		if m.ref.Member = joined.Member; joined.Pending {
			m.after(0, m.join)
			return
		}
		m.ref.Generation, m.protocol, m.leads = joined.Generation, joined.Protocol, joined.Leader == joined.Member
		sync := &call.SyncGroup{GroupMemberRef: m.ref}
		if m.leads && !joined.SkipAssignment {
			sync.Assignments = g.assign(joined)
		}
		m.after(m.rand.Near(0, 200*time.Millisecond), func() { m.sync(sync) })
	})
}

// assign deals out the partitions in turn. A cooperative leader withholds those that another member still owns.
func (g *groupLoad) assign(joined *call.GroupJoined) (encoded []call.NamedBytes) {
	g.plans++
	members := slices.SortedFunc(slices.Values(joined.Members),
		func(a, b call.GroupMember) int { return cmp.Compare(a.ID, b.ID) })
	parts, covered := make([]assignment, len(members)), uint32(0)
	for p := range model.Partition(g.run.partitions(g.topic)) {
		owns := func(m call.GroupMember) bool { return slices.Contains(g.claims[string(m.Metadata)], p) }
		i := int(p) % max(len(members), 1)
		if len(members) == 0 || joined.Protocol == cooperative && !owns(members[i]) && slices.ContainsFunc(members, owns) {
			continue
		}
		parts[i].partitions, covered = append(parts[i].partitions, p), covered+1
	}
	for i, m := range members {
		a := &parts[i]
		a.plan, a.generation, a.member, a.covered = g.plans, joined.Generation, identity(m.ID, m.Instance), covered
		data := append(appendPartitions([]byte{0, 0}, g.topic, a.partitions), 0, 0, 0, 0) // user data would stop a conversion
		data = binary.BigEndian.AppendUint64(data, uint64(len(g.assignments)))            // readers ignore further fields
		g.assignments[string(data)], encoded = a, append(encoded, call.NamedBytes{Name: m.ID, Data: data})
	}
	return encoded
}

// coordinatorsPlan marks the assignments in a group of the consumer type.
const coordinatorsPlan = -1

// assignmentOf decodes the response to a sync, or returns nil.
func (g *groupLoad) assignmentOf(encoded []byte) *assignment {
	if a := g.assignments[string(encoded)]; a != nil || len(encoded) == 0 || !g.mayConvert() {
		return a
	}
	d := &call.GroupDescription{Members: []call.GroupMember{{Assignment: encoded}}}
	d.ProtocolType = "consumer"
	return &assignment{plan: coordinatorsPlan, partitions: partitionsOf(d, "")}
}

func appendString(b []byte, s string) []byte {
	return append(binary.BigEndian.AppendUint16(b, uint16(len(s))), s...)
}

// appendPartitions encodes a list of one topic in Kafka's consumer protocol.
func appendPartitions(b []byte, topic string, partitions []model.Partition) []byte {
	b = binary.BigEndian.AppendUint32(appendString(append(b, 0, 0, 0, 1), topic), uint32(len(partitions)))
	for _, p := range partitions {
		b = binary.BigEndian.AppendUint32(b, uint32(p))
	}
	return b
}

func (m *groupMember) sync(q *call.SyncGroup) {
	again := func() { m.sync(q) }
	m.askOrDie(q, func(result call.ClientResult, err *model.Error) {
		if err != nil {
			m.handle(err, again)
			return
		}
		synced := result.(*call.GroupSynced)
		m.assigned = m.group.assignmentOf(synced.Assignment)
		if synced.Pending || m.assigned == nil {
			m.after(0, again)
			return
		}
		if m.assigned.plan == coordinatorsPlan {
			m.group.owners.checkGrant(m, m.assigned.partitions)
		}
		m.overtaken = false
		revoked := func(p model.Partition) bool { return !slices.Contains(m.assigned.partitions, p) }
		next := m.heartbeat
		if slices.ContainsFunc(m.owned, revoked) {
			m.run.probe("group member revokes cooperatively")
			m.commit(m.positions())
			next = m.join
		}
		m.owned, m.reading = m.assigned.partitions, slices.DeleteFunc(m.reading, revoked)
		m.after(0, next)
	})
}

func (m *groupMember) heartbeat() {
	m.group.ask(m.Client, &call.GroupHeartbeat{GroupMemberRef: m.ref}, func(_ call.ClientResult, err *model.Error) {
		now := m.run.World.Loop.Now
		if err == nil {
			m.lastAnswer = now
		}
		sessionIsOver := now-m.lastAnswer > m.group.session
		switch interval := m.rand.About(m.group.session / 4); {
		case sessionIsOver && kafka.GroupCode(err) == kafka.CoordinatorNotAvailable:
			m.giveUpSession()
		case err != nil:
			m.handle(err, m.heartbeat)
		case m.leads && m.assigned.covered < m.run.partitions(m.group.topic):
			m.after(interval, m.join)
		default:
			m.after(interval, m.heartbeat)
		}
	})
}

// giveUpSession does what librdkafka does when the coordinator has been silent for a session: it forgets its
// member ID, and only then commits.
func (m *groupMember) giveUpSession() {
	m.ref.Member = ""
	m.commit(m.positions())
	m.owned, m.reading = nil, nil
	m.after(m.rand.About(100*time.Millisecond), m.join)
}

// poll takes one step of consuming.
func (m *groupMember) poll() {
	again := func() { m.after(m.rand.About(200*time.Millisecond), m.poll) }
	switch n := m.rand.IntN(8); {
	case len(m.reading) < len(m.owned):
		m.readOffsets(again)
	case n == 0 && m.zombie != nil && !m.run.healed:
		m.commit(m.zombie)
		m.zombie = nil
		again()
	case len(m.reading) == 0:
		again()
	default:
		m.fetch(random.Pick(m.rand, m.reading...), n < 2, again)
	}
}

// fetch reads a partition and commits any progress. In a healed cluster it reads on to the end,
// because the backlog must drain in time and a fetch may return only one small segment.
func (m *groupMember) fetch(p model.Partition, alwaysCommit bool, done func()) {
	if !slices.Contains(m.reading, p) { // revoked since the previous fetch
		done()
		return
	}
	g := m.group
	q := &call.Fetch{Topic: g.topic, Partition: p, Offset: m.next[p], Unpacked: true}
	m.Ask(q, time.Second, func(result call.ClientResult, err *model.Error) {
		if err != nil {
			m.failed(int(p), err)
		} else if problem := m.consume(int(p), result.(*call.FetchResult)); problem != "" {
			m.run.World.Violate(kafkaReads, "partition %d at offset %d: %s", p, m.next[p], problem)
		}
		g.processed[p] = max(g.processed[p], m.next[p])
		advanced := m.next[p] > q.Offset
		switch {
		case advanced && m.run.healed:
			m.after(time.Millisecond, func() { m.fetch(p, true, done) })
			return
		case advanced || alwaysCommit:
			m.commit(m.positions())
		}
		done()
	})
}

// readOffsets starts newly assigned partitions at their committed offsets, or else at the earliest.
func (m *groupMember) readOffsets(done func()) {
	g, assigned := m.group, m.assigned
	q := &call.GetGroup{GroupRef: g.ref, Offsets: true, Topics: []string{g.topic}}
	g.ask(m.Client, q, func(result call.ClientResult, err *model.Error) {
		defer done()
		found := described(result, err)
		for _, p := range m.owned {
			if found == nil || m.assigned != assigned || slices.Contains(m.reading, p) {
				continue
			}
			m.next = append(m.next, make([]model.Offset, max(0, int(p)+1-len(m.next)))...)
			m.next[p], m.reading = model.Offset(max(0, offsetOf(found, p).Offset)), append(m.reading, p)
			if m.next[p] > g.processed[p] {
				m.run.World.Violate(groupSkipsNothing, "%s starts partition %d at %d, but the group has processed up to %d",
					m.name, p, m.next[p], g.processed[p])
			}
		}
	})
}

// positions returns the commit of all that the member has processed, or nil.
func (m *groupMember) positions() *call.CommitOffsets {
	if len(m.reading) == 0 {
		return nil
	}
	q := &call.CommitOffsets{GroupMemberRef: m.ref}
	for _, p := range m.reading {
		q.Offsets = append(q.Offsets, call.GroupOffset{Topic: m.group.topic, Partition: p, Offset: int64(m.next[p])})
	}
	return q
}

// commit does not wait. The next heartbeat tells the member of any change to its membership.
func (m *groupMember) commit(q *call.CommitOffsets) {
	if q != nil {
		m.group.ask(m.Client, q, nil)
	}
}
