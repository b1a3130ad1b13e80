package kafkaapi

import (
	"cmp"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/kafka"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
)

const (
	maxFetchBytes = 16 << 20
	maxFetchWait  = time.Minute
	// minReadBytes is a partition's smallest share of a response. Smaller reads would cut most batches.
	minReadBytes = 256 << 10
)

// fetcher builds one Fetch response.
type fetcher struct {
	*request
	partitions []*fetchPartition
	deadline   time.Time
	size       int  // bytes of records in the response
	limit      int  // of size
	complete   bool // waiting for min_bytes is pointless: the response has an error or has reached a limit
}

type fetchPartition struct {
	topic       topicRef     // its ID is set by the first poll, so that all reads are from one topic
	epoch       int32        // the leader epoch that the client knows
	next        model.Offset // after the records
	records     [][]byte     // the batches of each read
	size, limit int          // bytes of records
	out         *kmsg.FetchResponseTopicPartition
}

func (r *request) fetch(req *kmsg.FetchRequest, resp *kmsg.FetchResponse) {
	// Epochs -1 and 0 close the session, if any, and name all partitions. Responses decline a new one with ID 0.
	isIncremental := req.SessionID != 0 && req.SessionEpoch != -1 && req.SessionEpoch != 0
	if isIncremental {
		resp.ErrorCode = r.code(kafka.FetchSessionIDNotFound)
		return
	}
	f := fetcher{request: r, deadline: time.Now().Add(min(millis(req.MaxWaitMillis), maxFetchWait)),
		limit: int(min(max(req.MaxBytes, 1), maxFetchBytes))}
	topics := r.resolveTopics(len(req.Topics), req.Version >= fetchByID, func(i int) (string, uuid) {
		return req.Topics[i].Topic, req.Topics[i].TopicID
	})
	var all []*fetchPartition
	for at, t := range req.Topics {
		out := make([]kmsg.FetchResponseTopicPartition, len(t.Partitions))
		for i, p := range t.Partitions {
			out[i].Default()
			out[i].Partition, out[i].HighWatermark, out[i].RecordBatches = p.Partition, -1, []byte{}
			partition := &fetchPartition{topic: topics[at], epoch: p.CurrentLeaderEpoch, next: model.Offset(p.FetchOffset),
				limit: int(max(p.PartitionMaxBytes, 1)), out: &out[i]}
			all = append(all, partition)
			if err := topics[at].err; err != nil {
				f.failPartition(partition, err)
			} else {
				f.partitions = append(f.partitions, partition)
			}
		}
		resp.Topics = append(resp.Topics, kmsg.FetchResponseTopic{Topic: t.Topic, TopicID: t.TopicID, Partitions: out})
	}
	for {
		wait := max(0, time.Until(f.deadline))
		if req.MinBytes <= 0 || f.complete {
			wait = 0
		}
		ready := f.poll(wait)
		f.read(ready)
		if len(ready) == 0 || f.complete || f.size >= int(req.MinBytes) || time.Now().After(f.deadline) {
			break
		}
	}
	if f.size > 0 {
		for _, p := range all {
			r.fetched = append(r.fetched, p.records)
		}
	}
}

// poll waits for messages, and returns the partitions that are not at their end.
func (f *fetcher) poll(wait time.Duration) (ready []*fetchPartition) {
	c := &call.LocatePartitions{Poll: true, Wait: wait}
	for _, p := range f.partitions {
		c.Positions = append(c.Positions, call.Position{Topic: p.topic.name, TopicID: p.topic.id,
			Partition: model.Partition(p.out.Partition),
			Locate:    call.Locate{Where: model.Start{Kind: model.StartLatest}, Offset: p.next}})
	}
	for i, found := range f.locate(c) {
		p := f.partitions[i]
		p.topic.id = cmp.Or(found.FoundTopic, p.topic.id)
		switch epochCode := kafka.CheckEpoch(p.epoch, found.FoundTopic); {
		case epochCode != kafka.None:
			f.refusePartition(p, epochCode)
		case found.Err != nil:
			f.failPartition(p, found.Err)
		case found.Located == nil:
		case p.next < found.LogStart || p.next > found.HighWatermark:
			// A read would fail too, but a full response leaves partitions unread.
			f.refusePartition(p, kafka.OffsetOutOfRange)
		default:
			if p.setBounds(found.LogStart, found.HighWatermark); found.HighWatermark != p.next {
				ready = append(ready, p)
			}
		}
	}
	return ready
}

func (p *fetchPartition) setBounds(start, end model.Offset) {
	p.out.LogStartOffset = max(p.out.LogStartOffset, int64(start))
	p.out.HighWatermark = max(p.out.HighWatermark, int64(end))
	p.out.LastStableOffset = p.out.HighWatermark // librdkafka reads only up to this offset by default
}

func (f *fetcher) failPartition(p *fetchPartition, err *model.Error) {
	f.refusePartition(p, p.topic.code(readCode(err), err))
}

// refusePartition reports an error, unless the partition has records. The next fetch then meets the error.
func (f *fetcher) refusePartition(p *fetchPartition, code kafka.Code) {
	f.complete = true
	if p.size == 0 {
		p.out.ErrorCode = f.code(code)
		p.out.LogStartOffset, p.out.HighWatermark, p.out.LastStableOffset = -1, -1, -1
	}
}

// read adds records to the response, in the request's order of partitions, until it is full.
func (f *fetcher) read(ready []*fetchPartition) {
	for len(ready) > 0 {
		free := int(f.server.node.Control.ReadLimit(f.ctx, maxFetchBytes))
		room := min(f.limit-f.size, free)
		if room <= 0 || f.size > 0 && free < admission.LargeResponseBytes {
			f.complete = true
			return
		}
		wave := ready[:min(len(ready), maxParallel, max(1, room/minReadBytes))]
		ready = ready[len(wave):]
		results := make([]readResult, len(wave))
		deadline := f.deadline
		if f.size > 0 { // waiting for memory while holding some could block all fetches
			deadline = time.Time{}
		}
		parallel(len(wave), func(i int) {
			p := wave[i]
			limit := max(1, min(p.limit-p.size, room/len(wave)))
			results[i] = f.readPartition(p, limit, deadline)
		})
		for i, p := range wave {
			if !f.add(p, &results[i]) {
				f.complete, ready = true, nil
			}
		}
	}
}

// add puts a partition's records into the response, and reports whether more can follow.
func (f *fetcher) add(p *fetchPartition, read *readResult) bool {
	switch {
	case read.err != nil && read.err.Reason == model.ReasonThrottled:
		return false // not an error: the client fetches again
	case read.err != nil:
		f.failPartition(p, read.err)
		return true
	case f.size > 0 && f.size+len(read.records) > f.limit:
		return false
	}
	f.size, p.size = f.size+len(read.records), p.size+len(read.records)
	p.next, p.records = read.Next, append(p.records, read.records)
	p.setBounds(read.LogStart, read.HighWatermark)
	f.complete = f.complete || read.Next < read.HighWatermark || p.size >= p.limit
	return true
}
