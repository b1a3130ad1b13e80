package tail

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	pollWait = time.Second
	// pollTimeout is when a partition whose leader does not respond counts as failed.
	pollTimeout = pollWait + 2*time.Second
	// readGrace is how long the next poll waits for the reads that the last one caused. Most end sooner, and their
	// partitions then need no poll of their own.
	readGrace = 20 * time.Millisecond
	// A poll that lacks an idle partition is replaced, but not before a certain age. That age doubles while no poll
	// completes, so that distant leaders get the time to respond.
	minPollAge, maxPollAge = 20 * time.Millisecond, time.Second
)

// pollState waits for the idle partitions, in one call at a time.
type pollState struct {
	call         *Call // in progress, or nil
	idle         int   // partitions
	isIncomplete bool  // a partition has become idle since the call began
	began, ended model.Mono
	minAge       time.Duration
	notBefore    model.Mono // of the next call
}

func (r *Reader) watch(now model.Mono, e *Effects) {
	w := &r.polling
	if w.call != nil {
		if !w.isIncomplete || !e.isDue(now, w.began.Add(w.minAge)) {
			return
		}
		e.Cancel = w.call
		w.minAge = min(2*w.minAge, maxPollAge)
		r.startPoll(now, e)
		return
	}
	at := w.notBefore
	if r.reading.inProgress > 0 {
		at = max(at, w.ended.Add(readGrace))
	}
	if w.idle > 0 && e.isDue(now, at) {
		w.minAge = minPollAge
		r.startPoll(now, e)
	}
}

func (r *Reader) startPoll(now model.Mono, e *Effects) {
	w := &r.polling
	request := &call.LocatePartitions{Poll: true, Wait: pollWait, Positions: make([]call.Position, 0, w.idle)}
	for i := range r.partitions {
		p := &r.partitions[i]
		if p.state != idle {
			continue
		}
		position := r.callPosition(p, model.Start{Kind: model.StartLatest})
		if p.err == nil { // otherwise the result must show that the partition works again
			position.Known = call.KnownLog{Topic: r.cfg.TopicID, Start: p.logStart, End: p.Offset}
		}
		request.Positions = append(request.Positions, position)
	}
	w.call = e.start(request, pollTimeout)
	w.began = now
	w.isIncomplete = false
}

func (r *Reader) pollDone(now model.Mono, result call.ClientResult, err *model.Error) {
	w := &r.polling
	asked := w.call.Request.(*call.LocatePartitions).Positions
	w.call = nil
	w.ended = now
	if err != nil {
		w.notBefore = now.Add(max(minRetry, err.RetryAfter))
		if err.Reason != model.ReasonThrottled {
			r.stop(err)
		}
		return
	}
	idleBefore := w.idle
	isComplete := true
	for _, found := range r.inTurn(result) {
		isComplete = isComplete && found.Located != nil
		r.polled(now, &r.partitions[asked[found.Index].Partition], found)
	}
	if isComplete {
		r.lookup.noteSuccess(now)
	}
	if hadNoNews := w.idle == idleBefore; hadNoNews {
		w.notBefore = w.began.Add(minRetry) // a gateway that does not wait must not cause a busy loop
	}
}

func (r *Reader) polled(now model.Mono, p *partition, found *call.LocatedPosition) {
	switch {
	case found.Err != nil:
		r.polling.idle--
		r.markFailed(p, found.Err)
		r.pause(now, p)
	case found.Located == nil: // its leader was slower than another partition's message
	case found.HighWatermark == p.Offset:
		p.learnBounds(found.LogStart, found.HighWatermark)
		r.markWorking(p)
	default:
		// The read also decides about an offset outside the bounds.
		p.learnBounds(found.LogStart, found.HighWatermark)
		r.polling.idle--
		r.enqueue(p)
	}
}
