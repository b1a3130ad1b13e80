package partition

import (
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

// readEvicted serves a Read or Locate from the object store.
func (m *Machine) readEvicted(h group.Host, r *reader, from tier.Position) {
	s := h.Tier()
	if s == nil {
		m.evictedFailed(h, r, tier.Unavailable(tier.ErrNotConfigured))
		return
	}
	if r.lost != nil && r.logStart == m.st.logStart() {
		s.ReportLost(r.lost)
		m.noteLostRead(r.lost)
		m.finish(h, r, nil, r.lost)
		return
	}
	h.Probe(probe.ReadEvicted)
	r.lost, r.logStart = nil, m.st.logStart()
	q := tier.Query{Group: m.cfg.Group, Log: &m.st.remote, From: from, MaxBytes: r.maxBytes}
	if r.locate == nil {
		q.Limit = m.st.localStart()
	}
	s.Read(q, func(data []byte, err *model.Error) {
		switch {
		case m.readers[r.ref] != r:
		case err != nil:
			m.evictedFailed(h, r, err)
		case r.locate != nil || !m.postpone(h, r):
			m.readDone(h, r, data, nil)
		}
	})
}

func (m *Machine) evictedFailed(h group.Host, r *reader, err *model.Error) {
	switch {
	case r.locate != nil && r.locate.Where.Kind != model.StartTime:
		// A lag query needs the store only for the age of a message, and an estimate will do.
		h.Probe(probe.AgeEstimated)
		offset := max(r.offset, m.st.logStart())
		at, _ := m.timeOf(offset)
		m.located(h, r, offset, at)
	case m.lead == nil: // the leader may reach a store that this node does not
		m.finish(h, r, nil, h.NotLeader())
	case err.Code != model.DataLoss:
		m.finish(h, r, nil, err)
	default:
		// A newer leader may have trimmed the log and deleted the object. The read starts
		// over after a quorum has confirmed this leader, and fails if the log start is the same.
		r.lost, r.led = err, true
		m.index(h, r)
	}
}

// placeEvictedTime starts a Locate by time whose answer may be evicted, and reports whether it did.
func (m *Machine) placeEvictedTime(h group.Host, r *reader) bool {
	from := tier.Position{Offset: m.st.logStart(), Time: r.locate.Where.Time}
	switch {
	case m.st.evictedBytes == 0 || from.Time > m.st.evictedTime:
		return false
	case from.Time <= m.st.remote.StartTime:
		m.located(h, r, from.Offset, m.st.remote.StartTime)
	default:
		h.Probe(probe.SeekEvicted)
		m.readEvicted(h, r, from)
	}
	return true
}

// retryEvicted restarts a local read if its messages were evicted meanwhile, and reports whether it
// did. Without their files a search by time returns a later batch instead of an error.
func (m *Machine) retryEvicted(h group.Host, r *reader) bool {
	evicted := m.st.logStart() <= r.offset && r.offset < m.st.localStart()
	if r.locate != nil && r.locate.Where.Kind == model.StartTime {
		evicted = m.st.evictedBytes > 0 && r.locate.Where.Time <= m.st.evictedTime
	}
	switch {
	case !evicted:
	case r.locate != nil:
		m.place(h, r)
	default:
		m.judge(h, r)
	}
	return evicted
}
