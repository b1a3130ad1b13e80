package main

import (
	"errors"
	"fmt"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// requestOf decodes the fields of a request that the history needs. It returns nil if no checker judges the request.
// It does not use the nodes' decoder, whose mistakes would then be part of the history and go unnoticed.
func requestOf(message any) (call.Client, error) {
	switch req := message.(type) {
	case *tapedeckv1.PublishBatchRequest:
		if _, err := batch.Parse(req.GetBatch()); err != nil {
			return nil, fmt.Errorf("invalid batch: %w", err)
		}
		return &call.PublishBatch{Topic: req.GetTopic(), Partition: model.Partition(req.GetPartition()),
			Batch: req.GetBatch()}, nil
	case *tapedeckv1.FetchRequest:
		return &call.Fetch{Topic: req.GetTopic(), Partition: model.Partition(req.GetPartition()),
			Offset: model.Offset(req.GetOffset())}, nil
	case *tapedeckv1.PullRequest:
		return &call.Pull{Subscription: req.GetSubscription(), Member: model.MemberID(req.GetMember()),
			PullSequence: req.GetPullSequence(), Ahead: req.GetAhead()}, nil
	case *tapedeckv1.AckRequest:
		return ackOf(req), nil
	case *tapedeckv1.NackRequest:
		return nackOf(req), nil
	case *tapedeckv1.ExtendLeaseRequest:
		if req.GetReport().GetDrain() != nil {
			return drainOf(req), nil
		}
	case *tapedeckv1.SeekRequest:
		return seekOf(req), nil
	case *tapedeckv1.LeaveSubscriptionRequest:
		return &call.LeaveSubscription{Subscription: req.GetSubscription(), Member: model.MemberID(req.GetMember())}, nil
	case *tapedeckv1.GetSubscriptionRequest:
		return &call.GetSubscription{Subscription: req.GetSubscription()}, nil
	case *tapedeckv1.GetTopicRequest:
		return &call.GetTopic{Name: req.GetTopic()}, nil
	case *tapedeckv1.OpenProducerRequest:
		return &call.OpenProducerCall{Name: req.GetName(), Fence: req.GetFence(), Topic: req.GetTopic(),
			Anonymous: req.GetAnonymous()}, nil
	case *tapedeckv1.CreateTopicRequest:
		return &call.Admin{Request: &call.CreateTopic{Name: req.GetName(), Partitions: req.GetPartitions()}}, nil
	case *tapedeckv1.CreateSubscriptionRequest:
		return createSubscriptionOf(req), nil
	case *tapedeckv1.PublishRequest, *tapedeckv1.StreamPullRequest:
		return nil, errors.New("the recorder does not support it")
	}
	return nil, nil
}

func position(partition uint32, offset uint64) call.PartitionOffset {
	return call.PartitionOffset{Partition: model.Partition(partition), Offset: model.Offset(offset)}
}

func ackOf(req *tapedeckv1.AckRequest) *call.Ack {
	ack := &call.Ack{Subscription: req.GetSubscription(), Member: model.MemberID(req.GetMember()),
		Generation: model.Generation(req.GetGeneration())}
	for _, upTo := range req.GetUpTo() {
		ack.UpTo = append(ack.UpTo, position(upTo.GetPartition(), upTo.GetNextOffset()))
	}
	for _, list := range req.GetOffsets() {
		for _, offset := range list.GetOffsets() {
			ack.Offsets = append(ack.Offsets, position(list.GetPartition(), offset))
		}
	}
	return ack
}

func nackOf(req *tapedeckv1.NackRequest) *call.Nack {
	nack := &call.Nack{Subscription: req.GetSubscription(), Member: model.MemberID(req.GetMember()),
		Generation: model.Generation(req.GetGeneration()), Sequence: req.GetNackSequence(), Unsent: req.GetUnstarted()}
	nack.Offsets, nack.Deliveries = deliveriesOf(req.GetOffsets())
	return nack
}

// drainOf decodes the heartbeat of a stopping member, which returns the messages that it has not started.
func drainOf(req *tapedeckv1.ExtendLeaseRequest) *call.MemberHeartbeat {
	drain := &call.Drain{}
	drain.Unstarted, drain.Deliveries = deliveriesOf(req.GetReport().GetDrain().GetUnstarted())
	heartbeat := &call.MemberHeartbeat{
		ExtendLease: call.ExtendLease{Subscription: req.GetSubscription(), Member: model.MemberID(req.GetMember())},
	}
	heartbeat.Report.Drain = drain
	return heartbeat
}

func deliveriesOf(lists []*tapedeckv1.DeliveredOffsets) (offsets []call.PartitionOffset, deliveries []uint64) {
	for _, list := range lists {
		for _, offset := range list.GetOffsets() {
			offsets = append(offsets, position(list.GetPartition(), offset))
		}
		deliveries = append(deliveries, list.GetDeliveries()...)
	}
	return offsets, deliveries
}

func seekOf(req *tapedeckv1.SeekRequest) *call.Seek {
	seek := &call.Seek{Subscription: req.GetSubscription()}
	switch to := req.GetTarget().(type) {
	case *tapedeckv1.SeekRequest_Earliest:
		seek.To.Kind = model.StartEarliest
	case *tapedeckv1.SeekRequest_Latest:
		seek.To.Kind = model.StartLatest
	case *tapedeckv1.SeekRequest_Time:
		seek.To = model.Start{Kind: model.StartTime, Time: model.Wall(to.Time.AsTime().UnixNano())}
	case *tapedeckv1.SeekRequest_Offsets:
		seek.To.Kind = model.StartOffsets
		for _, o := range to.Offsets.GetOffsets() {
			seek.Offsets = append(seek.Offsets, position(o.GetPartition(), o.GetOffset()))
		}
	case *tapedeckv1.SeekRequest_Snapshot:
		seek.To.Kind = model.StartSnapshot
		seek.Snapshot = to.Snapshot
	}
	for _, p := range req.GetPartitions() {
		seek.Partitions = append(seek.Partitions, model.Partition(p))
	}
	return seek
}

func createSubscriptionOf(req *tapedeckv1.CreateSubscriptionRequest) *call.CreateSubscriptionCall {
	create := &call.CreateSubscriptionCall{Topic: req.GetTopic(), Name: req.GetName(),
		Settings: model.SubscriptionSettings{
			KeyOrdered: req.GetKeyOrdered(), Filter: req.GetFilter(),
			MaxAttempts: req.GetMaxDeliveryAttempts(), DeadLetterTopic: req.GetDeadLetterTopic(),
		}}
	if req.GetMode() == tapedeckv1.Mode_MODE_SHARED {
		create.Settings.Mode = model.ModeShared
	}
	switch start := req.GetStart().(type) {
	case *tapedeckv1.CreateSubscriptionRequest_Latest:
		create.Start.Kind = model.StartLatest
	case *tapedeckv1.CreateSubscriptionRequest_Time:
		create.Start = model.Start{Kind: model.StartTime, Time: model.Wall(start.Time.AsTime().UnixNano())}
	}
	return create
}
