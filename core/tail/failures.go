package tail

import (
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// The pause of failed partitions doubles from minRetry to maxRetry.
const minRetry, maxRetry = 100 * time.Millisecond, time.Second

// failureState has one timer for all paused partitions, because each retry replaces the poll.
type failureState struct {
	count   int               // of partitions with an error
	paused  []model.Partition // until retryAt
	retryAt model.Mono
	delay   time.Duration
}

// isFinal reports whether neither a retry nor another node can help.
func (r *Reader) isFinal(err *model.Error) bool {
	switch err.Code {
	case model.InvalidArgument, model.NotFound, model.OutOfRange, model.PermissionDenied, model.Unauthenticated,
		model.Unimplemented:
		return true
	case model.DataLoss:
		// A reader that follows the topic goes on with the other partitions. One that stops at the end would hang.
		return r.cfg.StopAtEnd
	}
	return false
}

// stop ends the reader. An error that is not final tells the client to try another node.
func (r *Reader) stop(err *model.Error) {
	if !r.isFinal(err) && err.Code != model.Unavailable {
		err = model.Reasoned(model.Unavailable, model.ReasonNoLeader, minRetry, "%s", err.Message)
	}
	r.err = err
}

// markFailed records a partition's error, or stops the reader if it is final.
func (r *Reader) markFailed(p *partition, err *model.Error) {
	if r.isFinal(err) {
		r.stop(inPartition(p, err))
		return
	}
	if r.failures.count == 0 {
		r.hasNews = true
		r.lookup.at = 0 // it shows whether this node is at fault
	}
	if p.err == nil {
		r.failures.count++
	}
	p.err = err
}

func (r *Reader) markWorking(p *partition) {
	if p.err == nil {
		return
	}
	p.err = nil
	p.readFailed = false
	r.failures.count--
	if r.failures.count == 0 {
		r.failures.delay = 0
		r.hasNews = true
	}
}

func (r *Reader) pause(now model.Mono, p *partition) {
	f := &r.failures
	if len(f.paused) == 0 {
		f.delay = min(max(2*f.delay, minRetry), maxRetry)
		f.retryAt = now.Add(f.delay)
	}
	p.state = paused
	f.paused = append(f.paused, p.Partition)
}

// retryPaused leaves the retry to the poll, which tests any number of partitions in one call.
func (r *Reader) retryPaused(now model.Mono, e *Effects) {
	f := &r.failures
	if len(f.paused) == 0 || !e.isDue(now, f.retryAt) {
		return
	}
	for _, number := range f.paused {
		r.setIdle(&r.partitions[number])
	}
	f.paused = nil
}

// warning describes the first of the partitions that have failed.
func (r *Reader) warning() *model.Error {
	if r.failures.count == 0 {
		return nil
	}
	p := &r.partitions[slices.IndexFunc(r.partitions, func(p partition) bool { return p.err != nil })]
	warning := inPartition(p, p.err)
	warning.Code = model.Unavailable // even damaged data can be repaired
	if others := r.failures.count - 1; others > 0 {
		warning.Message += fmt.Sprintf(" (and %d more)", others)
	}
	return warning
}

// inPartition returns a copy of an error that names its partition.
func inPartition(p *partition, err *model.Error) *model.Error {
	named := *err
	named.Message = fmt.Sprintf("cannot read partition %d: %s", p.Partition, err.Message)
	return &named
}
