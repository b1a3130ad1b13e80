package core

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
)

// A fetch gets batches that are unreadable here. It asks the other replicas in turn, and then the
// object store. All of them store the same bytes.

// fetchAsk marks the asks of fetches. A replica answers them from its own files alone, so that two
// damaged replicas do not wait for each other.
const fetchAsk = copyAsk | 1<<60

const objectStoreSource = "the object store"

type fetch struct {
	member   *member
	offset   model.Offset
	maxBytes int
	// done gets checked batches, of which the first holds offset. It gets DATA_LOSS only if every
	// source has answered that it has no intact copy. Its End is then lostEnd.
	done func(run []byte, source string, err *model.Error)

	tried     int          // other replicas so far
	doubt     string       // a source that may have the batch and did not supply it; "": there is none
	lostEnd   model.Offset // no source so far has a batch below it; 0: one did not say
	from      model.Replica
	ask       uint64
	mark      uint64 // of ask; see inTransit
	timeoutAt model.Mono
}

func (sr *segmentReader) newAsk() uint64 {
	sr.lastAsk++
	return sr.lastAsk | fetchAsk
}

// fetch starts a fetch. This replica has no intact batch from offset up to lostEnd.
func (sr *segmentReader) fetch(m *member, offset, lostEnd model.Offset, maxBytes int,
	done func([]byte, string, *model.Error)) {
	sr.askNext(&fetch{member: m, offset: offset, lostEnd: lostEnd, maxBytes: maxBytes, done: done})
}

// others are the replicas of a group on other nodes.
func (m *member) others() (out []model.Replica) {
	for _, r := range m.r.Group().Replicas {
		if r.ID != m.r.Self() && r.Node != m.s.cfg.Self {
			out = append(out, r)
		}
	}
	return out
}

// sources are the replicas to ask for batches. A group without a leader may be about to be recovered, which deletes
// the replicas that nodes with an old catalog still have. So it also asks every other node, with the replica ID 0.
func (m *member) sources() []model.Replica {
	sources := m.others()
	if _, hasLeader := m.r.LeaderNode(); hasLeader {
		return sources
	}
	for _, p := range m.s.peers.all {
		isAsked := slices.ContainsFunc(sources, func(r model.Replica) bool { return r.Node == p.node.ID })
		if !isAsked && m.s.peers.isUp(p) && p.cluster == m.s.founding.Cluster {
			sources = append(sources, model.Replica{Node: p.node.ID, Disk: p.inc.Disk})
		}
	}
	return sources
}

// askNext asks the next source, or gives up.
func (sr *segmentReader) askNext(f *fetch) {
	if f.member.gone {
		f.done(nil, "", model.Errorf(model.Unavailable, "the replica was removed"))
		return
	}
	for others := f.member.sources(); f.tried < len(others); {
		f.from = others[f.tried]
		f.tried++
		if sr.s.isWrittenOff(f.from) {
			continue
		}
		if !sr.s.peers.isUp(sr.s.peers.get(f.from.Node)) {
			f.doubt = "node " + string(f.from.Node) + ", which is down; start it, or drain it if it is lost"
			continue
		}
		f.ask, f.mark = sr.newAsk(), 0
		f.timeoutAt = sr.now.Mono.Add(sr.cfg.Timing.TryTimeout)
		sr.fetches = append(sr.fetches, f)
		sr.wakeAt(f.timeoutAt)
		sr.s.ask(f.from.Node, f.ask, f.member.id, readStored(f.offset, uint32(f.maxBytes)))
		return
	}
	sr.askObjectStore(f)
}

// fetched takes a replica's response.
func (sr *segmentReader) fetched(ask uint64, resp call.Response, err *model.Error) {
	i := slices.IndexFunc(sr.fetches, func(f *fetch) bool { return f.ask == ask })
	if i < 0 {
		return // it is late, or answers a report
	}
	f := sr.fetches[i]
	sr.fetches = slices.Delete(sr.fetches, i, i+1)
	if result, ok := resp.(*call.ReadResult); ok && err == nil {
		if run := intactRun(result.Run, f.offset); len(run) > 0 {
			f.done(run, f.source(), nil)
			return
		}
	}
	if isMember := f.from.ID != 0; isMember {
		f.noteFailure(f.source(), err)
	}
	sr.askNext(f)
}

func (f *fetch) source() string { return "node " + string(f.from.Node) }

// noteFailure takes the response of a source that has supplied no batch. err may be nil.
func (f *fetch) noteFailure(source string, err *model.Error) {
	if err == nil || err.Code != model.DataLoss {
		f.doubt = source
		return
	}
	f.lostEnd = min(f.lostEnd, err.End)
}

// intactRun returns the intact, consecutive batches at the start of a run, if the first holds the offset.
func intactRun(run []byte, offset model.Offset) []byte {
	size := 0
	for size < len(run) {
		v, err := batch.Parse(run[size:])
		if err != nil || v.Base() > offset || v.Next() <= offset || (size > 0 && v.Base() != offset) {
			break
		}
		size, offset = size+len(v), v.Next()
	}
	return run[:size:size]
}

// expireFetches moves on from replicas that have not answered in time.
func (sr *segmentReader) expireFetches() {
	var expired []*fetch
	sr.fetches = slices.DeleteFunc(sr.fetches, func(f *fetch) bool {
		if sr.now.Mono >= f.timeoutAt && sr.s.peers.inTransit(f.from.Node, &f.mark) {
			f.timeoutAt = sr.now.Mono.Add(helloInterval)
		}
		if sr.now.Mono < f.timeoutAt {
			sr.wakeAt(f.timeoutAt)
			return false
		}
		expired = append(expired, f)
		return true
	})
	for _, f := range expired {
		f.doubt = f.source()
		sr.askNext(f)
	}
}

func (sr *segmentReader) askObjectStore(f *fetch) {
	p, _ := f.member.partition()
	log, store := p.Uploaded(), f.member.Tier()
	if log.Empty() || f.offset < log.Start || f.offset >= log.End() {
		f.giveUp()
		return
	}
	if store == nil {
		f.doubt = objectStoreSource
		f.giveUp()
		return
	}
	query := tier.Query{Group: f.member.id, Log: log, From: tier.AtOffset(f.offset), MaxBytes: f.maxBytes}
	store.Read(query, func(data []byte, err *model.Error) {
		if run := intactRun(data, f.offset); len(run) > 0 {
			f.done(run, objectStoreSource, nil)
			return
		}
		f.noteFailure(objectStoreSource, err)
		f.giveUp()
	})
}

func (f *fetch) giveUp() {
	if f.doubt != "" {
		f.done(nil, "", model.Errorf(model.Unavailable, "no other copy is available now; there may be one at %s", f.doubt))
		return
	}
	f.done(nil, "", noCopyBelow(f.lostEnd, "no other copy is intact"))
}

// serveFetch answers another replica's fetch.
func (sr *segmentReader) serveFetch(o origin, m *member, req *call.Read) {
	p := sr.s.peers.get(o.node)
	if _, ok := m.partition(); !ok || p == nil || len(sr.reads) >= sr.cfg.Limits.Requests {
		sr.s.calls.replyOrigin(o, nil, model.Errorf(model.Unavailable, "node %s cannot read these batches now", sr.cfg.Self))
		return
	}
	if end := m.lacksUntil(req.Offset); end > 0 {
		sr.s.calls.replyOrigin(o, nil, noCopyBelow(end, "node %s has not copied these batches", sr.cfg.Self))
		return
	}
	sr.read(storedRead{member: m, purpose: readForPeer, offset: req.Offset, maxBytes: min(int(req.MaxBytes), copyBytes),
		peer: o, peerLife: p.inc})
}

// answerFetch sends the result of a read for a peer.
func (sr *segmentReader) answerFetch(r *storedRead, ev *ReadDone) {
	// A restarted node counts its asks anew, and would take this for the batches of another partition.
	if p := sr.s.peers.get(r.peer.node); p == nil || p.inc != r.peerLife {
		return
	}
	if ev.Damage != nil {
		sr.s.calls.replyOrigin(r.peer, nil, noCopyBelow(ev.Damage.lostEnd(), "%s", ev.Err.Message))
		return
	}
	sr.s.work.Charge(len(ev.Data))
	sr.s.calls.replyOrigin(r.peer, &call.ReadResult{Run: ev.Data, Next: runEnd(ev.Data)}, ev.Err)
}
