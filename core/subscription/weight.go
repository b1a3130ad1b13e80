package subscription

import (
	"github.com/tapedeck/tapedeck/core/internal/host"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

// A follower that is far behind gets the whole state in one message, and keeps it in
// one record of its journal: neither takes more than 64 MiB. What grows without
// bound by each partition's own limit is what is kept ahead of the cursors; beyond
// StateBytes a partition may have but fewAhead ranges there: enough for consumers that
// ack about in order, as those do that make room again.

// fewAhead is how many ranges a partition may always have ahead of its cursor.
const fewAhead = 100

// weight says how much a machine's state takes, as it was lately.
type weight struct {
	bytes int // of the state when it was last encoded
	since int // bytes of entries applied after that
	at    model.Mono
}

// full says whether the state has its limit. To encode it takes time, so that is done
// anew only when it may have grown by a quarter, or by a sixteenth of the limit; and
// once a second while it is full, for whoever waits for room.
func (m *Machine) full(h host.Group) bool {
	w, limit := &m.weight, m.config.StateBytes
	grown := w.since > max(w.bytes/4, limit/16)
	if grown || w.bytes > limit && w.since > 0 && h.Now() >= w.at.Add(holesRetry) {
		*w = weight{bytes: len(m.state.encode()), at: h.Now()}
	}
	return w.bytes > limit
}

// aheadLimit is how many ranges a partition may have ahead of its cursor. The entry
// carries it, since only the leader judges.
func (m *Machine) aheadLimit(h host.Group) uint32 {
	if m.full(h) {
		h.Probe(probe.StateFull)
		return uint32(min(fewAhead, m.config.MaxAhead))
	}
	return uint32(m.config.MaxAhead)
}

func (m *Machine) tooFull() *model.Error {
	return model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, holesRetry,
		"the coordinator is full, with %d bytes of out-of-order acks and cursors; acknowledge earlier messages, "+
			"or delete snapshots", m.weight.bytes)
}
