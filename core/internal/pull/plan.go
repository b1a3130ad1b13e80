package pull

import (
	"math"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// A read returns at least one batch, whatever its byte limit. Reading many partitions with
// large batches at once would load far more than a response holds, and overflow the send
// queues that also carry heartbeats. A pull therefore reads partitions in windows that are
// sized by the topic's recent batches.

// maxBatchSizes bounds batchSizes, which does not track the deletion of topics.
const maxBatchSizes = 20_000

// batchSizes holds what recent reads of each topic returned.
type batchSizes map[model.TopicID]readEstimate

type readEstimate struct {
	batchBytes   int // a decaying maximum
	messageBytes int // stored bytes per message in the latest read; 0: it was empty
	messages     int // in the latest read
}

func (s batchSizes) estimate(topic model.TopicID) readEstimate {
	if e, ok := s[topic]; ok {
		return e
	}
	return readEstimate{batchBytes: model.MaxMessageBytes}
}

// observe takes the result of a read from the given offset into account.
func (sizes *batchSizes) observe(topic model.TopicID, from model.Offset, views []batch.View) {
	if *sizes == nil {
		*sizes = batchSizes{}
	}
	s := *sizes
	if len(s) >= maxBatchSizes {
		clear(s)
	}
	e := readEstimate{batchBytes: max(s.estimate(topic).batchBytes*15/16, 1)}
	if len(views) > 0 {
		e.batchBytes = max(e.batchBytes, len(views[0]))
		e.messageBytes = len(views[0])/int(views[0].Count()) + 1
		e.messages = int(max(views[len(views)-1].Next(), from) - from)
	}
	s[topic] = e
}

// window returns how many partitions to read next. Windows subdivide blocks of maxPullPartitions.
// In a backlog, the first window has only as many partitions as are likely to fill the response.
func (r *round) window() int {
	n, e := maxPullPartitions-r.looked%maxPullPartitions, r.batchSizes.estimate(r.topic.ID)
	if limit := r.ReadBytes; limit > 0 {
		n = min(n, max(1, limit/e.batchBytes))
	}
	if r.looked == 0 && r.predictable(e) {
		n = min(n, int(r.messages-r.spare)/e.messages+2)
	}
	return n
}

// predictable reports whether the estimate tells how much this round has to read.
func (r *round) predictable(e readEstimate) bool {
	return e.messages > 0 && !r.granted.Replay && r.sub.Settings.Filter == ""
}

// expectedRead returns how many bytes probably hold the messages that the pull still wants.
func (r *round) expectedRead() uint64 {
	e := r.batchSizes.estimate(r.topic.ID)
	if !r.predictable(e) {
		return math.MaxUint32
	}
	return min(uint64(r.messages)*uint64(e.messageBytes)+2*uint64(e.batchBytes), math.MaxUint32)
}

// wantsNextWindow reports whether the current block has more windows and the response has room.
func (r *round) wantsNextWindow() bool {
	return r.looked%maxPullPartitions != 0 && r.messages > r.spare && !r.budget.full() && !r.budget.overflowed
}

// needsLongerRead reports whether a partition should be read further after a shortened read.
func (r *round) needsLongerRead(res *call.ReadResult) bool {
	if len(res.Run) < firstSharedRead/2 {
		return r.competes() // otherwise it probably reached the end
	}
	perRead := r.batchSizes.estimate(r.topic.ID).messages
	if !r.competes() || r.sub.Settings.KeyOrdered || len(r.ranges) == 0 || int(r.wanted) < 2*perRead {
		return true
	}
	// The outstanding reads probably return as much, and a few missing messages are not worth a read.
	return int(r.messages)-int(r.spare) > (r.left-1)*perRead+perRead/4
}
