package kafkaapi

import (
	"context"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/kafka"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// usualBatchBytes is the least that a read reserves, because even a small one loads a whole batch.
const usualBatchBytes = 1 << 20

var errNoRoom = model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, 0, "the response budget is full")

type readResult struct {
	call.FetchResult // without its batches, which can be much larger than the records
	records          []byte
	err              *model.Error
}

// partitionReader reads one partition's records for a Fetch response.
type partitionReader struct {
	*request
	fetch    call.Fetch
	deadline time.Time       // of waiting for memory or a quota
	memory   *admission.Hold // in the response budget
	need     int             // bytes of a read that was discarded for lack of memory, or 0
	result   readResult
}

// readPartition reads at least one record, and more up to about limit bytes. The records are charged until the
// response is written.
func (r *request) readPartition(p *fetchPartition, limit int, deadline time.Time) readResult {
	reader := partitionReader{request: r, deadline: deadline,
		memory: r.server.node.Control.Responses.Hold(engine.ClientOf(r.ctx)),
		fetch: call.Fetch{Topic: p.topic.name, TopicID: p.topic.id, Partition: model.Partition(p.out.Partition),
			Offset: p.next, MaxBytes: uint32(limit), Unpacked: true}}
	r.hold(reader.memory.Release)
	reader.result.err = r.retryThrottled(deadline, func() *model.Error {
		err := reader.read()
		if err != nil {
			reader.memory.Release()
		}
		return err
	})
	return reader.result
}

func (r *partitionReader) read() *model.Error {
	endTurn, err := r.reserve()
	if err != nil {
		return err
	}
	defer endTurn()
	fetch := r.fetch
	read, err := submit[*call.FetchResult](r.ctx, r.request, &fetch, 0)
	if err != nil {
		return err
	}
	size := estimateRecords(read)
	if !r.charge(size) {
		r.need = size
		return errNoRoom
	}
	records, err := r.transcode(read, size)
	if err != nil {
		return err
	}
	kafka.SetLeaderEpoch(records, kafka.LeaderEpoch(fetch.TopicID))
	r.memory.Force(cap(records) - r.memory.Bytes())
	r.result.FetchResult, r.result.records = *read, records
	r.result.Batches = nil
	return nil
}

// reserve takes memory for a read. A client without room takes a turn instead, since its batches may be small.
func (r *partitionReader) reserve() (endTurn func(), err *model.Error) {
	usual := max(int(r.fetch.MaxBytes), usualBatchBytes)
	switch {
	case r.need > 0:
		ctx, cancel := context.WithDeadline(r.ctx, r.deadline)
		defer cancel()
		if !r.memory.Await(ctx, r.need, r.need) {
			return nil, errNoRoom
		}
	case r.memory.TakeInTurn(usual, usual):
	case r.deadline.IsZero(): // the response has records already
		return nil, errNoRoom
	default:
		endTurn, err = r.server.node.Control.BeginUnsized(r.ctx, "kafka read")
		return endTurn, err
	}
	return func() {}, nil
}

// estimateRecords returns the size of a read's messages, assuming that those of a batch are equally large.
func estimateRecords(read *call.FetchResult) (size int) {
	for _, v := range read.Batches {
		from, to := max(v.Base(), read.Offset), min(v.Next(), read.Next)
		if from < to {
			size += v.ExpandedSize() * int(to-from) / int(v.Next()-v.Base())
		}
	}
	return size
}

// charge raises the reservation to the size of a read's records, and reports whether they fit.
func (r *partitionReader) charge(size int) bool {
	reserved := r.memory.Bytes()
	// A read can exceed its limit by a message. Discarding it for a small excess would waste more than it saves.
	if size < admission.LargeResponseBytes || size <= 2*reserved {
		r.memory.Force(max(0, size-reserved))
		return true
	}
	return r.memory.TakeInTurn(size-reserved, size-reserved)
}

// transcode returns Kafka's batches, which take about size bytes. They are valid until the response is written.
func (r *partitionReader) transcode(read *call.FetchResult, size int) ([]byte, *model.Error) {
	ranges := []call.PulledRange{{Range: call.Range{From: read.Offset, To: read.Next}, Batches: read.Batches}}
	end, refusal := r.server.node.Control.BeginExpansion(r.ctx, false, ranges)
	if refusal != nil {
		return nil, refusal
	}
	defer end()
	buffer, release := borrowRecords(size)
	records, err := kafka.AppendStored(buffer, read.Batches, read.Offset, read.Next, engine.Unpack)
	if err != nil {
		release()
		return nil, model.Errorf(model.DataLoss, "%v", err)
	}
	if cap(records) > cap(buffer) { // the estimate was too low
		release()
		return records, nil
	}
	r.hold(release)
	return records, nil
}
