package partition

import (
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

// proposeMerge keeps the segment list within Limits.MaxSegments.
func (m *Machine) proposeMerge(h group.Host) {
	if limit := m.cfg.Limits.MaxSegments; len(m.st.segments) > limit {
		h.Probe(probe.SegmentsMerged)
		m.propose(h, nobody, command{kind: cmdMerge, parts: uint32(limit / 8)})
	}
}

// merge joins adjacent entries of the segment list; the files stay as they are. A joined entry
// holds at most 1/parts of the list's bytes and of its time span, which bounds how much longer
// retention keeps a message. At most 4*parts+2 entries remain.
func (s *state) merge(parts uint32) {
	closed, active := s.segments[:len(s.segments)-1], *s.active()
	if len(closed) < 2 || parts == 0 {
		return
	}
	maxBytes := s.bytes / uint64(parts)
	maxSpan := (closed[len(closed)-1].LastTime - closed[0].FirstTime) / model.Wall(parts)
	merged := []Segment{closed[0]}
	for _, g := range closed[1:] {
		last := &merged[len(merged)-1]
		if last.Bytes+g.Bytes > maxBytes || g.LastTime-last.FirstTime > maxSpan {
			merged = append(merged, g)
			continue
		}
		last.LastTime, last.LastAged, last.Bytes = g.LastTime, g.LastAged, last.Bytes+g.Bytes
	}
	s.segments = append(merged, active)
}
