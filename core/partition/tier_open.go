package partition

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
)

// A leader uploads the new batches of the open segment once per round (tier.Service.Round), as an ordinary object.
// Closing the segment instead would leave thousands of files per partition and day. A round without new batches
// makes no request.

// openUploads says how much of the open segment is due for an upload.
type openUploads struct {
	end      model.Offset
	lastAged model.Wall // of the batch before end
	roundAt  model.Mono // 0 for a new leader, which cannot tell how long the batches have waited
}

func uploadsOpenSegments(h group.Host) bool { return h.Catalog().ClusterVersion() >= compat.V8 }

func (m *Machine) advanceOpenUploads(h group.Host, s *tier.Service) {
	open := &m.lead.tier.open
	if uploadsOpenSegments(h) && h.Now() >= open.roundAt {
		open.end, open.lastAged = m.MessagesEnd(), m.st.active().LastAged
		open.roundAt = s.NextRound(m.cfg.Group)
	}
}

// UploadNow makes the next MaintainTier start a round. It must be called on the leader.
func (m *Machine) UploadNow() { m.lead.tier.open.roundAt = 0 }

// IsAppending reports whether the leader has proposed a batch that is not applied yet.
func (m *Machine) IsAppending() bool {
	return m.lead != nil && slices.ContainsFunc(m.lead.live(), func(p *proposal) bool { return p.batch })
}

// trimClock returns the age clock for the retention of evicted messages. It advances by a segment's age at a time, so
// that the objects of one segment expire together: each trim costs a manifest and a sweep.
func (m *Machine) trimClock(h group.Host, s *tier.Service, aged model.Wall) model.Wall {
	step := m.rollAge()
	if !uploadsOpenSegments(h) || step <= s.Round() {
		return aged // the objects are whole segments
	}
	return model.Wall(tier.LastTurn(m.cfg.Group, int64(aged), step))
}
