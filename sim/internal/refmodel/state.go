package refmodel

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// never is later than any run, and can be added to.
const never = time.Duration(math.MaxInt64 / 4)

// state is a cluster as its clients see it. Steps replace, and do not modify, the slices and maps
// that clone does not copy.
type state struct {
	topics        []topic
	subscriptions []sub
	lastTopic     int
	producers     []producer
	rules         []auth.Rule
	declarations  []auth.RuleSource // those with a name
	tokens        []auth.Hash
	letters       map[string]letterCount // expected in DeadLetterTopic
	anyLetters    bool                   // a subscription with unknown deliveries may have added some
	ended         []*Call                // pulls that were refused or whose subscription was deleted
	issued        []string               // IDs of scheduled messages

	steps   int    // operations so far
	printed string // see key
}

type topic struct {
	id          int
	name        string // empty once it is detached
	owner       string
	settings    model.TopicSettings
	labels      map[string]string
	kafkaConfig map[string]string
	logs        []partitionLog
	created     Window

	pending []pending
	staging partitionLog // every message that was scheduled, for the producers' sequences
	ids     []string     // of those
	// The offsets of dead letters. A letter can be in both lists.
	redriven, dismissed []model.Offset
}

type partitionLog struct {
	messages []stored
	writers  map[model.ProducerID]writer
}

type stored struct {
	batch.Message
	appended Window
	audience string // the only subscription that receives it; empty: all
}

type sub struct {
	id         model.SubscriptionID
	ref, alias string
	topic      int
	start      model.Start
	settings   model.SubscriptionSettings
	retention  time.Duration
	labels     map[string]string
	changed    time.Duration // all nodes had the latest change of its settings or partitions by then
	generation model.Generation
	partitions []partition
	members    []member
	pulls      []pull
	snapshots  map[string][]model.Offset

	sessions int    // the number of the latest one
	delivery uint64 // the latest delivery ID
	unknown  bool   // the state of its messages is

	uneven     time.Duration // shares have been uneven or incomplete since this time at the earliest; else never
	reassigned time.Duration // the members or coordinator last changed by then

	formerAckDeadline time.Duration // before the latest update
	// unreported is until when a new coordinator may wait for the handlers of the members that it has inherited.
	unreported time.Duration
	inherited  time.Duration // when it did so at the latest; 0: never
}

// partition is a subscription's view of one partition.
type partition struct {
	messages []message // by offset
	fence    model.Generation
	owner    model.MemberID
	returned uint64 // failed attempts, ever
	inexact  bool   // returned is unknown

	delivered int // the end of all deliveries under the fence
	cursorRun     // ordered mode
	nacked    nackNumber
	expired   bool // an attempt failed without a nack, so deliveries may be isolated
}

// cursorRun is what an ordered partition's coordinator remembers until a failover or a new fence.
type cursorRun struct {
	position                 int // where numbered pulls continue
	recordedFrom, recordedTo int // the last response, until the next pull confirms it
	inherited                bool
	passedOver               int           // responses in a row that left out its ready messages
	returnedFrom             int           // of an earlier coordinator's deliveries, plus one; 0: none
	extendedTo               time.Duration // the end of the longest recorded extension
}

type nackNumber struct {
	session  int
	sequence uint64
	unsure   bool // the call failed, and this partition may have been the cause
}

// message is a subscription's view of one message.
type message struct {
	acked      bool
	maybeAcked bool // by the broker; it stays set if the broker did
	attempts   uint32
	nacked     bool    // the last attempt was
	failure    failure // of the last attempt
	notBefore  Window
	lease
	extended Window // a deadline that survives failovers
	detached bool   // the latest lease was
	ackState ackState
	letter   letterState
}

type lease struct {
	holder   int    // a session; 0: not leased
	delivery uint64 // its ID, or in ordered mode its time
	deadline Window
	counted  bool // its size counts toward Detached.MaxInFlightBytes
}

type member struct {
	id      model.MemberID
	session int
	static  bool
	started model.Wall
	heard   Window

	sequence uint64 // of its latest numbered pull
	unsure   bool   // sequence or what follows is unknown
	// The latest response with messages.
	recorded     uint64 // its sequence
	delivery     uint64
	repeatsMaybe bool // the member has started over since
}

// pull is a pull in progress.
type pull struct {
	call   *Call
	member model.MemberID
	ready  time.Duration // it has certainly had something to return since then; else never
	owed   bool          // a message was ready at its start, and nothing has come between
}

func (p *pull) request() *call.Pull {
	_, q := unwrap(p.call.Request)
	return q.(*call.Pull)
}

func newState() *state { return &state{letters: map[string]letterCount{}} }

func (st *state) clone() *state {
	c := *st
	c.printed, c.letters = "", maps.Clone(st.letters)
	c.topics, c.subscriptions, c.ended = slices.Clone(st.topics), slices.Clone(st.subscriptions), slices.Clone(st.ended)
	for i := range c.topics {
		c.topics[i].logs = slices.Clone(c.topics[i].logs)
	}
	for i := range c.subscriptions {
		d := &c.subscriptions[i]
		d.partitions, d.members, d.pulls = slices.Clone(d.partitions), slices.Clone(d.members), slices.Clone(d.pulls)
		for p := range d.partitions {
			d.partitions[p].messages = slices.Clone(d.partitions[p].messages)
		}
	}
	return &c
}

// key identifies a state among those that the same operations can lead to.
func (st *state) key() string {
	if st.printed != "" {
		return st.printed
	}
	b := fmt.Append(nil, st.letters, st.anyLetters, st.ended)
	for _, d := range st.subscriptions {
		b = fmt.Append(b, d.settings, d.generation, d.members, d.pulls, d.snapshots, d.unknown, d.uneven, d.reassigned)
		b = append(append(b, d.settings.Push.URL...), d.settings.Push.Secret...) // they print only in part
		for _, p := range d.partitions {
			for _, m := range p.messages {
				switch {
				case m.acked:
					b = append(b, 'a')
				case m == message{}:
					b = append(b, '.')
				default:
					b = fmt.Append(b, m)
				}
			}
			p.messages = nil
			b = fmt.Append(b, p)
		}
	}
	st.printed = string(b)
	return st.printed
}

func find[T any](list []T, match func(*T) bool) *T {
	for i := range list {
		if match(&list[i]) {
			return &list[i]
		}
	}
	return nil
}

func (st *state) topicNamed(name string) *topic {
	return find(st.topics, func(t *topic) bool { return t.name == name && name != "" })
}

func (st *state) topicOf(d *sub) *topic {
	return find(st.topics, func(t *topic) bool { return t.id == d.topic })
}

func (st *state) subNamed(ref string) *sub {
	return find(st.subscriptions, func(d *sub) bool { return d.ref == ref })
}

func (st *state) stored(d *sub, p, offset int) *stored {
	return &st.topicOf(d).logs[p].messages[offset]
}

// needTopic returns a topic that has the partitions, or nil after adding a refusal.
func (s *step) needTopic(name string, partitions ...model.Partition) *topic {
	t := s.topicNamed(name)
	if s.refuseIf(t == nil, model.NotFound); t != nil && !within(partitions, len(t.logs)) {
		s.refuseIf(true, model.InvalidArgument)
		return nil
	}
	return t
}

// needSub is needTopic for a subscription.
func (s *step) needSub(ref string, partitions ...model.Partition) *sub {
	d := s.subNamed(ref)
	if s.refuseIf(d == nil, model.NotFound); d != nil && !within(partitions, len(d.partitions)) {
		s.refuseIf(true, model.InvalidArgument)
		return nil
	}
	return d
}

func within(partitions []model.Partition, count int) bool {
	return len(partitions) == 0 || int(slices.Max(partitions)) < count
}

func (d *sub) shared() bool { return d.settings.Mode == model.ModeShared }

func (d *sub) member(id model.MemberID) *member {
	return find(d.members, func(m *member) bool { return m.id == id })
}

func (d *sub) pullOf(id model.MemberID) *pull {
	return find(d.pulls, func(p *pull) bool { return p.member == id })
}

// backoff returns the delay after a message's nth failed attempt.
func (d *sub) backoff(attempts uint32) time.Duration {
	least := cmp.Or(d.settings.MinBackoff, 100*time.Millisecond)
	return min(least<<min(attempts-1, 20), max(least, cmp.Or(d.settings.MaxBackoff, time.Minute)))
}

// each calls f for every message that is not known to be acked.
func (d *sub) each(f func(p, offset int, m *message)) {
	for p := range d.partitions {
		for offset := range d.partitions[p].messages {
			if m := &d.partitions[p].messages[offset]; !m.acked {
				f(p, offset, m)
			}
		}
	}
}

// leases counts the messages that a session holds, and those that all hold.
func (d *sub) leases(session int) (own, all uint32) {
	d.each(func(_, _ int, m *message) {
		if m.holder != 0 {
			all++
		}
		if m.holder == session {
			own++
		}
	})
	return own, all
}

// room returns the number of further messages that the limits leave to a member's pull.
func (d *sub) room(session int, q *call.Pull) int {
	own, all := d.leases(session)
	room := int(min(cmp.Or(d.settings.MaxInFlightMember, 10_000), cmp.Or(q.MaxInFlight, 10_000))) - int(own)
	if limit := d.settings.MaxInFlight; limit != 0 {
		room = min(room, int(limit)-int(all))
	}
	return room
}
