package gateway

import (
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/work"
	"github.com/tapedeck/tapedeck/core/model"
)

// allowIDs calls then, unless a request has IDs before the cluster version that deduplicates them.
func (g *Gateway) allowIDs(rq *request, hasIDs bool, then func()) {
	if !hasIDs {
		then()
		return
	}
	g.requireFeature(rq, call.MessageIDs, then)
}

func checkIDCount(ids batch.IDList) *model.Error {
	if ids.Len() > model.MaxBatchIDs {
		return model.Invalid("messages", "has %d IDs for one partition; at most %d are allowed: send fewer per request",
			ids.Len(), model.MaxBatchIDs)
	}
	return nil
}

// findIDs passes the IDs of a client's batch to then, if the client asks for deduplication.
func (g *Gateway) findIDs(rq *request, c *call.PublishBatch, t *model.Topic, then func(batch.IDList)) {
	if !c.Deduplicate {
		then(nil)
		return
	}
	var ids batch.IDList
	var err error
	v, unpack := batch.View(c.Batch), g.cfg.Unpack
	// If it has repeats, it is stored without compression.
	if size, limit := v.ExpandedSize(), model.RequestLimit(maxMessage(t)); size > limit {
		g.reply(rq, nil, model.Invalid("batch", "has IDs and %d bytes before compression; at most %d are allowed", size, limit))
		return
	}
	g.h.Submit(&work.Job{
		Flow: work.Flow{Topic: t.ID, Publish: true}, Bytes: v.ExpandedSize(), Canceled: rq.ended,
		Inline: v.Compression() == batch.None && len(v) <= work.InlineBytes,
		Run:    func() { ids, err = v.IDs(unpack) },
		Done: func() {
			if err != nil {
				g.reply(rq, nil, model.Invalid("batch", "cannot be decoded: %v", err))
			} else if tooMany := checkIDCount(ids); tooMany != nil {
				g.reply(rq, nil, tooMany)
			} else {
				g.allowIDs(rq, true, func() { then(ids) })
			}
		},
	})
}

// decompress passes an uncompressed copy of a verified batch to then.
func (g *Gateway) decompress(rq *request, t *model.Topic, v batch.View, then func(batch.View)) {
	var raw batch.View
	var err error
	unpack := g.cfg.Unpack
	g.h.Submit(&work.Job{
		Flow: work.Flow{Topic: t.ID, Publish: true}, Bytes: v.ExpandedSize(), Canceled: rq.ended,
		Run: func() { raw, err = v.Decompressed(unpack) },
		Done: func() {
			if err != nil {
				g.reply(rq, nil, model.Invalid("batch", "cannot be decoded: %v", err))
				return
			}
			then(raw)
		},
	})
}
