package gateway

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/work"
	"github.com/tapedeck/tapedeck/core/model"
)

// messageCost is the fixed cost of validating and routing a message, expressed in bytes.
const messageCost = 128

// encodedBatch is the part of a publish that goes to one partition.
type encodedBatch struct {
	partition model.Partition
	indexes   []int // of its messages in the request
	batch     batch.View
	times     batch.StampFlags
	ids       batch.IDList
}

func (rq *request) ended() bool { return rq.done }

// encode validates the messages with the given indexes (nil: all) and encodes one batch
// per partition. Only small requests are encoded in the current step.
func (g *Gateway) encode(rq *request, c *call.Publish, t *model.Topic, indexes []int,
	then func([]encodedBatch, *model.Error)) {
	size := messageCost * len(c.Messages)
	for i := 0; i < len(c.Messages) && size < model.MaxLargeRequestBytes; i++ {
		size += c.Messages[i].Size()
	}
	var batches []encodedBatch
	var err *model.Error
	topic, keyless := *t, g.keyless(t)
	g.h.Submit(&work.Job{
		Flow: work.Flow{Topic: t.ID, Publish: true}, Bytes: size, Inline: size <= work.InlineBytes, Canceled: rq.ended,
		Run: func() { batches, err = encodeBatches(c, &topic, keyless, indexes) },
		Done: func() {
			hasIDs := false
			for _, b := range batches {
				g.stampVerified(b.batch, b.times)
				hasIDs = hasIDs || len(b.ids) > 0
			}
			requestHost{g, rq}.allowIDs(hasIDs, func() { then(batches, err) })
		},
	})
}

func encodeBatches(c *call.Publish, t *model.Topic, keyless model.Partition, indexes []int) (
	[]encodedBatch, *model.Error) {
	if indexes == nil {
		err := cmp.Or(checkMessages(c.Messages, maxMessage(t)), checkKeys("messages", c.Messages, t), checkPlacement(c, t))
		if err != nil {
			return nil, err
		}
		indexes = make([]int, len(c.Messages))
		for i := range indexes {
			indexes[i] = i
		}
	}
	parts, err := split(c, t, keyless, indexes)
	if err != nil {
		return nil, err
	}
	out := make([]encodedBatch, 0, len(parts))
	for _, partition := range slices.Sorted(maps.Keys(parts)) {
		o := batch.Options{Producer: c.Producer, Epoch: c.Epoch, Sequence: c.Sequence}
		messages := make([]batch.Message, len(parts[partition]))
		for i, at := range parts[partition] {
			if messages[i] = c.Messages[at]; !c.HasPartition && len(messages[i].PlacementKey()) > 0 {
				o.MapVersion = t.MapVersion
			}
		}
		v := batch.Encode(messages, o)
		ids := batch.IDsOf(messages)
		if err := cmp.Or(checkBatchSize(v, t), checkIDCount(ids)); err != nil {
			return nil, err
		}
		out = append(out, encodedBatch{partition, parts[partition], v, batch.TimesOf(messages), ids})
	}
	return out, nil
}

func checkBatchSize(v batch.View, t *model.Topic) *model.Error {
	if limit := model.RequestLimit(maxMessage(t)); len(v) > limit {
		return model.Invalid("batch", "has %d bytes; at most %d are allowed", len(v), limit)
	}
	return nil
}

// checkMessageSizes calls then if no message of a client's batch exceeds the topic's limit.
func (g *Gateway) checkMessageSizes(rq *request, v batch.View, t *model.Topic, then func()) {
	limit := maxMessage(t)
	if v.FitsSizeLimit(limit) {
		then()
		return
	}
	var err *model.Error
	unpack := g.cfg.Unpack
	g.h.Submit(&work.Job{
		Flow: work.Flow{Topic: t.ID, Publish: true}, Bytes: v.ExpandedSize(), Canceled: rq.ended,
		Inline: v.Compression() == batch.None && len(v) <= work.InlineBytes,
		Run:    func() { err = v.CheckSizes("batch", limit, unpack) },
		Done: func() {
			if err != nil {
				g.reply(rq, nil, err)
				return
			}
			then()
		},
	})
}

func checkMessages(messages []batch.Message, maxBytes int) *model.Error {
	total := 0
	for i := range messages {
		m := &messages[i]
		if m.Check("", maxBytes) != nil { // formatting the field name costs more than the check
			return m.Check(fmt.Sprintf("messages[%d]", i), maxBytes)
		}
		total += m.Size()
	}
	if total > model.RequestLimit(maxBytes) {
		return model.Invalid("messages", "total %d bytes; at most %d are allowed: send fewer per request",
			total, model.RequestLimit(maxBytes))
	}
	return nil
}

// verify calls then if consumers can decode a client's batch, and refuses the request
// otherwise. It replaces the client's stamp.
func (g *Gateway) verify(rq *request, c *call.PublishBatch, t *model.Topic, then func()) {
	v := batch.View(c.Batch)
	switch {
	case c.Verified:
		g.stampVerified(v, c.Times)
		then()
		return
	case !g.canVerify(v):
		v.Stamp(0, 0)
		then()
		return
	}
	var times batch.StampFlags
	var err error
	unpack := g.cfg.Unpack
	g.h.Submit(&work.Job{
		Flow: work.Flow{Topic: t.ID, Publish: true}, Bytes: v.ExpandedSize(), Canceled: rq.ended,
		Inline: v.Compression() == batch.None && len(v) <= work.InlineBytes,
		Run:    func() { times, err = v.VerifyTimes(unpack) },
		Done: func() {
			if err != nil {
				g.reply(rq, nil, model.Invalid("batch", "cannot be decoded: %v", err))
				return
			}
			g.stampVerified(v, times)
			then()
		},
	})
}

// stampVerified replaces the stamp of a batch that can be decoded.
func (g *Gateway) stampVerified(v batch.View, times batch.StampFlags) {
	v.StampWith(0, 0, batch.StampVerified|times&batch.StampTimes)
}

// canVerify reports whether this gateway can decode the batch's body.
func (g *Gateway) canVerify(v batch.View) bool {
	return v.Compression() == batch.None || g.cfg.Unpack != nil
}
