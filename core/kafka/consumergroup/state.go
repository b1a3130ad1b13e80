package consumergroup

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/loss"
	"github.com/tapedeck/tapedeck/core/logtime"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// state is the replicated state.
type state struct {
	used       bool // an entry was applied
	imported   bool // a restore has added groups
	clock      logtime.Clock
	mapVersion uint64           // a catalog of this version has had all topics in the offsets and assignments
	groups     []*consumerGroup // by name
	bytes      int              // the sum of the groups' sizes
	owned      map[string]int   // that sum by owner, without zeros
}

type consumerGroup struct {
	call.GroupSummary
	leader  string
	members []*member          // in the order of their arrival
	offsets []call.GroupOffset // by topic ID and partition, without topic names
	round   uint64             // counts changes of State, so that a late timeout has no effect
	initial bool               // it was empty before this rebalance, which waits for more members
	active  model.Wall         // the clock's age at the last change
	owner   string             // the principal that is charged for it; empty: none

	losses    loss.Record
	logStarts map[partitionID]model.Offset // as last recorded, of partitions with an offset
	uses      *offsetUses                  // nil until its first request or sweep
	changes   map[partitionID]offsetChange // of each offset; nil until its first request in cluster version 8

	// Of a group of the consumer type.
	assignmentEpoch int32        // the Generation for which the members' targets were computed
	fingerprint     uint64       // of the topics that they were computed for
	topics          []namedTopic // by ID: at least those that are held or in a target

	// The leader's memory.
	timers   groupTimers `snapshot:"-"`
	planner  planner     `snapshot:"-"`
	progress progress    `snapshot:"-"`
}

type member struct {
	id, instance, clientID, host string
	session, rebalance           time.Duration // timeouts
	protocols                    []call.NamedBytes
	assignment                   []byte
	joined                       bool           // for the next generation
	consumer                     *consumerState // nil in a classic group

	// The leader's memory.
	expires  model.Mono `snapshot:"-"` // 0: its session has not started
	due      model.Mono `snapshot:"-"` // when it is evicted unless it has revoked or joined as it was asked to; 0: never
	evicting bool       `snapshot:"-"` // its eviction is proposed
	// confirmedEpoch is the last epoch that it has sent while that was its current one.
	confirmedEpoch int32 `snapshot:"-"`
}

// Approximate sizes in memory, without strings.
const (
	groupBytes    = 256
	memberBytes   = 160
	protocolBytes = 40
	offsetBytes   = 56
)

func (m *member) size() int {
	return memberBytes + len(m.id) + len(m.instance) + len(m.clientID) + len(m.host) + len(m.assignment) +
		namedSize(m.protocols) + m.consumer.size()
}

func namedSize(list []call.NamedBytes) (n int) {
	for _, p := range list {
		n += protocolBytes + len(p.Name) + len(p.Data)
	}
	return n
}

func (g *consumerGroup) memberSize() (n int) {
	for _, m := range g.members {
		n += m.size()
	}
	for _, t := range g.topics {
		n += topicBytes + len(t.name)
	}
	return n
}

func (g *consumerGroup) size() int {
	n := groupBytes + len(g.Name) + g.memberSize()
	for i := range g.offsets {
		n += offsetBytes + len(g.offsets[i].Metadata)
	}
	return n
}

func (s *state) search(name string) (int, bool) {
	return slices.BinarySearchFunc(s.groups, name,
		func(g *consumerGroup, name string) int { return strings.Compare(g.Name, name) })
}

// group returns a group, or an empty one that is not part of the state.
func (s *state) group(name string) (g *consumerGroup, exists bool) {
	if i, ok := s.search(name); ok {
		return s.groups[i], true
	}
	return &consumerGroup{GroupSummary: call.GroupSummary{Name: name}}, false
}

func (s *state) remove(g *consumerGroup) {
	if i, ok := s.search(g.Name); ok {
		s.groups = slices.Delete(s.groups, i, i+1)
		s.charge(g.owner, -g.size())
	}
}

func (g *consumerGroup) find(match func(*member) bool) *member {
	if i := slices.IndexFunc(g.members, match); i >= 0 {
		return g.members[i]
	}
	return nil
}

func (g *consumerGroup) member(id string) *member {
	return g.find(func(m *member) bool { return m.id == id })
}

func (g *consumerGroup) static(instance string) *member {
	return g.find(func(m *member) bool { return instance != "" && m.instance == instance })
}

func (m *member) protocol(name string) (metadata []byte, ok bool) {
	if i := slices.IndexFunc(m.protocols, func(p call.NamedBytes) bool { return p.Name == name }); i >= 0 {
		return m.protocols[i].Data, true
	}
	return nil, false
}

func (m *member) offers(protocols []call.NamedBytes) bool {
	return slices.EqualFunc(m.protocols, protocols,
		func(a, b call.NamedBytes) bool { return a.Name == b.Name && bytes.Equal(a.Data, b.Data) })
}

func compareOffsets(a, b call.GroupOffset) int {
	return cmp.Or(cmp.Compare(a.TopicID, b.TopicID), cmp.Compare(a.Partition, b.Partition))
}

// The versions of the snapshot. Each is written only if the state has what it adds.
const (
	ownersVersion    = 2 // the groups' owners
	epochsVersion    = 3 // the leader epochs of offsets
	consumersVersion = 4 // groups of the consumer type
	version7         = 5 // of the cluster: lost messages, and the uses of offsets
	version8         = 6 // of the cluster: when the offsets have changed
)

func (s *state) needsVersion8() bool {
	return slices.ContainsFunc(s.groups, func(g *consumerGroup) bool { return g.changes != nil })
}

func (s *state) needsVersion7() bool {
	return slices.ContainsFunc(s.groups, func(g *consumerGroup) bool {
		return g.uses != nil || g.losses.Count > 0 || len(g.logStarts) > 0
	})
}

func (s *state) hasEpochs() bool {
	hasEpoch := func(o call.GroupOffset) bool { return o.Epoch != 0 }
	return slices.ContainsFunc(s.groups, func(g *consumerGroup) bool { return slices.ContainsFunc(g.offsets, hasEpoch) })
}

func (s *state) hasOwners() bool {
	return slices.ContainsFunc(s.groups, func(g *consumerGroup) bool { return g.owner != "" })
}

// Code implements wire.Coder.
func (s *state) Code(c *wire.Codec) {
	version := uint8(1)
	switch {
	case c.Decoding || s.needsVersion8():
		version = version8
	case s.needsVersion7():
		version = version7
	case s.hasConsumers():
		version = consumersVersion
	case s.hasEpochs():
		version = epochsVersion
	case s.hasOwners():
		version = ownersVersion
	}
	version = c.VersionFrom(1, version)
	c.Bool(&s.imported)
	s.clock.Code(c)
	wire.Uint(c, &s.mapVersion)
	wire.Slice(c, &s.groups, func(c *wire.Codec, g **consumerGroup) {
		if c.Decoding {
			*g = &consumerGroup{}
		}
		(*g).code(c)
		if version >= ownersVersion {
			wire.String(c, &(*g).owner)
		}
		if version >= epochsVersion {
			for i := range (*g).offsets {
				wire.Int(c, &(*g).offsets[i].Epoch)
			}
		}
		if version >= consumersVersion {
			(*g).codeConsumers(c)
		}
		if version >= version7 {
			(*g).codeLosses(c)
			(*g).codeUses(c)
		}
		if version >= version8 {
			(*g).codeChanges(c)
		}
	})
}

func (g *consumerGroup) code(c *wire.Codec) {
	call.CodeGroupSummary(c, &g.GroupSummary)
	wire.String(c, &g.leader)
	wire.Slice(c, &g.members, func(c *wire.Codec, m **member) {
		if c.Decoding {
			*m = &member{}
		}
		(*m).code(c)
	})
	wire.Slice(c, &g.offsets, call.CodeGroupOffset)
	wire.Uint(c, &g.round)
	c.Bool(&g.initial)
	wire.Int(c, &g.active)
}

func (m *member) code(c *wire.Codec) {
	wire.String(c, &m.id)
	wire.String(c, &m.instance)
	wire.String(c, &m.clientID)
	wire.String(c, &m.host)
	c.Duration(&m.session)
	c.Duration(&m.rebalance)
	wire.Slice(c, &m.protocols, call.CodeNamedBytes)
	c.Bytes(&m.assignment)
	c.Bool(&m.joined)
}

// decodeState reads a snapshot. The empty one is that of the initial state.
func decodeState(snapshot []byte) (s state, err error) {
	if len(snapshot) == 0 {
		return s, nil
	}
	s.used = true
	// The members' metadata and assignments alias the decoded bytes, so those must not be the caller's.
	if err := wire.Decode(bytes.Clone(snapshot), &s); err != nil {
		return s, err
	}
	for i, g := range s.groups {
		s.charge(g.owner, g.size())
		if i > 0 && s.groups[i-1].Name >= g.Name {
			return s, fmt.Errorf("consumer group %q is out of order", g.Name)
		}
		if err := g.check(); err != nil {
			return s, err
		}
	}
	return s, nil
}

// check returns the invariant that a group breaks, or nil.
func (g *consumerGroup) check() error {
	var problem string
	switch {
	case !slices.IsSortedFunc(g.offsets, compareOffsets):
		problem = "its offsets are out of order"
	case g.Type != call.GroupClassic:
		problem = g.consumersProblem()
	case g.State > call.GroupStable || (g.State == call.GroupEmpty) != (len(g.members) == 0):
		problem = "its state does not match its members"
	case g.State >= call.GroupCompleting && g.member(g.leader) == nil:
		problem = "its leader is not a member"
	case len(g.members) > 0 && !g.accepts(nil, g.members[0].protocols):
		problem = "its members share no protocol"
	}
	if problem == "" {
		return nil
	}
	return fmt.Errorf("consumer group %q: %s", g.Name, problem)
}
