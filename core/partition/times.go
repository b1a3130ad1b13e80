package partition

import (
	"github.com/tapedeck/tapedeck/core/assert"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/timeindex"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file connects core/internal/timeindex to the partition.

// usesLogAppendTime reports whether the topic's new batches get batch.StampLogAppendTime.
func usesLogAppendTime(h group.Host, topic model.TopicID) bool {
	t, ok := h.Catalog().TopicByID(topic)
	return ok && t.Settings.TimestampType == model.LogAppendTime
}

// stampTimes returns the batch.StampTimes that a leader stores with a batch.
func stampTimes(h group.Host, topic model.TopicID, v batch.View) batch.StampFlags {
	if usesLogAppendTime(h, topic) {
		return batch.StampLogAppendTime
	}
	times := v.StampFlags() & batch.StampTimes
	if v.HasLogAppendTime() {
		times = 0 // an earlier attempt, under the topic's former setting, has overwritten the gateway's bound
	}
	// Dead letters, scheduled and redriven messages pass no gateway that adds the bound.
	if times == 0 && v.StampFlags()&batch.StampVerified != 0 && v.Compression() == batch.None {
		times, _ = v.VerifyTimes(nil)
	}
	return times
}

// handleTimes needs no quorum: an outdated index has gaps, but no wrong bounds.
func (m *Machine) handleTimes(h group.Host, ref group.Ref, req call.Request) {
	if m.lead == nil {
		h.Reply(ref, nil, h.NotLeader())
		return
	}
	switch req := req.(type) {
	case *call.FindTimeSpan:
		largeBytes := uint64(m.cfg.Limits.SegmentBytes / 64)
		h.Reply(ref, m.st.times.Find(req, m.st.readStart(), largeBytes), nil)
	case *call.IndexTimeSpans:
		if len(req.Spans) == 0 || !timeindex.Valid(req.Spans) {
			h.Reply(ref, nil, model.Invalid("spans", "must ascend and must not be empty"))
			return
		}
		m.propose(h, nobody, command{kind: cmdIndexTimes, times: req.Spans})
		h.Reply(ref, &call.Done{}, nil)
	default:
		assert.That(false, "every request about the time index is answered")
	}
}
