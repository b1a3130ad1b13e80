package subscription

import (
	"cmp"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// testLog is partition 0 as a gateway sees it. key is nil without key order.
type testLog struct {
	end model.Offset
	key func(model.Offset) string
}

// pullFrom makes the rounds of one pull as a gateway does: it reads spare messages, and repeats a round that got none.
func (b *bench) pullFrom(log testLog, m model.MemberID, want uint32) (d *call.Delivered) {
	b.Helper()
	for range 16 {
		g := b.grant(m, 0)
		req := &call.Deliver{Target: target(), Member: m, Generation: g.Generation, Messages: min(want, g.Room)}
		read := uint32(0)
		for i := 0; i < len(g.Ranges) && read < req.Messages; i++ {
			r := g.Ranges[i]
			for o := r.From; o < min(cmp.Or(r.To, log.end), log.end) && read < req.Messages+1000; o++ {
				if slices.ContainsFunc(g.Acked, func(a call.Range) bool { return a.From <= o && o < a.To }) {
					continue
				}
				read++
				if k := len(req.Ranges) - 1; k >= 0 && req.Ranges[k].To == o {
					req.Ranges[k].To++
				} else {
					req.Ranges = append(req.Ranges, span(0, o, o+1))
				}
				if log.key != nil {
					req.Keys = append(req.Keys, keyHash(log.key(o)))
				}
			}
		}
		if log.key == nil && read > 0 {
			req.Ends = at(0, log.end)
		}
		d = must[*call.Delivered](b, req)
		if read == 0 || len(d.Ranges) > 0 {
			break
		}
	}
	return d
}

// handleFor runs one consumer, and returns the good messages that it has acked and the number of its failed calls.
func (b *bench) handleFor(span time.Duration, log testLog, want uint32, isGood func(model.Offset) bool,
) (good, bad int) {
	b.Helper()
	const step = 125 * time.Millisecond
	for range span / step {
		d := b.pullFrom(log, "a", want)
		var acks, nacks []model.Offset
		for _, m := range gave(d) {
			if isGood(m.offset) {
				acks = append(acks, m.offset)
			} else {
				nacks = append(nacks, m.offset)
			}
		}
		if len(acks) > 0 {
			b.ackEach("a", d.Generation, acks...)
		}
		if len(nacks) > 0 {
			b.giveBack("a", d, 0, nacks...)
		}
		good += len(acks)
		bad += len(nacks)
		b.pass(step)
	}
	return good, bad
}
