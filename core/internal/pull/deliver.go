package pull

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

const (
	// maxRegrants bounds the new rounds after a coordinator did not know a delivery's grant.
	maxRegrants = 3
	// maxOvertaken bounds the immediate retries of a shared pull that read messages and got
	// none. With key order each retry scans up to maxSpare further.
	maxOvertaken = 16
)

// deliver asks the coordinator to record the messages that the round found.
func (r *round) deliver() {
	if s, ok := r.h.Catalog().SubscriptionByID(r.sub.ID); ok && s.Settings.Filter != r.sub.Settings.Filter {
		r.startRound() // a long poll has applied the old filter to messages published after the update
		return
	}
	req := &call.Deliver{Target: r.target(), Member: r.granted.Member, Generation: r.granted.Generation,
		PullSequence: r.req.PullSequence, Skips: r.skips, Filtered: r.filtered, MaxInFlight: r.req.MaxInFlight,
		Detached: r.req.Detached, Ends: r.logEnds, Scope: r.req.Scope}
	if r.competes() {
		req.Messages = r.wanted
	}
	if took := r.h.Now().Sub(r.began); took >= r.sessionTimeout() {
		req.ReadTime = took
	}
	req.Consumer, req.Buffered = r.req.ConsumerKind(), r.req.Buffered
	if r.shared() {
		req.Token = r.h.Rand()
	}
	for i := range r.ranges {
		req.Ranges = append(req.Ranges, r.ranges[i].Range)
		describe(req, &r.ranges[i], r.sub.Settings.KeyOrdered)
	}
	r.h.Send(Call{Group: r.sub.Coordinator, Request: req, Done: r.onDelivered})
}

// describe adds the key hashes and sizes of a range, if the coordinator needs them.
func describe(req *call.Deliver, r *call.PulledRange, keys bool) {
	hasByteLimit := req.Detached != nil && req.Detached.MaxInFlightBytes != 0
	consumer := call.DecodeConsumer(req.Consumer, req.Detached != nil, req.PullSequence, req.Buffered)
	sizes := hasByteLimit || consumer == call.ConsumerPubSubStream
	if !keys && !sizes {
		return
	}
	for _, v := range r.Batches {
		for i, end := v.Span(r.From, r.To); i < end; i++ {
			key, size := v.Entry(i)
			if keys {
				req.Keys = append(req.Keys, key)
			}
			if sizes {
				req.Sizes = append(req.Sizes, size)
			}
		}
	}
}

// onDelivered responds with the messages that the coordinator allows. It leaves out those
// that were acked, reassigned, leased to others or moved by a seek since the grant.
func (r *round) onDelivered(_ model.NodeID, resp call.Response, err *model.Error) {
	if err != nil {
		r.deliveryFailed(err)
		return
	}
	d := resp.(*call.Delivered)
	r.addSkipped(d.Skipped)
	if r.nackUndecodable(d) {
		return
	}
	ranges, ok := selectRanges(r.ranges, d.Ranges)
	if !ok { // if one were left out, the next pull would confirm it
		r.reply(nil, model.Errorf(model.Unavailable,
			"the deliverable messages changed during the pull; pull again with the same pull_sequence"))
		return
	}
	out := &call.PullResult{Member: r.granted.Member, Generation: d.Generation, Delivery: d.Delivery,
		Ranges: ranges, Skipped: r.skipped, Nearer: r.nextNode(), RackBytes: r.router.bytes,
		Continuations: d.Continuations, WaitLimit: r.granted.WaitLimit}
	if len(ranges) == 0 && len(r.ranges) > 0 {
		r.Probe.Hit(probe.PullOvertaken)
		if r.retryOvertaken() {
			return
		}
	}
	if len(ranges) == 0 && !r.expired() {
		r.retry(emptyRoundPause)
		return
	}
	out.More = r.allowsOverlap(out)
	r.reply(out, nil)
}

// deliveryFailed starts over if the coordinator lacks the grant, as it does after a failover.
func (r *round) deliveryFailed(err *model.Error) {
	switch {
	case err.Reason != call.ReasonGrantAnew:
		r.reply(nil, err)
	case r.regrants < maxRegrants:
		r.regrants++
		r.Probe.Hit(probe.PullAnew)
		r.startRound()
	default:
		r.reply(nil, model.Errorf(model.Unavailable, "%s", err.Message))
	}
}

// retryOvertaken starts another round for a shared pull whose messages all went to other
// members or wait for their keys. More may follow, so it does this even after the wait.
func (r *round) retryOvertaken() bool {
	if !r.competes() || r.overtaken == maxOvertaken || r.expired() && r.h.Now().Add(maxRoundWait) > r.h.Deadline() {
		return false
	}
	r.overtaken++
	r.startRound()
	return true
}

// selectRanges returns the allowed ranges with their batches, or false if one of them was not read.
func selectRanges(read []call.PulledRange, allowed []call.Range) (out []call.PulledRange, ok bool) {
	i := 0
	for _, rest := range allowed {
		// The response to a repeated request joins adjacent ranges, so one range can span several reads.
		for rest.From < rest.To {
			i, ok = findRead(read, i, rest.Partition, rest.From)
			if !ok {
				return nil, false
			}
			part := rest
			part.To = min(rest.To, read[i].To)
			out = append(out, call.PulledRange{Range: part, Batches: Overlapping(read[i].Batches, part.From, part.To)})
			rest.From = part.To
		}
	}
	return out, true
}

// findRead returns the index of the range with an offset. Searches mostly follow the order of the reads, so each
// starts at the last match.
func findRead(read []call.PulledRange, start int, p model.Partition, o model.Offset) (index int, ok bool) {
	for n := range read {
		i := (start + n) % len(read)
		if got := &read[i]; got.Partition == p && got.From <= o && o < got.To {
			return i, true
		}
	}
	return 0, false
}
