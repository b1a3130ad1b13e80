package partition

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
)

// readStart is the log start that clients see. Deleted messages stay stored, from logStart on,
// until their whole segment or object can be trimmed. Compacted messages precede logStart.
func (s *state) readStart() model.Offset {
	if len(s.compacted.Chunks) > 0 {
		return max(s.compacted.Start, s.deletedBelow)
	}
	return max(s.logStart(), s.deletedBelow)
}

func (m *Machine) beforeStart(r *reader) bool {
	if r.deleted {
		return r.offset < m.st.logStart()
	}
	return r.offset < m.st.readStart()
}

// deleteRecords takes a LogStart.
func (m *Machine) deleteRecords(h group.Host, ref group.Ref, req *call.LogStart) {
	switch {
	case m.lead == nil:
		h.Reply(ref, nil, h.NotLeader())
	case req.Offset <= m.st.readStart():
		h.Reply(ref, &call.LogStart{Offset: m.st.readStart()}, nil)
	case m.lead.waiting >= m.cfg.Limits.Waiting:
		h.Reply(ref, nil, throttled(retrySoon, "too many publishes are waiting for this partition"))
	case m.propose(h, ref, command{kind: cmdDelete, offset: req.Offset}) == nil:
		h.Reply(ref, nil, throttled(retrySoon, "replication is behind"))
	}
}

// ReadStart returns the first offset that clients can read. A deletion of records moves it above
// LogStart, and compaction leaves it below.
func (m *Machine) ReadStart() model.Offset { return m.st.readStart() }
