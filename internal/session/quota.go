package session

import "github.com/tapedeck/tapedeck/core/model"

// publishQuota is the Field of a THROTTLED error that the publish quota caused.
const publishQuota = "publish_quota"

// throttledSince returns the start time of the oldest batch that waits for the publish quota, or Never.
// Newer batches must wait for it: partitions share the quota, and would use it up during its backoff.
func (p *Producer) throttledSince() model.Mono {
	since := model.Never
	for _, part := range p.order {
		if b := part.oldest(); b != nil && b.lastErr != nil && b.lastErr.Field == publishQuota && !part.resetting {
			since = min(since, b.since)
		}
	}
	return since
}
