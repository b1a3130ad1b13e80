package main

import (
	"fmt"
	"slices"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// resultOf decodes the fields of a response that the history needs. It returns nil if the history needs none,
// and an error if the response is damaged or does not fit the request.
func resultOf(request call.Client, message any) (call.ClientResult, error) {
	switch res := message.(type) {
	case *tapedeckv1.PublishBatchResponse:
		return &call.PublishBatchResult{Base: model.Offset(res.GetBase()), Duplicate: res.GetDuplicate()}, nil
	case *tapedeckv1.FetchResponse:
		return fetchResultOf(request.(*call.Fetch), res)
	case *tapedeckv1.PullResponse:
		return pullResultOf(res)
	case *tapedeckv1.AckResponse:
		return ackResultOf(request.(*call.Ack), res)
	case *tapedeckv1.SeekResponse:
		result := &call.SeekResult{Generation: model.Generation(res.GetGeneration())}
		for _, c := range res.GetCursors() {
			result.Cursors = append(result.Cursors, position(c.GetPartition(), c.GetCursor()))
		}
		return result, nil
	case *tapedeckv1.GetSubscriptionResponse:
		result := &call.GetSubscriptionResult{}
		for _, p := range res.GetPartitions() {
			cursor := call.CursorState{Partition: model.Partition(p.GetPartition()), Cursor: model.Offset(p.GetCursor())}
			result.Partitions = append(result.Partitions, call.SubscriptionPartition{CursorState: cursor,
				HighWatermark: model.Offset(p.GetHighWatermark()), LogStart: model.Offset(p.GetLogStart()),
				Lag: p.GetLag(), Err: statusFailure(p.GetError())})
		}
		return result, nil
	case *tapedeckv1.GetTopicResponse:
		result := &call.GetTopicResult{}
		for _, p := range res.GetPartitions() {
			result.Partitions = append(result.Partitions, call.PartitionStatus{
				Partition: model.Partition(p.GetPartition()), HighWatermark: model.Offset(p.GetHighWatermark()),
				LogStart: model.Offset(p.GetLogStart()), Err: statusFailure(p.GetError())})
		}
		return result, nil
	case *tapedeckv1.OpenProducerResponse:
		return &call.OpenProducerCallResult{ID: model.ProducerID(res.GetId()), Epoch: model.Epoch(res.GetEpoch())}, nil
	case *tapedeckv1.CreateSubscriptionResponse:
		return &call.CreateSubscriptionCallResult{}, nil
	}
	return nil, nil
}

// batchesOf splits a run into its batches, and verifies their checksums.
func batchesOf(x *tapedeckv1.BatchRange) ([]batch.View, error) {
	views, err := batch.Split(x.GetRun())
	if err != nil {
		return nil, err
	}
	for _, v := range views {
		if _, err := batch.Parse(v); err != nil {
			return nil, err
		}
	}
	return views, nil
}

// fetchResultOf also verifies the bounds of the ranges, because a result has none: the history
// takes the messages from the requested offset to the next one.
func fetchResultOf(fetch *call.Fetch, res *tapedeckv1.FetchResponse) (*call.FetchResult, error) {
	result := &call.FetchResult{Next: model.Offset(res.GetNextOffset()),
		HighWatermark: model.Offset(res.GetHighWatermark()), LogStart: model.Offset(res.GetLogStart())}
	end := fetch.Offset
	for _, x := range res.GetRanges() {
		if model.Offset(x.GetFrom()) != end {
			return nil, fmt.Errorf("a range starts at offset %d instead of %d", x.GetFrom(), end)
		}
		end = model.Offset(x.GetTo())
		views, err := batchesOf(x)
		if err != nil {
			return nil, err
		}
		result.Batches = append(result.Batches, views...)
	}
	if len(res.GetRanges()) > 0 && end != result.Next {
		return nil, fmt.Errorf("the ranges end at offset %d, but the next offset is %d", end, result.Next)
	}
	return result, nil
}

func pullResultOf(res *tapedeckv1.PullResponse) (*call.PullResult, error) {
	result := &call.PullResult{Member: model.MemberID(res.GetMember()),
		Generation: model.Generation(res.GetGeneration()), Declined: res.GetDeclined()}
	for _, x := range res.GetRanges() {
		views, err := batchesOf(x)
		if err != nil {
			return nil, err
		}
		result.Delivery = x.GetDelivery() // the same in all ranges
		result.Ranges = append(result.Ranges, call.PulledRange{Batches: views, Range: call.Range{
			Partition: model.Partition(x.GetPartition()), From: model.Offset(x.GetFrom()), To: model.Offset(x.GetTo()),
			Attempt: x.GetAttempt()}})
	}
	for _, s := range res.GetSkipped() {
		result.Skipped = append(result.Skipped, call.Range{Partition: model.Partition(s.GetPartition()),
			From: model.Offset(s.GetFrom()), To: model.Offset(s.GetTo())})
	}
	return result, nil
}

// ackResultOf also verifies that each partition has one result, in the order of the request.
func ackResultOf(ack *call.Ack, res *tapedeckv1.AckResponse) (*call.AckCallResult, error) {
	var requested, answered []model.Partition
	for _, at := range slices.Concat(ack.UpTo, ack.Offsets) {
		if !slices.Contains(requested, at.Partition) {
			requested = append(requested, at.Partition)
		}
	}
	result := &call.AckCallResult{}
	for _, r := range res.GetResults() {
		partition := model.Partition(r.GetPartition())
		answered = append(answered, partition)
		result.Results = append(result.Results,
			call.AckResult{Partition: partition, Cursor: model.Offset(r.GetCursor()), Err: statusFailure(r.GetError())})
	}
	if !slices.Equal(requested, answered) {
		return nil, fmt.Errorf("an ack of the partitions %v has results for %v", requested, answered)
	}
	return result, nil
}
