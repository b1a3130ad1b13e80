package gateway

import (
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/work"
	"github.com/tapedeck/tapedeck/core/model"
)

// allowIDs calls then, unless the request has IDs before the cluster version that deduplicates them.
func (h requestHost) allowIDs(hasIDs bool, then func()) {
	if !hasIDs {
		then()
		return
	}
	h.g.requireFeature(h.rq, call.MessageIDs, then)
}

func checkIDCount(ids batch.IDList) *model.Error {
	if ids.Len() > model.MaxBatchIDs {
		return model.Invalid("messages", "has %d IDs for one partition; at most %d are allowed: send fewer per request",
			ids.Len(), model.MaxBatchIDs)
	}
	return nil
}

// batchAppend takes a client's verified batch to its partition, together with its IDs.
type batchAppend struct {
	requestHost
	asked *call.PublishBatch
	topic *model.Topic
}

func (a batchAppend) start() {
	v := batch.View(a.asked.Batch)
	if !a.asked.Deduplicate {
		a.send(v, nil)
		return
	}
	// If it has repeats, it is stored without compression.
	if limit := model.RequestLimit(maxMessage(a.topic)); v.ExpandedSize() > limit {
		a.Reply(nil, model.Invalid("batch", "has IDs and %d bytes before compression; at most %d are allowed",
			v.ExpandedSize(), limit))
		return
	}
	var ids batch.IDList
	findIDs := func(unpack batch.Unpack) (err error) {
		ids, err = v.IDs(unpack)
		return err
	}
	a.decode(v, findIDs, func() {
		if err := checkIDCount(ids); err != nil {
			a.Reply(nil, err)
			return
		}
		a.allowIDs(true, func() { a.send(v, ids) })
	})
}

func (a batchAppend) send(v batch.View, ids batch.IDList) {
	req := &call.Append{Batch: v, Start: a.asked.Start, IDs: ids}
	a.g.ask(a.rq, a.topic.Partitions[a.asked.Partition], req, 0, func(resp call.Response, err *model.Error) {
		switch {
		case err == nil:
			r := resp.(*call.Appended)
			a.Reply(&call.PublishBatchResult{Base: r.Base, AppendTime: r.AppendTime, Duplicate: r.Duplicate,
				LogAppendTime: r.LogAppendTime, Repeats: r.Repeats}, nil)
		case err.Reason == call.ReasonDecompress:
			a.sendDecompressed(v, ids)
		default:
			a.Reply(nil, err)
		}
	})
}

func (a batchAppend) sendDecompressed(v batch.View, ids batch.IDList) {
	var raw batch.View
	decompress := func(unpack batch.Unpack) (err error) {
		raw, err = v.Decompressed(unpack)
		return err
	}
	a.decode(v, decompress, func() { a.send(raw, ids) })
}

// decode runs a job that reads the batch's body, and calls then unless the job fails.
func (a batchAppend) decode(v batch.View, run func(batch.Unpack) error, then func()) {
	var err error
	unpack := a.g.cfg.Unpack
	a.g.h.Submit(&work.Job{
		Flow: work.Flow{Topic: a.topic.ID, Publish: true}, Bytes: v.ExpandedSize(), Canceled: a.rq.ended,
		Inline: v.Compression() == batch.None && len(v) <= work.InlineBytes,
		Run:    func() { err = run(unpack) },
		Done: func() {
			if err != nil {
				a.Reply(nil, model.Invalid("batch", "cannot be decoded: %v", err))
				return
			}
			then()
		},
	})
}
