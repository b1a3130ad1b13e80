package meta

import (
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// maxWaiting bounds the requests that wait for their entry or for a read
// point; more are THROTTLED.
const maxWaiting = 4096

// retryAfter is the hint given when meta itself cannot take a request now.
const retryAfter = 100 * time.Millisecond

// Machine is meta's replicated state with the leader's waiting requests.
type Machine struct {
	state *state `snapshot:"+"`

	// Leader-only memory. Entries are applied in the order they were proposed
	// in, so pending is a queue; sequences rise over the machine's life.
	sequence uint64
	pending  []waiting
	barriers []group.Ref
	// hasRaised is set once this leader has proposed compat.Floor.
	hasRaised bool
}

// waiting is a request whose entry was proposed.
type waiting struct {
	sequence  uint64
	ref       group.Ref
	cancelled bool
}

var _ group.Machine = (*Machine)(nil)

// New makes the machine of a founding that Validate accepts.
func New(f Founding) *Machine {
	if err := f.Validate(); err != nil {
		panic("meta: " + err.Error())
	}
	return &Machine{state: found(f)}
}

// Catalog is the state as applied so far: always the current one, so it may be
// kept; what it returns is of the moment of asking.
func (m *Machine) Catalog() call.Catalog { return m.state }

// Named says that a replica was known to the catalog once; its id is never given again.
func (m *Machine) Named(r model.ReplicaID) bool { return r < m.state.nextReplica }

// Cluster is the cluster's id.
func (m *Machine) Cluster() uint64 { return m.state.cluster }

// command is what a meta entry carries: a request, and what its leader added.
type command struct {
	sequence uint64     // the leader's own count, by which it knows the entry again
	wall     model.Wall // the leader's wall clock, or else the median; 0: neither can be trusted
	request  []byte     // by call.Encode
}

const commandVersion = 1

// Code implements wire.Coder.
func (v *command) Code(c *wire.Codec) {
	c.Version(commandVersion)
	wire.Uint(c, &v.sequence)
	wire.Int(c, &v.wall)
	c.Bytes(&v.request)
}

func decodeCommand(data []byte) (command, call.Request, error) {
	var cmd command
	if err := wire.Decode(data, &cmd); err != nil {
		return cmd, nil, err
	}
	req, err := call.Decode(cmd.request)
	if err != nil {
		return cmd, nil, err
	}
	if !call.PropertiesOf(req).IsCommand() {
		return cmd, nil, fmt.Errorf("%T is not a metadata change", req)
	}
	return cmd, req, nil
}

// Handle implements group.Machine.
func (m *Machine) Handle(h group.Host, ref group.Ref, req call.Request) {
	_, barrier := req.(*call.Barrier)
	switch {
	case !barrier && !call.PropertiesOf(req).IsCommand():
		h.Reply(ref, nil, model.Errorf(model.Internal, "the metadata group does not support requests of kind %d", req.Kind()))
		return
	case !h.Leading():
		h.Reply(ref, nil, h.NotLeader())
		return
	case !m.raiseToFloor(h):
		h.Reply(ref, nil, logIsBusy())
		return
	case len(m.pending)+len(m.barriers) >= maxWaiting:
		h.Reply(ref, nil, throttled("%d metadata requests are already waiting", maxWaiting))
		return
	}
	if barrier {
		m.barriers = append(m.barriers, ref)
		h.ReadIndex(ref)
		return
	}
	if err := validate(req); err != nil {
		h.Reply(ref, nil, err)
		return
	}
	if !m.propose(h, req) {
		h.Reply(ref, nil, logIsBusy())
		return
	}
	m.pending = append(m.pending, waiting{sequence: m.sequence, ref: ref})
}

// propose reports whether raft has taken the request.
func (m *Machine) propose(h group.Host, req call.Request) bool {
	cmd := command{sequence: m.sequence + 1, request: call.Encode(nil, req)}
	if h.WallTrusted() {
		cmd.wall = h.Wall()
	} else {
		// A partition whose leader has a wrong clock counts its append times from the topic's creation.
		cmd.wall = h.MedianWall()
	}
	if !h.Propose(wire.Encode(&cmd)) {
		return false
	}
	m.sequence++
	return true
}

func logIsBusy() *model.Error {
	return throttled("the metadata log is not accepting changes right now")
}

func throttled(format string, args ...any) *model.Error {
	return model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, retryAfter, format+"; try again", args...)
}

// Apply implements group.Machine.
func (m *Machine) Apply(h group.Host, e group.Entry) {
	cmd, req, err := decodeCommand(e.Data)
	if err != nil {
		// The log is committed and its bytes are checked: going on would make
		// this replica differ from the others.
		panic(fmt.Sprintf("meta: entry %d of term %d cannot be applied by this build: %v", e.Index, e.Term, err))
	}
	m.state.version = e.Index
	m.state.clock = max(m.state.clock, cmd.wall)
	before := m.state.ClusterVersion()
	resp, refusal := m.state.apply(req)
	m.state.noteApplied(req)
	if after := m.state.ClusterVersion(); after > before {
		h.Info(fmt.Sprintf("cluster version %d is active", after))
	}
	if !h.Leading() {
		return
	}
	if ref, ok := m.takePending(h, cmd.sequence); ok {
		h.Reply(ref, resp, refusal)
	}
}

// noteApplied records the changes that no put or drop method sees.
func (s *state) noteApplied(req call.Request) {
	switch req.(type) {
	case *call.OpenProducer, *call.OpenOwnedProducer, *call.RenewProducer:
		return
	case *call.SetClusterVersion, *call.EnableTiering:
		s.diff.addAll()
	}
	s.definitionsVersion = s.version
}

// TakeDiff returns what has changed in the catalog since the last call.
func (m *Machine) TakeDiff() Diff { return m.state.diff.Take() }

// takePending finds who waits for the entry. Between LeaderStart and LeaderStop
// every entry is of this machine's own proposing, in order; one that was passed
// over will not come.
func (m *Machine) takePending(h group.Host, sequence uint64) (group.Ref, bool) {
	for len(m.pending) > 0 && m.pending[0].sequence <= sequence {
		w := m.pending[0]
		m.pending = m.pending[1:]
		if w.sequence == sequence {
			return w.ref, !w.cancelled
		}
		if !w.cancelled {
			h.Reply(w.ref, nil, unknownOutcome())
		}
	}
	return 0, false
}

func unknownOutcome() *model.Error {
	return model.Reasoned(model.Unavailable, model.ReasonUnknownOutcome, retryAfter,
		"the metadata leader changed, and the change may have taken effect; check the current state or retry")
}

// Snapshot implements group.Machine.
func (m *Machine) Snapshot() []byte { return m.state.encode() }

// SnapshotPieces is Snapshot without a copy of the producer names.
func (m *Machine) SnapshotPieces() wire.Pieces {
	return wire.EncodeShared(make([]byte, 0, m.state.recordBytes()), m.state)
}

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
	s, err := restore(snapshot)
	if err != nil {
		return nil, err
	}
	return func() {
		s.names = m.state.names
		*m.state = *s // in place: the Catalog handed out stays the current one
	}, nil
}

// LeaderStart implements group.Machine. Everything a leader needs is in the state.
func (m *Machine) LeaderStart(h group.Host) {
	m.pending, m.barriers, m.hasRaised = nil, nil, false
	m.raiseToFloor(h)
}

// LeaderStop implements group.Machine.
func (m *Machine) LeaderStop(h group.Host) {
	for _, w := range m.pending {
		if !w.cancelled {
			h.Reply(w.ref, nil, unknownOutcome())
		}
	}
	for _, ref := range m.barriers {
		h.Reply(ref, nil, h.NotLeader())
	}
	m.pending, m.barriers = nil, nil
}

// Cancel implements group.Machine. A proposed change keeps its place in the
// queue: its entry will come.
func (m *Machine) Cancel(_ group.Host, ref group.Ref) {
	for i := range m.pending {
		if m.pending[i].ref == ref {
			m.pending[i].cancelled = true
		}
	}
	m.barriers = slices.DeleteFunc(m.barriers, func(r group.Ref) bool { return r == ref })
}

// ReadIndexDone implements group.Machine.
func (m *Machine) ReadIndexDone(h group.Host, ref group.Ref) {
	i := slices.Index(m.barriers, ref)
	if i < 0 {
		return
	}
	m.barriers = slices.Delete(m.barriers, i, i+1)
	h.Reply(ref, &call.Done{MapVersion: m.state.version}, nil)
}

// ReadDone implements group.Machine; meta reads no segments.
func (m *Machine) ReadDone(group.Host, uint64, []byte, *model.Error) {}

// CatalogChanged implements group.Machine; the catalog is meta itself.
func (m *Machine) CatalogChanged(group.Host) {}

// Tick implements group.Machine.
func (m *Machine) Tick(h group.Host) {
	if h.Leading() {
		m.raiseToFloor(h)
	}
}
