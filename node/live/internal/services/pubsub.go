package services

import (
	"context"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// pubsub serves PubSubService: each call is decoded, taken through the shard and
// its answer encoded.
type pubsub struct{ *Dispatcher }

// Publish implements PubSubService.
func (n pubsub) Publish(ctx context.Context, req *tapedeckv1.PublishRequest) (*tapedeckv1.PublishResponse, error) {
	c, failure := toPublish(req)
	if failure != nil {
		return nil, n.WireError(failure)
	}
	r, err := askFor[*call.PublishResult](ctx, n.Dispatcher, c, 0)
	if err != nil {
		return nil, err
	}
	return n.fromPublish(r), nil
}

// PublishBatch implements PubSubService.
func (n pubsub) PublishBatch(
	ctx context.Context, req *tapedeckv1.PublishBatchRequest,
) (*tapedeckv1.PublishBatchResponse, error) {
	r, err := askFor[*call.PublishBatchResult](ctx, n.Dispatcher, preverify(toPublishBatch(req)), 0)
	if err != nil {
		return nil, err
	}
	return &tapedeckv1.PublishBatchResponse{
		Base: uint64(r.Base), AppendTime: wall(r.AppendTime), Duplicate: r.Duplicate,
	}, nil
}

// Fetch implements PubSubService.
func (n pubsub) Fetch(ctx context.Context, req *tapedeckv1.FetchRequest) (*tapedeckv1.FetchResponse, error) {
	wait, failure := duration("wait", req.GetWait())
	if failure != nil {
		return nil, n.WireError(failure)
	}
	wait = engine.BoundWait(ctx, wait)
	r, err := askFor[*call.FetchResult](ctx, n.Dispatcher, &call.Fetch{
		Topic: req.GetTopic(), Partition: model.Partition(req.GetPartition()), Offset: model.Offset(req.GetOffset()),
		MaxMessages: req.GetMaxMessages(), MaxBytes: n.Control.ReadLimit(req.GetMaxBytes()), Wait: wait,
		NoForward: req.GetNoForward(), Unpacked: !req.GetRawBatches(),
	}, wait)
	if err != nil {
		return nil, err
	}
	res, failure := n.fetchResponse(ctx, req, r)
	if failure != nil {
		return nil, n.WireError(failure)
	}
	return res, nil
}

// Pull implements PubSubService.
func (n pubsub) Pull(ctx context.Context, req *tapedeckv1.PullRequest) (*tapedeckv1.PullResponse, error) {
	wait, failure := duration("wait", req.GetWait())
	if failure != nil {
		return nil, n.WireError(failure)
	}
	started, failure := moment("started", req.GetStarted())
	if failure != nil {
		return nil, n.WireError(failure)
	}
	wait = engine.BoundWait(ctx, wait)
	r, err := askFor[*call.PullResult](ctx, n.Dispatcher, &call.Pull{
		Subscription: req.GetSubscription(), Member: model.MemberID(req.GetMember()), Static: req.GetStatic(),
		PullSequence: req.GetPullSequence(), MaxMessages: req.GetMaxMessages(),
		MaxBytes: n.Control.ReadLimit(req.GetMaxBytes()),
		Wait:     wait, Started: started, Unpacked: !req.GetRawBatches(), Rack: req.GetRack(),
	}, wait)
	if err != nil {
		return nil, err
	}
	res, failure := n.pullResponse(ctx, req.GetRawBatches(), r)
	if failure != nil {
		return nil, n.WireError(failure)
	}
	return res, nil
}

// Ack implements PubSubService.
func (n pubsub) Ack(ctx context.Context, req *tapedeckv1.AckRequest) (*tapedeckv1.AckResponse, error) {
	r, err := askFor[*call.AckCallResult](ctx, n.Dispatcher, toAck(req), 0)
	if err != nil {
		return nil, err
	}
	return n.fromAck(r), nil
}

// Nack implements PubSubService.
func (n pubsub) Nack(ctx context.Context, req *tapedeckv1.NackRequest) (*tapedeckv1.NackResponse, error) {
	c, failure := toNack(req)
	if failure != nil {
		return nil, n.WireError(failure)
	}
	if _, err := askFor[*call.Empty](ctx, n.Dispatcher, c, 0); err != nil {
		return nil, err
	}
	return &tapedeckv1.NackResponse{}, nil
}

// ExtendLease implements PubSubService.
func (n pubsub) ExtendLease(
	ctx context.Context, req *tapedeckv1.ExtendLeaseRequest,
) (*tapedeckv1.ExtendLeaseResponse, error) {
	c, failure := toExtendLease(req)
	if failure != nil {
		return nil, n.WireError(failure)
	}
	if _, err := askFor[*call.Empty](ctx, n.Dispatcher, c, 0); err != nil {
		return nil, err
	}
	return &tapedeckv1.ExtendLeaseResponse{}, nil
}

// Seek implements PubSubService.
func (n pubsub) Seek(ctx context.Context, req *tapedeckv1.SeekRequest) (*tapedeckv1.SeekResponse, error) {
	c, failure := toSeek(req)
	if failure != nil {
		return nil, n.WireError(failure)
	}
	r, err := askFor[*call.SeekResult](ctx, n.Dispatcher, c, 0)
	if err != nil {
		return nil, err
	}
	return fromSeek(r), nil
}

// LeaveSubscription implements PubSubService.
func (n pubsub) LeaveSubscription(
	ctx context.Context, req *tapedeckv1.LeaveSubscriptionRequest,
) (*tapedeckv1.LeaveSubscriptionResponse, error) {
	_, err := askFor[*call.Empty](ctx, n.Dispatcher, &call.LeaveSubscription{
		Subscription: req.GetSubscription(), Member: model.MemberID(req.GetMember()),
	}, 0)
	if err != nil {
		return nil, err
	}
	return &tapedeckv1.LeaveSubscriptionResponse{}, nil
}

// OpenProducer implements PubSubService.
func (n pubsub) OpenProducer(
	ctx context.Context, req *tapedeckv1.OpenProducerRequest,
) (*tapedeckv1.OpenProducerResponse, error) {
	r, err := askFor[*call.OpenProducerCallResult](ctx, n.Dispatcher, &call.OpenProducerCall{
		Name: req.GetName(), Fence: req.GetFence(), Topic: req.GetTopic(),
		Partitions: numbers[model.Partition](req.GetPartitions()),
	}, 0)
	if err != nil {
		return nil, err
	}
	return &tapedeckv1.OpenProducerResponse{Id: uint64(r.ID), Epoch: uint64(r.Epoch)}, nil
}

func (d *Dispatcher) pullResponse(ctx context.Context, raw bool, r *call.PullResult) (
	*tapedeckv1.PullResponse, *model.Error) {
	d.Metrics.ObserveRackBytes(r.RackBytes)
	return admission.WithSlot(ctx, d.Control, raw, r.Ranges, func() (*tapedeckv1.PullResponse, *model.Error) {
		return fromPull(d.Directory, raw, r)
	})
}

func (d *Dispatcher) fetchResponse(ctx context.Context, req *tapedeckv1.FetchRequest, r *call.FetchResult) (
	*tapedeckv1.FetchResponse, *model.Error) {
	ranges := []call.PulledRange{{Range: call.Range{From: r.Offset, To: r.Next}, Batches: r.Batches}}
	raw := req.GetRawBatches()
	return admission.WithSlot(ctx, d.Control, raw, ranges, func() (*tapedeckv1.FetchResponse, *model.Error) {
		return fromFetch(req, r)
	})
}

// preverify verifies an uncompressed batch on the request's own goroutine, which saves the
// core a checksum and a switch of threads. The gateway verifies compressed batches within
// its memory limits, and reports all errors.
func preverify(c *call.PublishBatch) *call.PublishBatch {
	if v, err := batch.ParseHeader(c.Batch); err == nil && v.Compression() == batch.None {
		_, err = batch.Parse(v)
		c.Verified = err == nil && v.Verify(nil) == nil
	}
	return c
}
