package subscription

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// jobTimer divides the time from a delivery to its ack into the job and the wait in the consumer's buffer, which no
// client reports. It assumes that jobs take as long as before, unless an ack shows otherwise. A lease that gets longer
// from ack to ack is therefore a growing wait, and one that is always long is a long job.
type jobTimer struct {
	newest    model.Mono // the start of the latest lease that was settled
	settledAt model.Mono // of its first message
	job, wait time.Duration
}

// settled takes the ack or nack of a message that was delivered at since.
func (j *jobTimer) settled(now, since model.Mono) {
	if since < j.newest {
		return // a later delivery has overtaken it, so its job was a long one
	}
	held := now.Sub(since)
	// The other messages of a delivery say nothing new about the job, because they may have waited for its first.
	if since > j.newest {
		// If it has waited for a handler, it got one at the previous ack at the latest.
		atLeast := now.Sub(max(since, j.settledAt))
		j.job = min(max(j.job, atLeast), held)
		j.newest = since
		j.settledAt = now
	}
	j.wait = held - j.job
}

// JobTime estimates how much of the age of a partition's first leased message is due to its job. If the subscription
// keeps an order, a message can also wait in a buffer while later ones overtake it.
func (t *healthTracker) JobTime(now model.Mono, n model.Partition, keepsOrder bool) (job time.Duration) {
	p := &t.partitions[n]
	if p.First.Holder != 0 {
		job = max(0, now.Sub(p.First.Since)-t.jobs.wait)
	}
	if keepsOrder {
		job = min(job, 2*t.jobs.job)
	}
	// The messages behind a long job need time to follow it.
	return max(job, p.heldUp(now))
}
