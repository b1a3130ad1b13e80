package gateway

import (
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
)

// A read returns at least one batch, whatever its byte limit. Reading many partitions with
// large batches at once would load far more than a response holds, and overflow the send
// queues that also carry heartbeats. A pull therefore reads partitions in windows that are
// sized by the topic's recent batches.

// maxBatchSizes bounds batchSizes, which does not track the deletion of topics.
const maxBatchSizes = 20_000

// batchSizes estimates the size of each topic's batches as a decaying maximum.
type batchSizes map[model.TopicID]int

func (s batchSizes) estimate(topic model.TopicID) int {
	if size, ok := s[topic]; ok {
		return size
	}
	return model.MaxMessageBytes
}

// observe takes the result of a read into account.
func (s batchSizes) observe(topic model.TopicID, run []byte) {
	if len(s) >= maxBatchSizes {
		clear(s)
	}
	size := 0
	if len(run) > 0 {
		size, _ = batch.SizeOf(run) // 0 if it is damaged
	}
	s[topic] = max(size, s.estimate(topic)*15/16, 1)
}

// window returns how many partitions to read next. Windows subdivide blocks of maxPullPartitions.
func (p *pulling) window() int {
	n := maxPullPartitions - p.looked%maxPullPartitions
	if limit := p.g.cfg.ReadBytes; limit > 0 {
		n = min(n, max(1, limit/p.g.batchSizes.estimate(p.topic.ID)))
	}
	return n
}

// wantsNextWindow reports whether the current block has more windows and the response has room.
func (p *pulling) wantsNextWindow() bool {
	return p.looked%maxPullPartitions != 0 && p.messages > p.spare && !p.budget.full() && !p.budget.overflowed
}
