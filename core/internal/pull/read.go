package pull

import (
	"cmp"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

// maxPullReads bounds the reads of one partition in one round: each goes on
// beyond what is acked ahead of the cursor.
const maxPullReads = 16

// A round looks at so many partitions at a time, until one has something, and then
// waits for new messages in more of them at once: to wait costs little. What lies
// beyond those, the next round's look finds.
const (
	maxPullPartitions = 64
	maxPullPolls      = 256
)

// spareMessages is how many more than it wants a pull of a shared subscription names
// of what it has read: of many that read the same at once, each gets something.
const maxSpare = 1000

// firstSharedRead bounds the first read of a shared pull from a partition.
const firstSharedRead = 256 << 10

// reader is the state of a round's reads.
type reader struct {
	looked   int
	reads    []Pending
	left     int
	polling  bool
	messages uint32
	spare    uint32
	wanted   uint32
	budget   Budget
}

func (r *round) startReading(wanted uint32) {
	r.budget = NewBudget(r.req.MaxBytes, r.req.Unpacked, r.scattered())
	r.wanted, r.messages = wanted, wanted
	if r.competes() {
		r.spare = min(maxSpare, math.MaxUint32-r.messages)
		r.messages += r.spare
	}
	r.open = r.readable()
	r.read(len(r.open) == 1 && !r.granted.Replay)
}

func (r *round) withdrawReads() {
	r.left = 0
	for _, a := range r.reads {
		r.h.Withdraw(a)
	}
}

// readable lists the granted ranges that can be read. What this node's catalog does
// not know yet the next round may. A partition that can have no leader is left out: to
// look for one takes seconds, and the others would wait for that.
func (r *round) readable() []call.Range {
	return slices.DeleteFunc(slices.Clone(r.granted.Ranges), func(rg call.Range) bool {
		if int(rg.Partition) >= len(r.topic.Partitions) {
			return true
		}
		group := r.topic.Partitions[rg.Partition]
		return !r.granted.Replay && !r.h.MayLead(group) && !r.h.Holds(group, r.readFrom(rg.From))
	})
}

// read looks at the next of the readable ranges. With wait the reads are long-polls,
// of which the first that brings something ends the round.
func (r *round) read(wait bool) {
	r.polling = wait
	look := r.open[:min(len(r.open), maxPullPolls)]
	if !wait {
		look = r.open[r.looked:min(r.looked+r.window(), len(r.open))]
		r.looked += len(look)
	}
	if r.left = len(look); r.left == 0 {
		r.retry(emptyGrantPause)
		return
	}
	patience := time.Duration(0)
	if wait {
		patience = r.pollWait()
		r.watchGrant(patience)
	}
	r.reads = r.reads[:0]
	for _, rg := range look {
		req := r.readFrom(rg.From)
		req.Wait = patience
		r.readOn(&walk{left: rg, acked: r.acked(rg.Partition), room: req.MaxBytes}, req)
	}
}

// walk is one partition's part of a round: what is granted, from where it is
// still to be read, and what of it is acked.
type walk struct {
	left  call.Range
	acked []call.Range
	reads int
	room  uint32 // for unpacked messages, in bytes
	taken bool   // a message of this partition was gathered

	limited   bool // limitRead shortened the latest read
	lastRange int  // 1 + the index of this partition's latest range in pulling.ranges
}

func (r *round) readOn(w *walk, req *call.Read) {
	req.MaxBytes = r.limitRead(w, req.MaxBytes)
	w.reads++
	r.route(w, req)
}

// limitRead returns the size of a walk's next read, at most maxBytes.
func (r *round) limitRead(w *walk, maxBytes uint32) uint32 {
	size := uint64(firstSharedRead)
	if !r.competes() {
		size = max(size, r.expectedRead())
	}
	size <<= 2 * min(w.reads, maxPullReads)
	if w.limited = size < uint64(maxBytes); w.limited {
		return uint32(size)
	}
	return maxBytes
}

// acked is what of a granted range is not to be handed out.
func (r *round) acked(n model.Partition) []call.Range {
	first := slices.IndexFunc(r.granted.Acked, func(rg call.Range) bool { return rg.Partition == n })
	if first < 0 {
		return nil
	}
	last := first
	for last < len(r.granted.Acked) && r.granted.Acked[last].Partition == n {
		last++
	}
	return r.granted.Acked[first:last]
}

// readFrom asks for what is wanted. What was given before was wanted then.
func (r *round) readFrom(o model.Offset) *call.Read {
	req := &call.Read{Offset: o, MaxBytes: r.share(min(len(r.granted.Ranges), maxPullPartitions))}
	if !r.granted.Replay {
		req.Filter = r.sub.Settings.Filter
	}
	return req
}

// share splits the byte limit, so that one pull does not read many times what it may hand out.
func (r *round) share(n int) uint32 {
	return max(r.req.MaxBytes/uint32(n), 1)
}

// got takes one read's outcome.
func (r *round) got(w *walk, resp call.Response, err *model.Error) {
	if r.left <= 0 {
		return // the round is over
	}
	switch {
	case err == nil:
		if at, more := r.take(w, resp.(*call.ReadResult)); more &&
			(w.reads < maxPullReads || r.granted.Replay && at > w.left.From) {
			w.left.From = at
			r.readOn(w, r.readFrom(at))
			return
		}
	case err.Reason == model.ReasonOffsetTooOld && err.Start > w.left.From && w.reads == 1:
		r.Probe.Hit(probe.PullSkips)
		r.skips = append(r.skips, call.Range{Partition: w.left.Partition, From: w.left.From, To: err.Start})
	case err.Reason == model.ReasonObjectLost:
		r.h.Reply(nil, err)
		return
	case err.Reason == model.ReasonObjectStore:
		r.storeFailed(err)
	default:
		// No leader, or a new one that does not know the end yet: the other
		// partitions go on, this one comes again with the next round.
	}
	r.left--
	if r.polling && !r.found.empty() {
		r.withdrawReads()
	}
	if r.left == 0 {
		r.endWindow()
	}
}

func (r *round) endWindow() {
	if r.watch != nil {
		r.h.Withdraw(r.watch)
	}
	switch {
	case !r.polling && r.looked < len(r.open) && (r.granted.Replay || r.found.empty() || r.wantsNextWindow()):
		r.read(false)
	case !r.found.empty():
		r.verifyAndDeliver()
	case r.h.Now() >= r.until:
		r.replyEmpty()
	case r.polling || r.granted.Replay || r.storeErr != nil:
		r.retry(emptyRoundPause)
	default:
		r.read(true)
	}
}

// take cuts what was read to the grant and to what is still wanted, leaving out
// what is acked or filtered. more says that the walk goes on at an offset: it was
// stopped by acked or filtered messages, or what was given before has to be given
// again in whole.
func (r *round) take(w *walk, res *call.ReadResult) (at model.Offset, more bool) {
	views, err := batch.SplitShared(res.Run)
	r.batchSizes.observe(r.topic.ID, w.left.From, views)
	if err != nil || len(views) == 0 && len(res.Filtered) == 0 {
		return 0, false // a damaged answer brings nothing; the next round reads again
	}
	at = w.left.From
	whole := r.takeParts(w, views, res, &at)
	r.noteFiltered(w, res, at)
	if !whole {
		return 0, false
	}
	open := w.left.To == 0 || at < w.left.To
	limited := w.limited && r.needsLongerRead(res)
	stopped := at > res.Next || (limited || len(res.Filtered) > 0) && at >= res.Next && at != res.HighWatermark
	inTime := r.h.Now() < r.began.Add(2*maxRoundWait) // the next round renews the session
	return at, open && (r.granted.Replay || stopped && r.messages > r.spare && !r.budget.full() && inTime)
}

// takeParts takes what lies between acked and filtered messages, and moves at on
// over all of it; false: no more is wanted.
func (r *round) takeParts(w *walk, views []batch.View, res *call.ReadResult, at *model.Offset) bool {
	end := res.Next
	if w.left.To != 0 {
		end = min(end, w.left.To)
	}
	out := append(w.acked[:len(w.acked):len(w.acked)], res.Filtered...)
	if len(w.acked) > 0 && len(res.Filtered) > 0 {
		slices.SortFunc(out, func(a, b call.Range) int { return cmp.Compare(a.From, b.From) })
	}
	for _, a := range append(out, call.Range{From: end, To: end}) {
		if *at < min(a.From, end) && !r.takePart(w, views, at, min(a.From, end)) {
			return false
		}
		if *at < a.From {
			break
		}
		*at = max(*at, a.To)
	}
	return true
}

// noteFiltered keeps what the walk has passed: the coordinator is to know that
// nobody wants it.
func (r *round) noteFiltered(w *walk, res *call.ReadResult, at model.Offset) {
	for _, f := range res.Filtered {
		f.From, f.To, f.Partition = max(f.From, w.left.From), min(f.To, at), w.left.Partition
		if f.From < f.To {
			r.filtered = append(r.filtered, f)
		}
	}
}

// takePart takes [*at, to) of what was read, as far as it is wanted, and moves at on.
func (r *round) takePart(w *walk, views []batch.View, at *model.Offset, to model.Offset) bool {
	limit := uint32(to - *at)
	views = above(views, *at)
	if !r.granted.Replay {
		if limit = uint32(r.fit(w, views, *at, *at+model.Offset(min(limit, r.messages))) - *at); limit == 0 {
			return false
		}
	}
	rg := w.left
	rg.From = *at
	part, end := Clip(views, *at, limit)
	if rg.To = end; rg.To <= rg.From || len(part) == 0 {
		return false
	}
	r.messages -= min(r.messages, uint32(rg.To-rg.From))
	if n := w.lastRange - 1; r.granted.Replay && n >= 0 && r.ranges[n].To == rg.From {
		// A recorded range must be delivered in one piece, however many reads it takes.
		r.ranges[n].To, r.ranges[n].Batches = rg.To, slices.Concat(r.ranges[n].Batches, part)
	} else {
		r.ranges = append(r.ranges, call.PulledRange{Range: rg, Batches: part})
		w.lastRange = len(r.ranges)
	}
	*at = rg.To
	return *at == to
}

// above leaves out batches that end at or below an offset.
func above(vs []batch.View, from model.Offset) []batch.View {
	return vs[sort.Search(len(vs), func(i int) bool { return vs[i].Next() > from }):]
}

// overlapping returns the batches that hold offsets in [from, to).
func overlapping(views []batch.View, from, to model.Offset) []batch.View {
	views = above(views, from)
	return views[:sort.Search(len(views), func(i int) bool { return views[i].Base() >= to })]
}

// Clip keeps the batches that hold [from, from+limit) and says where that ends.
func Clip(views []batch.View, from model.Offset, limit uint32) ([]batch.View, model.Offset) {
	next := from
	for i, v := range views {
		if limit > 0 && v.Base() >= from+model.Offset(limit) {
			return views[:i], min(next, from+model.Offset(limit))
		}
		next = max(next, v.Next())
	}
	if limit > 0 {
		next = min(next, from+model.Offset(limit))
	}
	return views, next
}
