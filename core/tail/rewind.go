package tail

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// A rewind moves the positions back to the newest Config.Last messages before them. Filters and compaction rule out
// arithmetic on offsets, and logs can only be read forward. So it searches in rounds, until no partition is left:
//
//	locate   each partition's floor: at first the start of its log, and once enough messages are found, the append
//	         time of the oldest of them
//	read     one window of each partition, just below the offsets that have been searched
//
// It keeps only offsets and times. Nothing else reads or polls meanwhile.

// MaxLast limits Config.Last, and so the memory of a rewind.
const MaxLast = 10_000

// rewindState is zero unless a rewind is under way.
type rewindState struct {
	wanted   model.Offset // messages
	searches []search     // by partition; nil until all positions are offsets
	newest   []span       // the newest messages so far, in descending order
	found    model.Offset // messages in newest, at most wanted

	needsFloors bool
	floorCall   *Call             // in progress, or nil
	queue       []model.Partition // to be read in this round
	reads       int               // in progress
	notBefore   model.Mono
}

// search is the progress in one partition. The offsets [floor, top) are left.
type search struct {
	floor, top model.Offset
	gaps       call.Gaps
	width      model.Offset // of the next window
	wasTooWide bool         // the last read did not cover its window
}

// span is consecutive messages of one batch.
type span struct {
	call.Range
	appended model.Wall
}

func (r *Reader) isRewinding() bool { return r.rewinding.wanted > 0 }

func (r *Reader) rewind(now model.Mono, e *Effects) {
	s := &r.rewinding
	if !r.isRewinding() || r.locating.left > 0 || s.floorCall != nil || !e.isDue(now, s.notBefore) {
		return
	}
	if s.searches == nil {
		s.begin(r.partitions)
	}
	if isBetweenRounds := len(s.queue) == 0 && s.reads == 0; isBetweenRounds {
		left := s.unfinished()
		switch {
		case s.needsFloors && len(left) > 0:
			r.locateFloors(left, e)
		case len(left) > 0:
			s.queue = left
		default:
			r.finishRewind()
		}
	}
	for len(s.queue) > 0 && s.reads < maxReads {
		number := s.queue[0]
		s.queue = s.queue[1:]
		s.reads++
		window := &s.searches[number]
		count := min(window.width, window.top-window.floor, math.MaxUint32)
		e.start(r.fetch(number, window.top-count, uint32(count), defaultMaxBytes), readTimeout)
	}
}

func (s *rewindState) begin(partitions []partition) {
	share := s.wanted/model.Offset(len(partitions)) + 1
	for i := range partitions {
		s.searches = append(s.searches, search{top: partitions[i].Offset, width: share})
	}
	s.needsFloors = true
}

func (s *rewindState) unfinished() (numbers []model.Partition) {
	for i := range s.searches {
		window := &s.searches[i]
		for _, gap := range slices.Backward(window.gaps) {
			if gap.From < window.top && window.top <= gap.To {
				window.top = gap.From
			}
		}
		if window.floor < window.top {
			numbers = append(numbers, model.Partition(i))
		}
	}
	return numbers
}

func (r *Reader) locateFloors(numbers []model.Partition, e *Effects) {
	s := &r.rewinding
	request := &call.LocatePartitions{}
	for _, number := range numbers {
		position := r.callPosition(&r.partitions[number], model.Start{Kind: model.StartEarliest})
		position.CountFrom = new(model.Offset) // for the gaps
		if s.found == s.wanted {
			position.Where = model.Start{Kind: model.StartTime, Time: s.newest[len(s.newest)-1].appended}
		}
		request.Positions = append(request.Positions, position)
	}
	s.floorCall = e.start(request, locateTimeout)
}

func (r *Reader) floorsDone(now model.Mono, result call.ClientResult, err *model.Error) {
	s := &r.rewinding
	asked := s.floorCall.Request.(*call.LocatePartitions).Positions
	s.floorCall = nil
	if err != nil {
		r.markFailed(&r.partitions[asked[0].Partition], err)
		s.notBefore = now.Add(maxRetry / 2)
		return
	}
	s.needsFloors = false
	for _, found := range r.inTurn(result) {
		position := &asked[found.Index]
		p := &r.partitions[position.Partition]
		switch {
		case found.Err != nil:
			r.markFailed(p, found.Err)
			s.needsFloors = true
			s.notBefore = now.Add(maxRetry / 2)
		case r.checkInLog(position, found.Located):
			r.markWorking(p)
			s.searches[p.Partition].gaps = found.Gaps
			s.raiseFloor(p.Partition, found.Offset)
		}
	}
}

func (s *rewindState) raiseFloor(number model.Partition, to model.Offset) {
	s.searches[number].floor = max(s.searches[number].floor, to)
}

// postpone ends a read without its outcome. The next round repeats it.
func (s *rewindState) postpone(now model.Mono, delay time.Duration) {
	s.reads--
	s.notBefore = max(s.notBefore, now.Add(delay))
}

func (r *Reader) windowDone(now model.Mono, fetch *call.Fetch, result call.ClientResult, err *model.Error) {
	s := &r.rewinding
	p := &r.partitions[fetch.Partition]
	read, _ := result.(*call.FetchResult)
	switch {
	case exceedsQuota(err):
		s.postpone(now, err.RetryAfter)
	case err != nil && err.Reason == model.ReasonOffsetTooOld && err.Start > fetch.Offset:
		s.reads--
		r.markWorking(p)
		s.raiseFloor(p.Partition, err.Start)
	case err != nil:
		r.markFailed(p, err)
		s.postpone(now, maxRetry/2)
	case read.Next <= fetch.Offset: // as in deliver
		s.postpone(now, minRetry)
	default:
		s.reads--
		r.markWorking(p)
		r.lookup.noteSuccess(now)
		s.takeWindow(fetch, read)
	}
}

func (s *rewindState) takeWindow(fetch *call.Fetch, read *call.FetchResult) {
	window := &s.searches[fetch.Partition]
	if read.Next < window.top {
		// The read has the oldest messages of the window, and any number of newer ones can follow them.
		window.width = (window.top - fetch.Offset) / 2
		window.wasTooWide = true
		return
	}
	for _, wanted := range wantedRanges(fetch.Partition, read, window.top) {
		for _, v := range wanted.Batches {
			part := call.Range{Partition: fetch.Partition, From: max(wanted.From, v.Base()), To: min(wanted.To, v.Next())}
			s.newest = append(s.newest, span{Range: part, appended: v.AppendTime()})
		}
	}
	if !window.wasTooWide {
		window.width = 2 * (window.top - fetch.Offset)
	}
	window.wasTooWide = false
	window.top = fetch.Offset
	s.keepNewest()
}

// keepNewest drops the messages beyond the wanted number. Append times never fall within a partition, so all
// messages before a dropped one are too old as well.
func (s *rewindState) keepNewest() {
	slices.SortFunc(s.newest, func(a, b span) int {
		return cmp.Or(cmp.Compare(b.appended, a.appended), cmp.Compare(b.Partition, a.Partition), cmp.Compare(b.From, a.From))
	})
	s.found = 0
	for i := range s.newest {
		part := &s.newest[i]
		count := min(part.To-part.From, s.wanted-s.found)
		part.From = part.To - count
		s.found += count
		if s.found == s.wanted {
			s.raiseFloor(part.Partition, part.From)
		}
	}
	s.newest = slices.DeleteFunc(s.newest, func(part span) bool { return part.From == part.To })
	// Otherwise a partition without a match for the filter would be read to its start.
	s.needsFloors = s.found == s.wanted
}

func (r *Reader) finishRewind() {
	moved := make([]bool, len(r.partitions))
	for _, part := range slices.Backward(r.rewinding.newest) {
		p := &r.partitions[part.Partition]
		if moved[p.Partition] {
			continue
		}
		moved[p.Partition] = true
		p.learnBounds(0, part.To)
		p.Offset = part.From
		r.update.Positions = append(r.update.Positions, p.Position)
		if p.state == idle {
			r.polling.idle--
			r.enqueue(p)
		}
	}
	r.rewinding = rewindState{}
	r.hasNews = true
}
