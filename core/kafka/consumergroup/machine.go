package consumergroup

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/audit"
	"github.com/tapedeck/tapedeck/core/logtime"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Config is one coordinator's. Apply reads none of it.
type Config struct {
	MaxMembers int // of a group; 0: 1,000
	Waiting    int // requests held at once; 0: 4,096
	StateBytes int // of all groups; 0: 16 MiB
}

// Machine holds the consumer groups of one coordinator.
type Machine struct {
	config Config
	state  state `snapshot:"+"`
	lead   *lead // nil: not leading
}

var _ group.Machine = (*Machine)(nil)

// lead is the leader's memory.
type lead struct {
	origin, sequence uint64
	clock            logtime.Clock // as it will be after the last proposal
	source           logtime.Source
	waits            map[group.Ref]*wait
	proposed         map[uint64]*wait // by sequence
	allocated        []allocatedID    // member IDs that have not joined yet, oldest first
	wakeAt           model.Mono
	pruneAt          model.Mono // when to look for deleted topics
	pruned           uint64     // the version of the definitions at which the last look found none
}

// New returns a machine without groups.
func New(c Config) *Machine {
	c.MaxMembers = cmp.Or(c.MaxMembers, 1000)
	c.Waiting = cmp.Or(c.Waiting, 4096)
	c.StateBytes = cmp.Or(c.StateBytes, 16<<20)
	return &Machine{config: c}
}

// Apply implements group.Machine. An unreadable entry is fatal, because skipping it would make replicas differ.
func (m *Machine) Apply(h group.Host, e group.Entry) {
	var c command
	if err := wire.Decode(e.Data, &c); err != nil {
		panic(fmt.Sprintf("consumer groups: entry %d of term %d: %v", e.Index, e.Term, err))
	}
	out := m.state.apply(&c)
	l := m.lead
	if l != nil && len(c.topics) > 0 {
		for _, g := range m.state.groups {
			g.forgetDeletedOffsets()
		}
	}
	for i := 0; l != nil && i < len(out.losses); i++ {
		h.Note(out.losses[i].Warning(h.Catalog()))
	}
	if l == nil || out.group == nil {
		return
	}
	out.group.observe(h)
	if c.kind == kindSweep {
		out.group.forgetDeletedOffsets()
	}
	if commit, ok := c.request.(*call.CommitOffsets); ok && out.err == nil {
		out.group.observeCommit(h.Now(), commit)
	}
	if c.kind == kindAssign {
		out.group.planner.record(h.Now(), out.err)
	}
	// Every leader counts its sequences from 1, so the origin must match too.
	if w := l.proposed[c.sequence]; w != nil && c.origin == l.origin {
		delete(l.proposed, c.sequence)
		m.applied(h, w, out)
	}
	m.release(h, out.group)
	m.watch(h, out.group)
}

// Snapshot implements group.Machine. It is empty until an entry was applied, as before cluster version 3.
func (m *Machine) Snapshot() []byte {
	if !m.state.used {
		return nil
	}
	return wire.Append(make([]byte, 0, m.state.bytes), &m.state)
}

// HasOwners reports whether a group is charged to a principal. The snapshot then needs cluster version 4.
func (m *Machine) HasOwners() bool { return m.state.hasOwners() }

// HasEpochs reports whether an offset has a leader epoch. The snapshot then needs cluster version 5.
func (m *Machine) HasEpochs() bool { return m.state.hasEpochs() }

// HasConsumers reports whether a group has the consumer or share type. The snapshot then needs cluster version 6.
func (m *Machine) HasConsumers() bool { return m.state.hasConsumers() }

// NeedsVersion7 reports whether a group has recorded a log start or the uses of its offsets, which the snapshot has
// from cluster version 7.
func (m *Machine) NeedsVersion7() bool { return m.state.needsVersion7() }

// NeedsVersion8 is NeedsVersion7 for cluster version 8.
func (m *Machine) NeedsVersion8() bool { return m.state.needsVersion8() }

// SnapshotPieces implements group.Machine.
func (m *Machine) SnapshotPieces() wire.Pieces { return wire.Pieces{m.Snapshot()} }

// Restore implements group.Machine.
func (m *Machine) Restore(snapshot []byte) error {
	install, err := m.DecodeSnapshot(snapshot)
	if err == nil {
		install()
	}
	return err
}

// DecodeSnapshot is the part of Restore that may run on another thread. It returns the rest.
func (m *Machine) DecodeSnapshot(snapshot []byte) (install func(), _ error) {
	s, err := decodeState(snapshot)
	if err != nil {
		return nil, err
	}
	return func() { m.state = s }, nil
}

// LeaderStart implements group.Machine.
func (m *Machine) LeaderStart(h group.Host) {
	m.lead = &lead{clock: m.state.clock, source: logtime.NewSource(h.Now(), m.state.clock.Time), wakeAt: model.Never,
		pruneAt: model.Never, waits: map[group.Ref]*wait{}, proposed: map[uint64]*wait{}}
	// Heartbeats are not replicated. Timers from an earlier leadership are stale, so watch starts all of them anew.
	for _, g := range m.state.groups {
		g.timers = groupTimers{}
		for _, mb := range g.members {
			mb.due = 0
			mb.expires, mb.evicting = 0, false
		}
		m.watch(h, g)
		g.observe(h)
		g.backdate(m.unchangedFor(h, g))
	}
	m.CatalogChanged(h)
}

// LeaderStop implements group.Machine.
func (m *Machine) LeaderStop(h group.Host) {
	l := m.lead
	if l == nil {
		return
	}
	m.lead = nil
	for _, g := range m.state.groups {
		g.progress, g.planner = progress{}, planner{}
	}
	for _, ref := range slices.Sorted(maps.Keys(l.waits)) {
		// The next leader may still commit an entry that this one proposed.
		proposed := l.waits[ref].sequence != 0
		if proposed {
			h.Reply(ref, nil, model.Reasoned(model.Unavailable, model.ReasonUnknownOutcome, 0,
				"the coordinator lost leadership before the outcome was known"))
		} else {
			h.Reply(ref, nil, h.NotLeader())
		}
	}
}

// ReadDone implements group.Machine; a coordinator reads no batches.
func (*Machine) ReadDone(group.Host, uint64, []byte, *model.Error) {}

func (m *Machine) propose(h group.Host, c *command) bool {
	l := m.lead
	if l.origin == 0 {
		l.origin = h.Rand() | 1 // never 0
	}
	l.sequence++
	c.origin = l.origin
	c.sequence = l.sequence
	c.at, c.untrusted = l.source.Stamp(group.ReadClocks(h), &l.clock)
	accepted := h.Propose(wire.Encode(c))
	if !accepted {
		return false
	}
	l.clock.Move(c.at, c.untrusted)
	return true
}

// RecordClock proposes an entry that changes nothing but the log's time, if that is needed.
func (m *Machine) RecordClock(h group.Host) {
	if l := m.lead; l != nil && len(m.state.groups) > 0 && l.source.NeedsEntry(group.ReadClocks(h), &l.clock) {
		m.propose(h, &command{kind: kindPrune})
	}
}

// List returns this replica's groups by name.
func (m *Machine) List() []call.GroupSummary { return m.list(&call.ListGroups{}) }

func (m *Machine) list(req *call.ListGroups) []call.GroupSummary {
	groups := m.state.groups
	from, to := req.Range(len(groups), func(i int) string { return groups[i].Name })
	out := make([]call.GroupSummary, to-from)
	for i, g := range groups[from:to] {
		out[i] = g.summary()
	}
	return out
}

// EachEmpty calls f for each group without members, with the time from its last change to the last entry.
func (m *Machine) EachEmpty(f func(name string, unchanged time.Duration)) {
	for _, g := range m.state.groups {
		if g.State == call.GroupEmpty {
			f(g.Name, time.Duration(m.state.clock.Aged-g.active))
		}
	}
}

// Describe returns a group as this replica has it.
func (m *Machine) Describe(req *call.GetGroup) (*call.GroupDescription, *model.Error) {
	g, exists := m.state.group(req.Group)
	if !exists {
		return nil, NotFound(req.Group)
	}
	out := &call.GroupDescription{GroupSummary: g.summary(), AssignmentEpoch: g.assignmentEpoch}
	if req.Members {
		out.Members = g.describeMembers()
	}
	if req.Members && g.Type != call.GroupClassic {
		out.Consumers = g.describeConsumers()
	}
	if req.Offsets {
		out.Offsets = slices.Clone(g.offsets)
	}
	return out, nil
}

// Audit checks the state, and the leader's memory against it.
func (m *Machine) Audit(a *audit.Report) {
	var recounted state
	for _, g := range m.state.groups {
		if err := g.check(); err != nil {
			a.Require(err.Error(), false)
		}
		g.audit(a, m.lead != nil)
		recounted.charge(g.owner, g.size())
	}
	a.Equal("bytes of consumer groups", m.state.bytes, recounted.bytes)
	a.Require("each principal is charged for its consumer groups", maps.Equal(m.state.owned, recounted.owned))
	if l := m.lead; l != nil {
		a.AtMost("consumer group requests", len(l.waits), m.config.Waiting)
		a.AwaitsEntry("a consumer group request", len(l.proposed) > 0)
		a.HeldCalls += len(l.waits)
		a.Pending("consumer group requests", len(l.waits)+len(l.proposed)+
			audit.Sum(m.state.groups, func(g *consumerGroup) int { return len(g.timers.waiting) }))
	}
}

func throttled(format string, args ...any) *model.Error {
	return model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, 100*time.Millisecond, format, args...)
}
