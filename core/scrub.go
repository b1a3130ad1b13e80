package core

import (
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

// The scrub reads what is stored, one group after the other, at a bounded rate,
// so that damage is found while another replica can still repair it. Reading is
// checking; what it meets is repaired like what a client's read meets.

// scrubStep is read at a time, in bytes.
const scrubStep = 256 << 10

// scrub is where the reading has come to.
type scrub struct {
	at     model.Mono // of the next step; Never while a read is under way
	group  model.GroupID
	offset model.Offset
	bytes  uint64 // read since the start
	passes uint64
}

// scrubMore reads the next stretch, of the next group that has any.
func (sr *segmentReader) scrubMore() {
	for _, m := range sr.s.members {
		p, ok := m.partition()
		if !ok || m.id < sr.scrub.group || m.copying != nil || m.resetAt != nil || m.emptying {
			continue
		}
		if m.id > sr.scrub.group {
			sr.scrub.group, sr.scrub.offset = m.id, 0
		}
		sr.scrub.offset = max(sr.scrub.offset, p.LocalStart())
		if sr.scrub.offset >= p.HighWatermark() {
			continue
		}
		sr.scrub.at = model.Never
		sr.read(storedRead{member: m, scrubs: true, offset: sr.scrub.offset, maxBytes: scrubStep})
		return
	}
	sr.scrub.group, sr.scrub.offset = 0, 0
	sr.scrub.passes++
	sr.cfg.Probe.Hit(probe.ScrubPassed)
	sr.scrub.at = sr.now.Mono.Add(sr.cfg.Timing.ScrubEvery)
}

// scrubbed goes on after a stretch, when its share of a second is over. What could
// not be read or repaired is passed over with the rest of its group.
func (sr *segmentReader) scrubbed(r *storedRead, data []byte, err *model.Error) {
	next := r.offset
	for run := data; len(run) > 0; {
		v, perr := batch.ParseHeader(run)
		if perr != nil {
			break // the store checked it
		}
		run, next = run[len(v):], v.Next()
	}
	if err != nil || next == r.offset { // the end, or not written yet
		sr.scrub.group, sr.scrub.offset = r.member.id+1, 0
	} else {
		sr.scrub.offset = next
	}
	sr.scrub.bytes += uint64(len(data))
	share := time.Duration(len(data)) * time.Second / time.Duration(sr.cfg.Limits.ScrubBytes)
	sr.scrub.at = sr.now.Mono.Add(max(share, time.Millisecond))
}
