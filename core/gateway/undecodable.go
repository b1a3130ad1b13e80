package gateway

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/work"
	"github.com/tapedeck/tapedeck/core/model"
)

// A batch stored without batch.StampVerified may have a body that cannot be decoded. A
// consumer fails on the whole response that holds it, so a pull never mixes it with other
// messages. If the subscription has a dead-letter topic, the gateway nacks the batch in
// the consumer's place until its attempts are used up.

// canVerify reports whether this gateway can decode the batch's body.
func (g *Gateway) canVerify(v batch.View) bool {
	return v.Compression() == batch.None || g.cfg.Unpack != nil
}

// verifyAndDeliver verifies the gathered batches that need it and then delivers.
func (p *pulling) verifyAndDeliver() {
	var unverified []batch.View
	size := 0
	for _, r := range p.ranges {
		for _, v := range r.Batches {
			n := len(unverified)
			if v.StampFlags()&batch.StampVerified == 0 && p.g.canVerify(v) && (n == 0 || &unverified[n-1][0] != &v[0]) {
				unverified, size = append(unverified, v), size+v.ExpandedSize()
			}
		}
	}
	if len(unverified) == 0 {
		p.deliver()
		return
	}
	bad, unpack := map[*byte]bool{}, p.g.cfg.Unpack
	work.Submit(p.g.h, &work.Job{
		Flow: work.Flow{Topic: p.topic.ID}, Bytes: size, Canceled: p.rq.ended,
		Run: func() {
			for _, v := range unverified {
				if v.Verify(unpack) != nil {
					bad[&v[0]] = true
				}
			}
		},
		Done: func() {
			if len(bad) > 0 {
				p.isolate(func(v batch.View) bool { return bad[&v[0]] })
			}
			p.deliver()
		},
	})
}

// isolate keeps either only decodable or only undecodable messages. Each partition keeps
// a prefix of its ranges.
func (p *pulling) isolate(bad func(batch.View) bool) {
	good := func(v batch.View) bool { return !bad(v) }
	if p.granted.Replay { // a repeated response cannot change
		p.undecodable = !slices.ContainsFunc(p.ranges, func(r call.PulledRange) bool {
			return slices.ContainsFunc(r.Batches, good)
		})
		return
	}
	decodable, undecodable := rangesBefore(p.ranges, bad), rangesBefore(p.ranges, good)
	// If both exist, the choice is random so that neither holds back the other forever.
	p.undecodable = len(decodable) == 0 || len(undecodable) > 0 && p.g.h.Rand()%2 == 1
	if p.ranges = decodable; p.undecodable {
		p.ranges = undecodable
	}
}

// rangesBefore cuts each partition's ranges at its first batch for which stop is true.
func rangesBefore(ranges []call.PulledRange, stop func(batch.View) bool) (out []call.PulledRange) {
	stopped := map[model.Partition]bool{}
	for _, r := range ranges {
		if stopped[r.Partition] {
			continue
		}
		if i := slices.IndexFunc(r.Batches, stop); i >= 0 {
			stopped[r.Partition] = true
			r.To, r.Batches = r.Batches[i].Base(), r.Batches[:i]
		}
		if r.From < r.To {
			out = append(out, r)
		}
	}
	return out
}

// nackUndecodable nacks a delivery of undecodable messages and continues the pull. It
// returns false if the delivery should go to the consumer instead.
func (p *pulling) nackUndecodable(d *call.Delivered) bool {
	if !p.undecodable || len(d.Ranges) == 0 || p.sub.Settings.MaxAttempts == 0 {
		return false
	}
	req := &call.NackCursors{Target: p.g.targetOf(p.sub), Member: p.granted.Member, Generation: d.Generation,
		Delay: call.AtOnce}
	for _, r := range d.Ranges {
		for o := r.From; o < r.To; o++ {
			req.Offsets = append(req.Offsets, call.PartitionOffset{Partition: r.Partition, Offset: o})
			if p.sub.Settings.Mode == model.ModeShared {
				req.Deliveries = append(req.Deliveries, d.Delivery)
			}
		}
	}
	p.g.ask(p.rq, p.sub.Coordinator, req, 0, func(resp call.Response, err *model.Error) {
		if err == nil {
			err = firstFailed(resp.(*call.Acked).Results)
		}
		switch {
		case err != nil: // after an empty response, the next pull would confirm the delivery
			p.g.reply(p.rq, nil, model.Errorf(model.Unavailable,
				"cannot nack undecodable messages: %s; pull again with the same pull_sequence", err.Message))
		case p.g.h.Now() < p.until:
			p.round()
		default:
			p.ranges, p.skips, p.filtered, p.undecodable = nil, nil, nil, false
			p.over()
		}
	})
	return true
}
