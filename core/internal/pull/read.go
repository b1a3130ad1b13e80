package pull

import (
	"cmp"
	"math"
	"slices"
	"sort"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/outbox"
	"github.com/tapedeck/tapedeck/core/internal/watch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

// maxScanReads bounds the reads of one partition in one round, except for a repeated pull.
const maxScanReads = 16

// scan is one partition's part of a round.
type scan struct {
	rest     call.Range // granted, and not read yet
	group    model.GroupID
	excluded []call.Range // acked, or leased to others

	backlog   bool // it may hold more than an equal share of the response
	reads     int
	advanced  bool // rest no longer starts where the grant does
	lastRange int  // 1 + the index of its latest range in found.ranges

	failed bool
	result *call.ReadResult // of the current window
}

// reader is the state of a round's reads.
type reader struct {
	queue   []*scan // still to be read, in the order of the grant
	window  []*scan
	waiting int  // reads of the window that have not ended
	started int  // partitions read so far
	more    bool // a read found more than the round took

	wanted uint32 // messages to deliver at most
	room   uint32 // messages that may still be offered to the coordinator
	plan   plan
	budget Budget
	probe  call.Read // reused by holds
}

// startReading reads the granted ranges. It leaves out partitions that the local catalog does not
// know yet.
func (r *round) startReading(wanted uint32) {
	// The coordinator may split ranges around messages leased to others, and at each redelivered
	// message. An ordered grant announces redeliveries by setting Room.
	r.budget = NewBudget(r.req.MaxBytes, r.req.Unpacked, r.shared() || r.granted.Room > 0)
	r.budget.KeepsKafka = r.req.KafkaBatches && !r.req.Unpacked
	r.plan = plan{limit: amount{uint64(wanted), uint64(r.req.MaxBytes)}, readBytes: uint64(r.ReadBytes),
		filtered: r.sub.Settings.Filter != "" && !r.granted.Replay}
	if r.wanted, r.room = wanted, wanted; r.competes() {
		r.room += min(maxSpare, math.MaxUint32-wanted)
		r.plan.spare = r.spare()
	}
	scans := make([]scan, len(r.granted.Ranges))
	r.open = make([]*scan, 0, len(scans))
	excluded := byPartition(r.granted.Acked)
	for i, granted := range r.granted.Ranges {
		if int(granted.Partition) >= len(r.topic.Partitions) {
			continue
		}
		s := &scans[i]
		s.rest, s.group = granted, r.topic.Partitions[granted.Partition]
		s.excluded = excluded[granted.Partition]
		r.open = append(r.open, s)
	}
	if r.idle != nil {
		r.openCandidates()
	} else if len(r.open) == 0 {
		r.retry(emptyGrantPause)
		return
	}
	if !r.req.Peek {
		r.queue = slices.Clone(r.open)
	}
	r.advance()
}

// advance starts the next window, or else ends the round's reads.
func (r *round) advance() {
	enough := r.plan.satisfied() || r.budget.closed || (r.overdue() && !r.empty())
	if r.granted.Replay || !enough {
		r.skipIdle()
	} else {
		r.queue = nil
	}
	switch {
	case len(r.queue) > 0:
		r.nextWindow()
	case !r.empty():
		r.verifyAndDeliver()
	case r.waited || r.granted.Replay || r.storeErr != nil || r.expired():
		r.retry(emptyRoundPause)
	default:
		r.wait()
	}
}

// skipIdle removes the partitions that are not worth a read from the queue, as far as the next window can reach.
func (r *round) skipIdle() {
	if r.granted.Replay {
		return
	}
	kept, looked := 0, 0
	for ; looked < len(r.queue) && kept < maxWindow; looked++ {
		s := r.queue[looked]
		if s.reads == 0 && r.hasNoMessages(s.group, s.rest.From) {
			continue
		}
		// The other partitions would wait for seconds for one that cannot have a leader.
		s.failed = !r.h.MayLead(s.group) && !r.holds(s, amount{1, 1})
		if !s.failed {
			r.queue[kept] = s
			kept++
		}
	}
	copy(r.queue[looked-kept:], r.queue[:kept])
	r.queue = r.queue[looked-kept:]
}

// hasNoMessages reports whether the watcher can tell that a partition has none from an offset on.
func (r *round) hasNoMessages(group model.GroupID, from model.Offset) bool {
	if !r.trustsWatcher() {
		return false
	}
	view := r.h.Look(group)
	return view.State != watch.Unknown && view.End <= from
}

// trustsWatcher reports whether the round may leave a partition unread because the watcher knows of no messages.
func (r *round) trustsWatcher() bool { return r.req.Wait >= minTrustedWait && !r.granted.Replay }

// needsTrueEnd reports whether an empty read must prove that the partition has no more messages. A pull that waits
// reads again, or is followed by another.
func (r *round) needsTrueEnd() bool { return r.req.Wait <= 0 || r.granted.Replay }

// backlog reports whether the round was limited by the size of the response.
func (r *round) backlog() bool { return r.more || r.plan.satisfied() }

// byPartition indexes ranges that are adjacent by partition.
func byPartition(ranges []call.Range) map[model.Partition][]call.Range {
	if len(ranges) == 0 {
		return nil
	}
	index := map[model.Partition][]call.Range{}
	for len(ranges) > 0 {
		own := ofPartition(ranges, ranges[0].Partition)
		if index[own[0].Partition] == nil {
			index[own[0].Partition] = own
		}
		ranges = ranges[len(own):]
	}
	return index
}

// ofPartition returns the adjacent ranges of one partition.
func ofPartition(ranges []call.Range, p model.Partition) []call.Range {
	first := slices.IndexFunc(ranges, func(r call.Range) bool { return r.Partition == p })
	if first < 0 {
		return nil
	}
	end := first
	for end < len(ranges) && ranges[end].Partition == p {
		end++
	}
	return ranges[first:end:end]
}

// holds reports whether a local replica has an amount of a scan's messages.
func (r *round) holds(s *scan, a amount) bool {
	r.probe = call.Read{Offset: s.rest.From, MaxBytes: uint32(a.bytes), MaxMessages: span(s.rest, s.excluded, a.messages)}
	return r.h.Holds(s.group, &r.probe)
}

// nextWindow reads the partitions at the head of the queue.
func (r *round) nextWindow() {
	n := min(len(r.queue), maxWindow)
	missing, width := r.plan.missing(), r.plan.width(r.started)
	share := missing.per(n)
	if r.granted.Replay { // the recorded ranges fit into one response
		r.readWindow(n, amount{math.MaxUint32, share.bytes}, amount{})
		return
	}
	backlogs := 0
	for i, s := range r.queue[:n] {
		if s.backlog = s.advanced || !r.h.Replicates(r.h.Self(), s.group) || r.holds(s, share); s.backlog {
			if backlogs++; backlogs == width {
				n = i + 1
				break
			}
		}
	}
	r.readWindow(n, share, missing.per(max(backlogs, 1)))
}

// readWindow reads the first n partitions of the queue. Those with a backlog get the larger amount.
func (r *round) readWindow(n int, small, large amount) {
	r.window, r.queue, r.waiting = r.queue[:n:n], r.queue[n:], n
	unconfirmed := !r.needsTrueEnd()
	for _, s := range r.window {
		each := small
		if s.backlog {
			each = large
		}
		req := &call.Read{Offset: s.rest.From, MaxBytes: uint32(each.bytes), Unjoined: true, Unconfirmed: unconfirmed}
		if !r.granted.Replay { // recorded messages are repeated even if the filter has changed
			req.Filter = r.sub.Settings.Filter
		}
		if req.Filter == "" { // otherwise any number of messages may precede the wanted ones
			req.MaxMessages = span(s.rest, s.excluded, each.messages)
		} else {
			req.Matches = span(s.rest, s.excluded, each.messages)
		}
		if s.reads++; s.reads == 1 {
			r.started++
		}
		r.route(s, req)
	}
}

// onRead takes the outcome of one read.
func (r *round) onRead(s *scan, resp call.Response, err *model.Error) {
	if r.h.Ended() { // an earlier read of the window has failed the pull
		return
	}
	s.failed = err != nil
	switch {
	case err == nil:
		s.result = resp.(*call.ReadResult)
	case err.Reason == model.ReasonOffsetTooOld && err.Start > s.rest.From && !s.advanced:
		r.Probe.Hit(probe.PullSkips)
		r.skips = append(r.skips, call.Range{Partition: s.rest.Partition, From: s.rest.From, To: err.Start})
	case err.Reason == model.ReasonObjectLost:
		r.reply(nil, err)
		return
	case err.Reason == model.ReasonObjectStore:
		r.storeFailed(err)
	default: // the other partitions go on, and the next round tries this one again
	}
	r.waiting--
	if r.waiting == 0 {
		r.endWindow()
	}
}

// endWindow takes the results of a window and decides how the round goes on. Results are taken
// in the order of the grant, which rotates, so every partition sometimes has the whole budget.
func (r *round) endWindow() {
	var unfinished []*scan
	for _, s := range r.window {
		if res := s.result; res != nil && r.take(s, res) {
			unfinished = append(unfinished, s)
		}
		s.result = nil
	}
	if !r.granted.Replay && r.started >= maxWindow && !r.empty() {
		r.queue = slices.DeleteFunc(slices.Clone(r.queue), func(s *scan) bool { return s.reads == 0 })
	}
	if len(unfinished) > 0 {
		r.queue = append(unfinished, r.queue...)
	}
	r.advance()
}

// take adds the wanted messages of a read to the response, and reports whether the scan goes on.
func (r *round) take(s *scan, res *call.ReadResult) bool {
	views, err := res.Batches()
	if err != nil || len(views)+len(res.Filtered) == 0 {
		return false // after a damaged response, the next round reads again
	}
	res.Filtered = outbox.Exclude(res.Filtered, views, r.sub)
	from := s.rest.From
	all := r.takeBetweenGaps(s, views, res)
	at := s.rest.From
	s.advanced = s.advanced || at > from
	r.more = r.more || at < max(res.Next, res.HighWatermark)
	r.noteLogEnd(s, res)
	for _, f := range res.Filtered {
		if f.From, f.To, f.Partition = max(f.From, from), min(f.To, at), s.rest.Partition; f.From < f.To {
			r.filtered = append(r.filtered, f)
		}
	}
	switch {
	case !all || at == from || s.rest.To != 0 && at >= s.rest.To:
		return false
	case r.granted.Replay:
		return true
	case s.reads >= maxScanReads || r.overdue():
		return false
	}
	// A follower reports the end of its log only to a FollowerRead.
	return at != res.HighWatermark &&
		(at < res.HighWatermark || at > res.Next || len(res.Filtered) > 0 || r.holds(s, amount{1, 1}))
}

// takeBetweenGaps advances a scan over a read, and takes the messages that are neither excluded
// nor filtered. It returns false if it stopped at one that the response has no room for.
func (r *round) takeBetweenGaps(s *scan, views []batch.View, res *call.ReadResult) bool {
	end := min(res.Next, cmp.Or(s.rest.To, res.Next))
	gaps := s.excluded
	if len(res.Filtered) > 0 {
		gaps = slices.Concat(gaps, res.Filtered)
		slices.SortFunc(gaps, func(a, b call.Range) int { return cmp.Compare(a.From, b.From) })
	}
	for _, gap := range gaps {
		if !r.takeUpTo(s, views, min(gap.From, end)) {
			return false
		}
		if s.rest.From < gap.From {
			return true
		}
		s.rest.From = max(s.rest.From, gap.To)
	}
	return r.takeUpTo(s, views, end)
}

// takeUpTo takes a scan's messages below an offset, and reports whether it took them all.
func (r *round) takeUpTo(s *scan, views []batch.View, to model.Offset) bool {
	part := s.rest
	if part.From >= to {
		return true
	}
	views = Overlapping(views, part.From, to)
	if len(views) == 0 {
		return false
	}
	if part.To = min(to, views[len(views)-1].Next()); !r.granted.Replay {
		part.To = r.budget.Take(views, part.From, min(part.To, part.From+model.Offset(r.room)))
		if part.To == part.From {
			return false
		}
		r.room -= uint32(part.To - part.From)
		r.plan.taken = amount{r.plan.taken.messages + uint64(part.To-part.From), uint64(r.budget.used)}
	}
	views = Overlapping(views, part.From, part.To)
	if n := s.lastRange - 1; r.granted.Replay && n >= 0 && r.ranges[n].To == part.From {
		// A recorded range must be delivered in one piece, however many reads it takes.
		// If compaction has ended inside a batch, the log's whole batch replaces the parts read from a chunk.
		earlier := Overlapping(r.ranges[n].Batches, r.ranges[n].From, views[0].Base())
		r.ranges[n].To, r.ranges[n].Batches = part.To, slices.Concat(earlier, views)
	} else {
		r.ranges = append(r.ranges, call.PulledRange{Range: part, Batches: views})
		s.lastRange = len(r.ranges)
	}
	s.rest.From = part.To
	return part.To == to
}

// Overlapping returns the batches that hold offsets in [from, to).
func Overlapping(views []batch.View, from, to model.Offset) []batch.View {
	views = views[sort.Search(len(views), func(i int) bool { return views[i].Next() > from }):]
	return views[:sort.Search(len(views), func(i int) bool { return views[i].Base() >= to })]
}
