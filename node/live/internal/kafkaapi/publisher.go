package kafkaapi

import (
	"context"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/kafkacodec"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

const maxTranscoders = 4

// publisher makes the attempts for one batch. Each converts it again, because the gateway keeps the bytes, and
// because a batch that waits for its next attempt then holds no more than its part of the request.
type publisher struct {
	*request
	*pendingAppend
	wide  model.Sequence // if not 0, it replaces the batch's sequence
	limit int            // of the decompressed records; it grows until they fit

	// The results:
	sequence model.Sequence // as in the Kafka batch
	invalid  *kafka.Error
	appended *call.PublishBatchResult
}

func (p *publisher) publish(ctx context.Context) *model.Error {
	deadline, _ := ctx.Deadline()
	return p.retryThrottled(deadline, func() *model.Error { return p.attempt(ctx) })
}

func (p *publisher) attempt(ctx context.Context) *model.Error {
	node := p.server.node
	if err := node.Guard.CheckPublishQuota(ctx); err != nil {
		return p.checkSession(err)
	}
	memory := node.Control.Conversions.Hold(engine.ClientOf(ctx))
	defer memory.Release()
	c, err := p.convert(ctx, memory)
	if err != nil || p.invalid != nil {
		return err
	}
	memory.Trim(cap(c.Batch))
	p.appended, err = submit[*call.PublishBatchResult](ctx, p.request, c, 0)
	return err
}

// convert checks the batch and gives it its stored form, once memory has room for that.
func (p *publisher) convert(ctx context.Context, memory *admission.Hold) (*call.PublishBatch, *model.Error) {
	codec, count, records := kafka.Outline(p.records)
	p.limit = max(p.limit, kafkacodec.ExpectedSize(codec, records))
	mayKeep := codec != kafka.Uncompressed
	// Two of this charge never fit, so the largest batches run one at a time. One still fits beside a client that
	// is held to half of the budget.
	maxCharge := p.server.node.Control.Conversions.Largest() / 16 * 9
	for {
		charge := min(kafka.ConversionBytes(codec, count, p.limit), maxCharge)
		if !memory.Await(ctx, charge, charge) {
			return nil, model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, 0,
				"this node had no memory to convert the batch in time")
		}
		var c *call.PublishBatch
		if isOversized := charge == maxCharge; isOversized {
			admission.TakeTurn(func() { c = p.encode(mayKeep) })
		} else {
			c = p.encode(mayKeep)
		}
		if p.invalid != kafkacodec.ErrAboveLimit {
			return c, nil
		}
		memory.Release() // waiting while holding some could deadlock
		p.limit, p.invalid = kafkacodec.NextLimit(p.limit), nil
	}
}

// encode keeps the producer's compression if it may, and if every consumer can read the batch.
func (p *publisher) encode(mayKeep bool) *call.PublishBatch {
	p.server.transcoders <- struct{}{}
	defer func() { <-p.server.transcoders }()
	decompressor := kafkacodec.Decompressor{Limit: p.limit}
	defer decompressor.Release()
	var b *kafka.Batch
	if b, p.invalid = kafka.DecodeBatch(p.records, decompressor.Decompress); p.invalid != nil {
		return nil
	}
	p.sequence, b.Sequence = b.Sequence, max(b.Sequence, p.wide)
	b.Oldest = p.oldest
	compression, pack := nativeCompression(b.Compression)
	_, _, records := kafka.Outline(p.records)
	if mayKeep && !b.Padded && kafkacodec.IsPortable(b.Compression, records, b.RecordsBytes) {
		compression, pack = batch.Kafka, nil
	}
	c := b.Publish(p.topic.name, model.Partition(p.partition), compression, pack)
	c.TopicID = p.topic.id
	if len(c.Batch) > model.MaxLargeRequestBytes {
		p.invalid = kafka.Errorf(kafka.MessageTooLarge, "the batch takes %d bytes when stored", len(c.Batch))
	}
	return c
}
