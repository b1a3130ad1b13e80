package tail

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// End is the offset that a reader must reach in a partition to have caught up.
type End struct {
	Partition model.Partition
	Offset    model.Offset
}

// endState finds the ends, and notices when the reader has reached them. They come from a fresh lookup and from
// leaders that a quorum has confirmed. The bounds in polls and reads will not do, because they can be too low.
type endState struct {
	call     *Call // in progress, or nil
	at       model.Mono
	left     int // partitions whose end is unknown
	reached  int // the partitions below this number have reached their ends
	caughtUp bool
}

func (c *Config) watchesEnd() bool { return c.ReportCaughtUp || c.StopAtEnd }

// mustFindEnds reports whether no earlier reader has found them.
func (c *Config) mustFindEnds() bool { return c.watchesEnd() && len(c.Ends) == 0 }

// initEnds follows the first lookup. A partition that is added later has the end 0.
func (r *Reader) initEnds() {
	for _, given := range r.cfg.Ends {
		r.partitions[given.Partition].end = given.Offset
	}
	if r.cfg.mustFindEnds() {
		r.ends.left = len(r.partitions)
		for i := range r.partitions {
			r.partitions[i].needsEnd = true
		}
	}
	r.cfg.Ends = nil
}

// findEnds asks for the ends of the partitions that start at an offset. The others get theirs when they are located.
func (r *Reader) findEnds(now model.Mono, e *Effects) {
	s := &r.ends
	if s.left == 0 || s.call != nil || !e.isDue(now, s.at) {
		return
	}
	request := &call.LocatePartitions{}
	for i := range r.partitions {
		if p := &r.partitions[i]; p.needsEnd && !p.AtTime {
			request.Positions = append(request.Positions, r.callPosition(p, model.Start{Kind: model.StartLatest}))
		}
	}
	if len(request.Positions) > 0 {
		s.call = e.start(request, locateTimeout)
	}
}

func (r *Reader) findEndsDone(now model.Mono, result call.ClientResult, err *model.Error) {
	s := &r.ends
	asked := s.call.Request.(*call.LocatePartitions).Positions
	s.call = nil
	s.at = now.Add(maxRetry / 2)
	if err != nil {
		if r.isFinal(err) {
			r.stop(err)
		}
		return
	}
	// The poll reports a partition that is unavailable.
	for _, found := range r.inTurn(result) {
		position := &asked[found.Index]
		if found.Err == nil && r.checkInLog(position, found.Located) {
			r.learnEnd(&r.partitions[position.Partition], found.HighWatermark)
		}
	}
}

// checkInLog stops the reader if a position is beyond the confirmed end of its log. It would otherwise count as
// caught up.
func (r *Reader) checkInLog(position *call.Position, log *call.Located) bool {
	if position.Offset <= log.LastPosition() {
		return true
	}
	err := model.Reasoned(model.OutOfRange, model.ReasonOffsetTooNew, 0,
		"offset %d is beyond the end of the log; the partition holds [%d, %d)",
		position.Offset, log.LogStart, log.HighWatermark)
	err.Start, err.End = log.LogStart, log.HighWatermark
	r.stop(inPartition(&r.partitions[position.Partition], err))
	return false
}

func (r *Reader) learnEnd(p *partition, end model.Offset) {
	if !p.needsEnd {
		return
	}
	p.needsEnd = false
	p.end = end
	r.ends.left--
	if r.ends.left > 0 {
		return
	}
	r.hasNews = true
	for i := range r.partitions {
		r.update.Ends = append(r.update.Ends, End{Partition: model.Partition(i), Offset: r.partitions[i].end})
	}
}

func (p *partition) hasReachedEnd() bool { return !p.needsEnd && !p.AtTime && p.Offset >= p.end }

// isFinished reports whether the reader wants no more messages of a partition.
func (r *Reader) isFinished(p *partition) bool { return r.cfg.StopAtEnd && p.hasReachedEnd() }

// readLimit returns the offset after the last message that the reader takes from a read.
func (r *Reader) readLimit(p *partition, read *call.FetchResult) model.Offset {
	if r.cfg.StopAtEnd && !p.needsEnd {
		return min(read.Next, p.end)
	}
	return read.Next
}

func (r *Reader) noticeCaughtUp() {
	s := &r.ends
	if !r.cfg.watchesEnd() || s.caughtUp {
		return
	}
	for s.reached < len(r.partitions) && r.partitions[s.reached].hasReachedEnd() {
		s.reached++
	}
	if s.reached == len(r.partitions) {
		s.caughtUp = true
		r.hasNews = true
	}
}
