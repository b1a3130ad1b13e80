package pull

import (
	"cmp"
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

// verifyAndDeliver verifies the gathered batches that need it and then delivers.
func (r *round) verifyAndDeliver() {
	var unverified []batch.View
	size := 0
	for _, part := range r.ranges {
		for _, v := range part.Batches {
			n := len(unverified)
			decodable := v.Compression() == batch.None || r.Unpack != nil
			if v.StampFlags()&batch.StampVerified == 0 && decodable && (n == 0 || &unverified[n-1][0] != &v[0]) {
				unverified, size = append(unverified, v), size+v.ExpandedSize()
			}
		}
	}
	if len(unverified) == 0 {
		r.deliver()
		return
	}
	bad, unpack := map[*byte]bool{}, r.Unpack
	r.h.Submit(&work.Job{
		Flow: work.Flow{Topic: r.topic.ID}, Bytes: size,
		Run: func() {
			for _, v := range unverified {
				if v.Verify(unpack) != nil {
					bad[&v[0]] = true
				}
			}
		},
		Done: func() {
			if len(bad) > 0 {
				r.isolate(func(v batch.View) bool { return bad[&v[0]] })
			}
			r.deliver()
		},
	})
}

// isolate keeps either only decodable or only undecodable messages. Each partition keeps
// a prefix of its ranges.
func (r *round) isolate(bad func(batch.View) bool) {
	good := func(v batch.View) bool { return !bad(v) }
	if r.granted.Replay { // a repeated response cannot change
		r.undecodable = !slices.ContainsFunc(r.ranges, func(part call.PulledRange) bool {
			return slices.ContainsFunc(part.Batches, good)
		})
		return
	}
	decodable, undecodable := rangesBefore(r.ranges, bad), rangesBefore(r.ranges, good)
	// If both exist, the choice is random so that neither holds back the other forever.
	r.undecodable = len(decodable) == 0 || len(undecodable) > 0 && r.h.Rand()%2 == 1
	if r.ranges = decodable; r.undecodable {
		r.ranges = undecodable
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
func (r *round) nackUndecodable(d *call.Delivered) bool {
	if !r.undecodable || len(d.Ranges) == 0 || r.sub.Settings.MaxAttempts == 0 {
		return false
	}
	req := &call.NackCursors{Target: r.target(), Member: r.granted.Member, Generation: d.Generation,
		Delay: call.AtOnce}
	for _, part := range d.Ranges {
		for o := part.From; o < part.To; o++ {
			req.Offsets = append(req.Offsets, call.PartitionOffset{Partition: part.Partition, Offset: o})
			if r.shared() {
				req.Deliveries = append(req.Deliveries, d.Delivery)
			}
		}
	}
	done := func(_ model.NodeID, resp call.Response, err *model.Error) {
		if err == nil {
			for _, result := range resp.(*call.Acked).Results {
				err = cmp.Or(err, result.Err)
			}
		}
		switch {
		case err != nil: // after an empty response, the next pull would confirm the delivery
			r.reply(nil, model.Errorf(model.Unavailable,
				"cannot nack undecodable messages: %s; pull again with the same pull_sequence", err.Message))
		case !r.expired():
			r.startRound()
		default:
			r.found = found{}
			r.replyEmpty()
		}
	}
	r.h.Send(Call{Group: r.sub.Coordinator, Request: req, Done: done})
	return true
}
