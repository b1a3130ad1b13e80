package services

import (
	"cmp"
	"context"
	"math"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/deadletter"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/clientinfo"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// pubsub serves PubSubService: each call is decoded, taken through the shard and
// its answer encoded.
type pubsub struct{ *Dispatcher }

// Publish implements PubSubService.
func (n pubsub) Publish(ctx context.Context, req *tapedeckv1.PublishRequest) (*tapedeckv1.PublishResponse, error) {
	return translate(ctx, n.Dispatcher, req, toPublish, n.fromPublish)
}

// PublishBatch implements PubSubService.
func (n pubsub) PublishBatch(
	ctx context.Context, req *tapedeckv1.PublishBatchRequest,
) (*tapedeckv1.PublishBatchResponse, error) {
	r, err := askFor[*call.PublishBatchResult](ctx, n.Dispatcher, preverify(toPublishBatch(req)))
	if err != nil {
		return nil, err
	}
	out := &tapedeckv1.PublishBatchResponse{Base: uint64(r.Base), AppendTime: wall(r.AppendTime), Duplicate: r.Duplicate}
	for _, repeat := range r.Repeats {
		out.Repeats = append(out.Repeats, &tapedeckv1.RepeatedMessage{Index: repeat.Index, Offset: uint64(repeat.Offset)})
	}
	return out, nil
}

// Fetch implements PubSubService.
func (n pubsub) Fetch(ctx context.Context, req *tapedeckv1.FetchRequest) (*tapedeckv1.FetchResponse, error) {
	wait, failure := duration("wait", req.GetWait())
	if failure != nil {
		return nil, n.WireError(failure)
	}
	wait = engine.BoundWait(ctx, wait)
	maxMessages := req.GetMaxMessages()
	if !req.GetRawBatches() { // 0 means no limit
		maxMessages = n.Control.MessageLimit(admission.Decoded, cmp.Or(maxMessages, math.MaxUint32))
	}
	keepsPrivate := req.GetRawBatches() || req.GetPrivateCopies()
	r, err := n.fetch(ctx, keepsPrivate, &call.Fetch{
		Topic: req.GetTopic(), Partition: model.Partition(req.GetPartition()), Offset: model.Offset(req.GetOffset()),
		MaxMessages: maxMessages,
		MaxBytes:    n.Control.ReadLimit(ctx, req.GetMaxBytes()), Wait: wait,
		NoForward: req.GetNoForward(), Unpacked: !req.GetRawBatches(), KafkaBatches: formOf(req) == admission.RawOrKafka,
	})
	if err != nil {
		return nil, err
	}
	ranges := []call.PulledRange{{Range: call.Range{From: r.Offset, To: r.Next}, Batches: r.Batches}}
	res, failure := admission.WithSlot(ctx, n.Control, formOf(req), ranges,
		func() (*tapedeckv1.FetchResponse, *model.Error) { return n.fromFetch(req, r) })
	return res, n.WireError(failure)
}

// fetch reads on past private copies, because clients take a response without messages for the end of the log.
func (n pubsub) fetch(ctx context.Context, keepsPrivate bool, c *call.Fetch) (*call.FetchResult, error) {
	for {
		r, err := askFor[*call.FetchResult](ctx, n.Dispatcher, c)
		if err != nil || keepsPrivate || len(r.Batches) == 0 {
			return r, err
		}
		end := r.Batches[len(r.Batches)-1].Next()
		r.Batches = deadletter.WithoutPrivate(r.Batches)
		if len(r.Batches) > 0 {
			return r, nil
		}
		r.Next = max(r.Next, end) // a batch is private as a whole
		if r.Next >= r.HighWatermark {
			return r, nil
		}
		next := *c
		next.Offset = r.Next
		c = &next
	}
}

// Pull implements PubSubService.
func (n pubsub) Pull(ctx context.Context, req *tapedeckv1.PullRequest) (*tapedeckv1.PullResponse, error) {
	wait, failure := duration("wait", req.GetWait())
	started, badStart := moment("started", req.GetStarted())
	if failure = cmp.Or(failure, badStart); failure != nil {
		return nil, n.WireError(failure)
	}
	wait = engine.BoundWait(ctx, wait)
	r, err := askFor[*call.PullResult](ctx, n.Dispatcher, &call.Pull{
		Subscription: req.GetSubscription(), Member: model.MemberID(req.GetMember()), Static: req.GetStatic(),
		PullSequence: req.GetPullSequence(), MaxMessages: n.Control.MessageLimit(formOf(req), req.GetMaxMessages()),
		MaxBytes: n.Control.ReadLimit(ctx, req.GetMaxBytes()),
		Wait:     wait, Started: started, Unpacked: !req.GetRawBatches(), Rack: req.GetRack(), Ahead: req.GetAhead(),
		KafkaBatches: formOf(req) == admission.RawOrKafka, FlowControl: toFlowControl(req.GetFlowControl()),
		Client: clientinfo.Of(ctx),
	})
	if err != nil {
		return nil, err
	}
	return n.pullResponse(ctx, formOf(req), r)
}

// Ack implements PubSubService.
func (n pubsub) Ack(ctx context.Context, req *tapedeckv1.AckRequest) (*tapedeckv1.AckResponse, error) {
	return respond(ctx, n.Dispatcher, toAck(req), n.fromAck)
}

// Nack implements PubSubService.
func (n pubsub) Nack(ctx context.Context, req *tapedeckv1.NackRequest) (*tapedeckv1.NackResponse, error) {
	return translate(ctx, n.Dispatcher, req, toNack, empty[tapedeckv1.NackResponse])
}

// Seek implements PubSubService.
func (n pubsub) Seek(ctx context.Context, req *tapedeckv1.SeekRequest) (*tapedeckv1.SeekResponse, error) {
	return translate(ctx, n.Dispatcher, req, toSeek, fromSeek)
}

// LeaveSubscription implements PubSubService.
func (n pubsub) LeaveSubscription(
	ctx context.Context, req *tapedeckv1.LeaveSubscriptionRequest,
) (*tapedeckv1.LeaveSubscriptionResponse, error) {
	c := &call.LeaveSubscription{Subscription: req.GetSubscription(), Member: model.MemberID(req.GetMember())}
	return respond(ctx, n.Dispatcher, c, empty[tapedeckv1.LeaveSubscriptionResponse])
}

// OpenProducer implements PubSubService.
func (n pubsub) OpenProducer(
	ctx context.Context, req *tapedeckv1.OpenProducerRequest,
) (*tapedeckv1.OpenProducerResponse, error) {
	r, err := askFor[*call.OpenProducerCallResult](ctx, n.Dispatcher, &call.OpenProducerCall{
		Name: req.GetName(), Fence: req.GetFence(), Topic: req.GetTopic(),
		Partitions: numbers[model.Partition](req.GetPartitions()), Anonymous: req.GetAnonymous(),
		ReserveEpochs: req.GetReserveEpochs(),
	})
	if err != nil {
		return nil, err
	}
	_, _, anonymous := r.ID.Issuer()
	return &tapedeckv1.OpenProducerResponse{Id: uint64(r.ID), Epoch: uint64(r.Epoch), Anonymous: anonymous,
		LastEpoch: uint64(r.LastEpoch)}, nil
}

func (d *Dispatcher) pullResponse(ctx context.Context, form admission.Form, r *call.PullResult,
) (*tapedeckv1.PullResponse, error) {
	d.Metrics.ObserveRackBytes(r.RackBytes)
	res, failure := admission.WithSlot(ctx, d.Control, form, r.Ranges, func() (*tapedeckv1.PullResponse, *model.Error) {
		return d.fromPull(form, r)
	})
	return res, d.WireError(failure)
}

// preverify verifies an uncompressed batch on the request's own goroutine, which saves the
// core a checksum and a switch of threads. The gateway verifies compressed batches within
// its memory limits, and reports all errors.
func preverify(c *call.PublishBatch) *call.PublishBatch {
	if v, err := batch.ParseHeader(c.Batch); err == nil && v.Compression() == batch.None {
		_, err = batch.Parse(v)
		if err == nil {
			c.Times, err = v.VerifyTimes(nil)
		}
		c.Verified = err == nil
	}
	return c
}
