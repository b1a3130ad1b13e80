package timeindex

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/work"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	readBytes = 1 << 20
	// jobBytes bounds the decompressed batches of one job. The first always fits.
	jobBytes = 4 << 20
	// A long lookup reports its bounds this often, so that a retry continues where it has timed out.
	reportEvery = time.Second
	// maxReportSpans bounds one IndexTimeSpans.
	maxReportSpans = 16
)

// Host is a gateway, on behalf of one request and one partition.
type Host interface {
	Now() model.Mono
	// Ask calls the partition. Unless the request ends first, then runs once.
	Ask(req call.Request, then func(call.Response, *model.Error))
	// Submit runs a job outside the step.
	Submit(j *work.Job)
	// Ended reports whether the request has been answered or canceled.
	Ended() bool
}

// Query is a lookup in one partition.
type Query struct {
	Host     Host
	Topic    model.TopicID
	Target   Target
	Deadline model.Mono
	// Done gets the offset, or the high watermark if no message matches, and the message's timestamp.
	Done func(found *call.Located, millis int64, err *model.Error)
}

// lookup runs a Query. It has one call or job in progress at a time, or waits for its turn to read.
type lookup struct {
	Query
	service *Service
	log     call.Located // the partition when the lookup began; later messages do not count
	match   *match
	// searched has the spans that a search for the highest timestamp has left, by offset.
	searched []call.Range

	span    call.FoundTimeSpan // that is being read
	cursor  model.Offset       // in span
	spanMax int64              // the highest timestamp that was read in span

	unreported []call.TimeSpan // of span
	reportAt   model.Mono
}

// ask runs then after a success, and ends the lookup after a failure.
func (l *lookup) ask(req call.Request, then func(call.Response)) {
	l.Host.Ask(req, func(resp call.Response, err *model.Error) {
		if err != nil {
			l.Done(nil, 0, err)
			return
		}
		then(resp)
	})
}

func (l *lookup) start() {
	l.ask(&call.Locate{Where: model.Start{Kind: model.StartLatest}}, func(resp call.Response) {
		l.log = *resp.(*call.Located)
		l.nextSpan()
	})
}

func (l *lookup) nextSpan() {
	req := &call.FindTimeSpan{From: l.log.LogStart, To: l.log.HighWatermark, AtLeast: l.Target.millis,
		Highest: l.Target.highest}
	if l.Target.highest {
		req.Skip = slices.Clone(l.searched)
	} else {
		req.From = max(req.From, l.span.To)
	}
	l.ask(req, func(resp call.Response) { l.beginSpan(resp.(*call.FoundTimeSpan)) })
}

func (l *lookup) beginSpan(span *call.FoundTimeSpan) {
	// Spans come by their bounds, and equal ones by offset. So if this one cannot do better, no other can.
	beaten := l.match != nil && span.Max == l.match.millis && span.From > l.match.offset
	if span.From == span.To || beaten {
		l.finish()
		return
	}
	l.span = *span
	l.cursor = span.From
	l.spanMax = math.MinInt64
	l.unreported = nil
	l.planReport()
	if span.Appended == 0 {
		l.advance()
		return
	}
	l.ask(&call.Locate{Where: model.Start{Kind: model.StartTime, Time: span.Appended}}, func(resp call.Response) {
		l.cursor = max(l.cursor, resp.(*call.Located).Offset)
		l.advance()
	})
}

// advance starts the next operation in the span.
func (l *lookup) advance() {
	hasFirst := l.match != nil && !l.Target.highest
	hasHighest := l.Target.highest && l.spanMax == l.span.Max
	spanDone := l.cursor >= l.span.To || hasFirst || hasHighest
	boundTooHigh := l.cursor >= l.span.To && l.spanMax < l.span.Max
	reportDue := len(l.unreported) >= maxReportSpans || l.Host.Now() >= l.reportAt
	if spanDone {
		reportDue = !l.span.Indexed || boundTooHigh
	}
	switch {
	case reportDue && len(l.unreported) > 0:
		l.report()
	case hasFirst:
		l.finish()
	case l.Host.Now() >= l.Deadline:
		l.timeOut()
	case spanDone:
		l.endSpan()
	default:
		l.service.enqueue(l)
	}
}

func (l *lookup) endSpan() {
	if l.Target.highest {
		l.searched = append(l.searched, call.Range{From: l.span.From, To: l.span.To})
		slices.SortFunc(l.searched, func(a, b call.Range) int { return cmp.Compare(a.From, b.From) })
	}
	l.nextSpan()
}

// planReport keeps the next report before the deadline, however close that is.
func (l *lookup) planReport() {
	now := l.Host.Now()
	l.reportAt = now.Add(min(reportEvery, l.Deadline.Sub(now)/2))
}

func (l *lookup) report() {
	req := &call.IndexTimeSpans{Spans: l.unreported}
	l.unreported = nil
	l.planReport()
	l.Host.Ask(req, func(call.Response, *model.Error) { l.advance() }) // the result does not depend on it
}

// read runs when it is the lookup's turn. Each path ends the turn.
func (l *lookup) read() {
	count := uint32(min(l.span.To-l.cursor, math.MaxUint32))
	req := &call.Read{Offset: l.cursor, MaxBytes: readBytes, MaxMessages: count, Unjoined: true}
	l.Host.Ask(req, func(resp call.Response, err *model.Error) {
		read, _ := resp.(*call.ReadResult)
		if err == nil && read.IsGap() {
			l.cursor = min(read.Next, l.span.To)
			l.service.release(l)
			l.advance()
			return
		}
		if err == nil {
			err = l.submit(read)
		}
		if err == nil {
			return
		}
		l.service.release(l)
		if err.Reason != model.ReasonOffsetTooOld {
			l.Done(nil, 0, err)
			return
		}
		l.cursor = err.Start
		l.log.LogStart = min(err.Start, l.log.HighWatermark)
		l.advance()
	})
}

// submit searches the batches of a read on a worker.
func (l *lookup) submit(read *call.ReadResult) *model.Error {
	views, err := read.Batches()
	if err != nil || len(views) == 0 {
		return model.Errorf(model.Unavailable, "offset %d is not readable yet; try again", l.cursor)
	}
	size := 0
	for i, v := range views {
		if i > 0 && size+v.ExpandedSize() > jobBytes {
			views = views[:i]
			break
		}
		if v.Compression() != batch.None && l.service.Unpack == nil {
			return model.Errorf(model.Unimplemented, "this node cannot decompress the batch at offset %d", v.Base())
		}
		size += v.ExpandedSize()
	}
	end := min(l.span.To, views[len(views)-1].Next())
	s := &scan{target: l.Target, unpack: l.service.Unpack, span: call.TimeSpan{From: l.cursor, To: end}}
	l.Host.Submit(&work.Job{Flow: work.Flow{Topic: l.Topic}, Bytes: size, Held: read.Size(), Canceled: l.Host.Ended,
		Run:  func() { s.run(views) },
		Done: func() { l.scanned(s) },
	})
	return nil
}

func (l *lookup) scanned(s *scan) {
	l.cursor = s.span.To
	l.spanMax = max(l.spanMax, s.span.Max)
	l.unreported = appendSpan(l.unreported, s.span, spanBytes)
	if m := s.match; m != nil {
		// Only a search for the highest timestamp has an earlier match, and m is at least as high.
		if l.match == nil || m.millis > l.match.millis || m.offset < l.match.offset {
			l.match = m
		}
		if l.Target.highest {
			l.Target.millis = m.millis
		}
	}
	l.service.release(l)
	l.advance()
}

func (l *lookup) finish() {
	found := l.log
	if l.match == nil {
		l.Done(&found, 0, nil)
		return
	}
	found.Offset = l.match.offset
	found.OldestTime = l.match.appendTime
	l.Done(&found, l.match.millis, nil)
}

func (l *lookup) timeOut() {
	err := model.Errorf(model.Unavailable, "the lookup by timestamp timed out at offset %d of %d; try again",
		l.cursor, l.log.HighWatermark)
	err.RetryAfter = 50 * time.Millisecond
	l.Done(nil, 0, err)
}
