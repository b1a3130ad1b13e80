package tail

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/deadletter"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	maxReads = 4
	// maxRetriedReads of them are in partitions whose last read failed. Such a read is likely to hang again.
	maxRetriedReads = 2
	readTimeout     = 30 * time.Second
	// firstReadBytes lets the first messages cross a slow link soon. The limit doubles with each read.
	firstReadBytes = 128 << 10
)

// readState reads the partitions that have messages, in turns.
type readState struct {
	queue      []model.Partition
	inProgress int
	retried    int // of inProgress; see maxRetriedReads
	postponed  int // partitions
	notBefore  model.Mono
	maxBytes   uint32 // of a read; see firstReadBytes
}

func (s *readState) hasRoom() bool {
	// Concurrent reads compete for a quota or a slow consumer, and the same partition could lose every time.
	isSerial := s.postponed > 0
	if isSerial && s.inProgress > s.retried {
		return false
	}
	return s.inProgress < maxReads
}

func (r *Reader) read(now model.Mono, e *Effects) {
	s := &r.reading
	if len(s.queue) == 0 || !e.isDue(now, s.notBefore) {
		return
	}
	mayStart := func(number model.Partition) bool {
		return !r.partitions[number].readFailed || s.retried < maxRetriedReads
	}
	for s.hasRoom() {
		i := slices.IndexFunc(s.queue, mayStart)
		if i < 0 {
			return
		}
		p := &r.partitions[s.queue[i]]
		s.queue = slices.Delete(s.queue, i, i+1)
		if r.isFinished(p) {
			r.clearPostponed(p)
			r.finish(p)
			continue
		}
		p.state = reading
		s.inProgress++
		if p.readFailed {
			s.retried++
		}
		e.start(r.fetch(p.Partition, p.Offset, r.cfg.MaxMessages, min(s.maxBytes, r.cfg.MaxBytes)), readTimeout)
	}
}

func (r *Reader) fetch(number model.Partition, offset model.Offset, maxMessages, maxBytes uint32) *call.Fetch {
	return &call.Fetch{Topic: r.cfg.Topic, TopicID: r.cfg.TopicID, Partition: number, Offset: offset,
		MaxMessages: maxMessages, MaxBytes: maxBytes, Filter: r.cfg.Filter, Unpacked: true, Unconfirmed: true}
}

func (r *Reader) finish(p *partition) {
	p.state = finished
	r.markWorking(p)
}

func (r *Reader) endRead(p *partition) {
	s := &r.reading
	s.inProgress--
	if p.readFailed {
		s.retried--
	}
	r.clearPostponed(p)
}

func (r *Reader) clearPostponed(p *partition) {
	if p.postponed {
		p.postponed = false
		r.reading.postponed--
	}
}

// Postpone ends a read without its outcome. No read starts during the delay, and this one keeps its turn.
func (r *Reader) Postpone(now model.Mono, c *Call, delay time.Duration) {
	if r.isRewinding() {
		r.rewinding.postpone(now, delay)
		return
	}
	r.postpone(now, &r.partitions[c.Request.(*call.Fetch).Partition], delay)
}

func (r *Reader) postpone(now model.Mono, p *partition, delay time.Duration) {
	r.endRead(p)
	s := &r.reading
	p.state = queued
	p.postponed = true
	s.postponed++
	s.queue = slices.Insert(s.queue, 0, p.Partition)
	s.notBefore = max(s.notBefore, now.Add(delay))
}

func exceedsQuota(err *model.Error) bool {
	return err != nil && err.Reason == model.ReasonThrottled && err.Field != ""
}

func (r *Reader) readDone(now model.Mono, p *partition, result call.ClientResult, err *model.Error) {
	if exceedsQuota(err) {
		r.postpone(now, p, err.RetryAfter)
		return
	}
	r.endRead(p)
	switch {
	case r.isFinished(p): // its end was found during the read
		r.finish(p)
	case err == nil:
		r.lookup.noteSuccess(now)
		r.deliver(now, p, result.(*call.FetchResult))
	case err.Reason == model.ReasonOffsetTooOld && err.Start > p.Offset:
		r.update.Skipped = append(r.update.Skipped, call.Range{Partition: p.Partition, From: p.Offset, To: err.Start})
		p.learnBounds(err.Start, err.End)
		r.advance(p, err.Start)
	default:
		r.failRead(now, p, err)
	}
}

func (r *Reader) failRead(now model.Mono, p *partition, err *model.Error) {
	if p.err == nil {
		// The queue may hold many partitions of the same failed node. A poll finds them all at once, whereas each of
		// their reads would have to time out.
		r.pollQueued()
	}
	r.markFailed(p, err)
	p.readFailed = true
	r.pause(now, p)
}

func (r *Reader) pollQueued() {
	s := &r.reading
	for _, number := range s.queue {
		p := &r.partitions[number]
		r.clearPostponed(p)
		r.setIdle(p)
	}
	s.queue = nil
}

func (r *Reader) deliver(now model.Mono, p *partition, read *call.FetchResult) {
	if read.Next <= p.Offset { // a deposed leader lacks the messages that its successor has announced
		r.pause(now, p)
		return
	}
	r.reading.maxBytes = min(2*r.reading.maxBytes, r.cfg.MaxBytes)
	limit := r.readLimit(p, read)
	r.update.Ranges = append(r.update.Ranges, wantedRanges(p.Partition, read, limit)...)
	p.learnBounds(read.LogStart, read.HighWatermark)
	r.advance(p, limit)
}

// wantedRanges returns the parts of a read below limit that the filter passes, each with the batches that overlap it.
func wantedRanges(number model.Partition, read *call.FetchResult, limit model.Offset) (ranges []call.PulledRange) {
	batches := deadletter.WithoutPrivate(read.Batches)
	add := func(from, to model.Offset) {
		for len(batches) > 0 && batches[0].Next() <= from {
			batches = batches[1:]
		}
		count := slices.IndexFunc(batches, func(v batch.View) bool { return v.Base() >= to })
		if count < 0 {
			count = len(batches)
		}
		if from < to && count > 0 {
			ranges = append(ranges, call.PulledRange{
				Range: call.Range{Partition: number, From: from, To: to}, Batches: batches[:count]})
		}
	}
	from := read.Offset
	for _, excluded := range read.Filtered {
		add(from, min(excluded.From, limit))
		from = excluded.To
	}
	add(from, limit)
	return ranges
}
