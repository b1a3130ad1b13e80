package core

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/link"
	"github.com/tapedeck/tapedeck/core/model"
)

// readWindow limits the read responses in flight to one peer to Limits.InflightBytes. They
// share the peer's data queue with raft's entries, which an overflow of that queue would drop.
//
// A response that does not fit is discarded, which frees its memory, and the read is repeated
// when its turn comes. Responses below controlBytes never wait.
type readWindow struct {
	sent      link.Window
	waiting   []waitingRead // in order of arrival
	repeating []group.Ref   // have room reserved, by their MaxBytes
}

// waitingRead is refused at its deadline, well before its caller's timeout. Otherwise a long
// queue would fill the window with responses that nobody waits for.
type waitingRead struct {
	ref      group.Ref
	deadline model.Mono
}

// admitRead reports whether a response of the given size may be sent now. Otherwise it queues the read.
func (ct *callTable) admitRead(ref group.Ref, o origin, size int) bool {
	p := ct.s.peers.get(o.node)
	if p == nil || o.read == nil {
		return true
	}
	w := &p.reads
	full := w.sent.Bytes() >= ct.cfg.Limits.InflightBytes || len(w.waiting) > 0
	if full && size >= controlBytes && !slices.Contains(w.repeating, ref) {
		o.read.MaxBytes = uint32(size)
		w.waiting = append(w.waiting, waitingRead{ref, ct.now.Mono.Add(ct.cfg.Timing.TryTimeout / 2)})
		return false
	}
	w.sent.Add(size)
	return true
}

// advanceReadWindow repeats the waiting reads that fit.
func (ct *callTable) advanceReadWindow(p *peer) {
	w, limit := &p.reads, ct.cfg.Limits.InflightBytes
	ended := func(ref group.Ref) bool { return ct.refs[ref].read == nil }
	w.repeating = slices.DeleteFunc(w.repeating, ended)
	w.sent.Advance(&p.link.Link, limit/4)
	used := w.sent.Bytes()
	for _, ref := range w.repeating {
		used += int(ct.refs[ref].read.MaxBytes)
	}
	for len(w.waiting) > 0 && ct.now.Mono >= w.waiting[0].deadline {
		ct.replyRef(takeNext(&w.waiting, false).ref, nil, model.Reasoned(model.Unavailable, model.ReasonThrottled, retryHint,
			"too many reads are being forwarded from node %s to node %s; retry later", p.node.ID, ct.cfg.Self))
	}
	for len(w.waiting) > 0 && used < limit {
		if ref := takeNext(&w.waiting, false).ref; !ended(ref) {
			o := ct.refs[ref]
			used += int(o.read.MaxBytes)
			w.repeating = append(w.repeating, ref)
			o.member.machine.Handle(o.member, ref, o.read)
			ct.s.runQueue.touch(o.member)
		}
	}
}
